"""The inputs and kernels of the works. `../src/job.rs` makes the same bytes."""

import ctypes
import functools
import hashlib
import pathlib
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
BUILD = HERE / "build"
DATA_BYTES = 4 << 20
MANDEL_BYTES = 2 * 16 * 3200
PRIMES_FROM = 20_000_000
PRIMES_SPAN = {"primes": 140_000, "primes-fine": 1_400}


def build(source, crate_type):
    """Compiles one Rust file into `BUILD`."""
    flags = ["--edition=2024", "-Copt-level=3", f"--crate-type={crate_type}"]
    subprocess.run(
        ["rustc", *flags, "--crate-name=kernels", "--out-dir", BUILD, HERE / source], check=True
    )


@functools.cache
def library():
    return ctypes.CDLL(str(BUILD / "libkernels.so"))


def inputs(kind, tasks):
    seeds = (index.to_bytes(8, "little") for index in range(tasks))
    if kind == "noop":
        return [hashlib.sha512(seed).digest() for seed in seeds]
    if kind == "data":
        return [hashlib.shake_128(seed).digest(DATA_BYTES) for seed in seeds]
    return list(range(tasks))


def primes_range(kind, index):
    low = PRIMES_FROM + index * PRIMES_SPAN[kind]
    return low, low + PRIMES_SPAN[kind]


def work(kind, arg):
    """Runs one task and returns its output."""
    if kind == "noop":
        return (int.from_bytes(arg[:32]) ^ int.from_bytes(arg[32:])).to_bytes(32)
    if kind == "data":
        import numpy  # Here, so that it does not slow down the restart of a killed worker.

        return (numpy.frombuffer(arg, numpy.uint8) ^ 0x5A).tobytes()
    if kind == "mandel":
        output = ctypes.create_string_buffer(MANDEL_BYTES)
        library().mandel(arg, output)
        return output.raw
    return library().primes(*primes_range(kind, arg)).to_bytes(4, "little")


def digest(outputs):
    return hashlib.sha256(b"".join(outputs)).hexdigest()


def expected(kind, args):
    """The digest of the right outputs. It takes seconds to compute, so it is kept in `BUILD`."""
    file = BUILD / f"{kind}-{len(args)}.sha256"
    if not file.exists():
        file.write_text(digest(work(kind, arg) for arg in args))
    return file.read_text()
