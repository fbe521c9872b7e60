"""Ten holders train an MLP. Needs Debian's dataset-fashion-mnist.

Half of the holders are behind routers, and their sums are masked.
The tiny size has three holders, and learns from noise.
"""

import gzip
import os
from itertools import islice
from pathlib import Path
from subprocess import STDOUT

import pytest
from lab import IS_LONG, sized, write
from studies import holder, invite, state

HOLDERS = sized(3, 10)
ROUNDS = sized(6, 20)
TERMS = f"""holders = {HOLDERS}
columns.label = {list(range(10))}
columns."pixel{{1..784}}" = {{ min = 0, max = 255 }}
model = {{ target = "label", hidden = [{sized(2, 64)}], test = "test.csv" }}
{sized(f"rounds = {ROUNDS}", "")}
"""


@pytest.fixture
def data(lab):
    if IS_LONG:
        return Path("/usr/share/datasets/fashion-mnist")
    images = gzip.compress(bytes(16) + os.urandom(784 * 120))
    labels = gzip.compress(bytes(8) + bytes(range(10)) * 12)
    for part in ("train", "t10k"):
        files = {f"{part}-images-idx3-ubyte.gz": images, f"{part}-labels-idx1-ubyte.gz": labels}
        write(lab.folder, files)
    return lab.folder


def table(data, part, share=slice(None)):
    pixels = gzip.decompress((data / f"{part}-images-idx3-ubyte.gz").read_bytes())[16:]
    labels = gzip.decompress((data / f"{part}-labels-idx1-ubyte.gz").read_bytes())[8:]
    header = ["label", *(f"pixel{it + 1}" for it in range(784))]
    rows = (
        [label, *pixels[784 * at : 784 * (at + 1)]] for at, label in list(enumerate(labels))[share]
    )
    return "".join(",".join(map(str, row)) + "\n" for row in [header, *rows])


def measure(name, processes, lines, rounds):
    """Reads a line for each round. The first and the last have a start and an end in them."""
    folders = [Path(f"/proc/{it.pid}") for it in processes]
    ticks, memory = [], 0
    for number, line in zip(range(1, rounds + 1), islice(lines, rounds), strict=True):
        if number in (2, rounds - 2):
            ticks.append(
                sum(
                    int(field)
                    for it in folders
                    for field in (it / "stat").read_text().split()[13:15]
                )
            )
            memory = sum(
                int((it / "smaps_rollup").read_text().split("Pss:")[1].split()[0]) for it in folders
            )
        if number == rounds:
            seconds = (ticks[1] - ticks[0]) / os.sysconf("SC_CLK_TCK") / (rounds - 4)
            print(f"{name}: {seconds:.2f} s a round, {memory >> 10} MiB, {line.decode()}")


def test_rounds_with_and_without_noise(lab, data):
    researcher = lab.peer()
    write(lab.folder, {"test.csv": table(data, "t10k")})
    holders = [
        holder(
            lab,
            table(data, "train", slice(it, None, HOLDERS)),
            "--epsilon",
            "none",
            host=lab.home() if it % 2 else None,
        )
        for it in range(HOLDERS)
    ]
    for name, terms in {
        "bare": 'epsilon = "none"',
        "private": f'epsilon = 2\nround_time = "{sized(2, 8)}s"',
    }.items():
        invite(researcher, holders, name, TERMS + terms)
        run = lab.spawn(researcher.host, *researcher.command("study", "run", name), stderr=STDOUT)
        measure(
            name,
            [it.process for it in lab.peers],
            (it for it in run.stdout if b"rows or" in it),
            state(researcher, name)["rounds"],
        )
        assert [state(it, name)["trouble"] for it in holders] == [None] * HOLDERS
