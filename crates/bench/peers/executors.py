"""Times `pocketmesh.Executor` beside Ray and the process pool, and `run --native` beside parallel.

All systems get all cores, and are warm. Each result is compared with that of the pool. It needs the
wheel, numpy, Ray, GNU parallel, and a user other than root. specs/performance.md has the figures.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import ray

import pocketmesh

CORES = len(os.sched_getaffinity(0))
LONG_CALLS = int(os.environ.get("LONG_CALLS", 200))

Work = Callable[[int], float]
Map = Callable[[Work, range], list[float]]


def pure(rounds: int, seed: int) -> float:
    """Integers, floats, a dict and strings."""
    counts: dict[str, float] = {}
    for step in range(rounds):
        seed = (seed * 75 + 74) % 65537
        key = str(seed % 100)
        counts[key] = counts.get(key, 0.0) + step / (seed + 1)
    return max(counts.values())


def arrays(rounds: int, seed: int) -> float:
    """Random walks, without matrix products."""
    rng = np.random.default_rng(seed)
    return float(sum(np.exp(rng.normal(0, 0.01, 10_000).cumsum()).mean() for _ in range(rounds)))


def timed(action: Callable[..., Any], *args: object) -> tuple[float, Any]:
    began = time.perf_counter()
    result = action(*args)
    return time.perf_counter() - began, result


def lasting(kernel: Callable[[int, int], float], seconds: float) -> Work:
    """Sizes a kernel so that a native call takes this long."""
    once = min(timed(kernel, 2000, 1)[0] for _ in range(5)) / 2000
    return functools.partial(kernel, max(1, round(seconds / once)))


@contextlib.contextmanager
def system(name: str) -> Iterator[Map]:
    if name == "pool":
        with concurrent.futures.ProcessPoolExecutor(CORES) as pool:
            yield lambda work, xs: list(pool.map(work, xs, chunksize=max(1, len(xs) // 200)))
    elif name.startswith("ray"):
        ray.init(num_cpus=CORES, include_dashboard=False, logging_level="error")
        yield functools.partial(on_ray, 100 if name == "ray-batched" else 1)
        ray.shutdown()
    else:
        with pocketmesh.Executor(native=name == "native", progress=False) as executor:
            yield lambda work, xs: list(executor.map(work, xs))


def on_ray(batch: int, work: Work, xs: range) -> list[float]:
    remote = ray.remote(lambda part: [work(x) for x in part])
    parts = ray.get([remote.remote(xs[at : at + batch]) for at in range(0, len(xs), batch)])
    return [result for part in parts for result in part]


def compare(work: Work, calls: int, systems: str) -> dict[str, float]:
    seconds, results = {}, {}
    for name in systems.split():
        with system(name) as run:
            run(work, range(max(CORES, calls // 100)))
            seconds[name], results[name] = timed(run, work, range(calls))
        assert np.allclose(results[name], results["pool"], rtol=1e-9), name
    return seconds


def warm_start() -> dict[str, float]:
    """From `submit` to the result of a call that does nearly nothing, with numpy imported."""
    seconds = {}
    for name in ("ray", "native", "sandbox"):
        with system(name) as run:
            times = [timed(run, functools.partial(arrays, 0), range(1))[0] for _ in range(41)]
        seconds[name] = statistics.median(times)
    return seconds


def commands(count: int) -> dict[str, float]:
    # parallel starts a shell for each command, and the smallest is the fastest.
    lines = {
        "parallel": f"seq 0 {count - 1} | PARALLEL_SHELL=/bin/sh parallel -k -j{CORES} /bin/echo",
        "native": f"pocketmesh run -q --native --range 0..{count} -- /bin/echo '{{index}}'",
    }
    seconds = {}
    for name, line in lines.items():
        seconds[name], output = timed(subprocess.check_output, ["sh", "-c", line])
        assert list(map(int, output.split())) == list(range(count)), name
    return seconds


WORKS: dict[str, Callable[[], dict[str, float]]] = {
    "start": warm_start,
    "commands": lambda: commands(5000),
    "short": lambda: compare(lasting(pure, 0.001), 20_000, "pool ray ray-batched native sandbox"),
    "short-numpy": lambda: compare(lasting(arrays, 0.001), 20_000, "pool sandbox"),
    "long": lambda: compare(lasting(pure, 1), LONG_CALLS, "pool ray native sandbox"),
    "long-numpy": lambda: compare(lasting(arrays, 1), LONG_CALLS, "pool sandbox"),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("works", nargs="*", help=f"some of: {', '.join(WORKS)}")
    works = {name: WORKS[name] for name in parser.parse_args().works or WORKS}
    with tempfile.TemporaryDirectory() as folder:
        os.environ["POCKETMESH_HOME"] = f"{folder}/peer"
        for command in (
            "init --network bench",
            "daemon --detach --no-mdns --listen /ip4/127.0.0.1/tcp/0",
        ):
            subprocess.check_output(["pocketmesh", *command.split()])
        try:
            subprocess.check_output(["pocketmesh", "native", "allow", "self", "--yes"])
            for name, work in works.items():
                print(json.dumps({"work": name, "seconds": work()}), flush=True)
        finally:
            subprocess.check_output(["pocketmesh", "stop"])


if __name__ == "__main__":
    main()
