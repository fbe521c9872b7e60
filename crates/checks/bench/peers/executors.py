"""Times `pocketmesh.Executor` beside Ray and the process pool, and `run --native` beside parallel.

All systems get all cores, and are warm. Each result is compared with that of the pool. It needs the
wheel, numpy, Ray, uv and GNU parallel. specs/performance.md has the figures.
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
from pathlib import Path
from typing import Any

import local_ray
import numpy as np
from daemons import Daemon, unprivileged
from local_ray import ray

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
        local_ray.start(CORES)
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


def warm_start(calls: int) -> dict[str, float]:
    """From `submit` to the result of a call that does nearly nothing, with numpy imported.

    Each call sends its function, except in `ray-declared`, which registers the function once.
    """

    def median(action: Callable[..., Any], *args: object) -> float:
        return statistics.median(timed(action, *args)[0] for _ in range(calls))

    seconds = {}
    for name in ("ray", "native", "sandbox"):
        with system(name) as run:
            seconds[name] = median(run, functools.partial(arrays, 0), range(1))
            if name == "ray":
                declared = ray.remote(arrays)
                seconds["ray-declared"] = median(lambda it: ray.get(it.remote(0, 0)), declared)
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


def works(scale: float) -> dict[str, Callable[[], dict[str, float]]]:
    """`scale` multiplies the numbers of calls, and the time of a long one."""

    def scaled(count: int) -> int:
        return max(1, round(count * scale))

    short, long = scaled(20_000), scaled(LONG_CALLS)
    everybody = "pool ray ray-batched native sandbox"
    return {
        "start": lambda: warm_start(scaled(41)),
        "commands": lambda: commands(scaled(5000)),
        "short": lambda: compare(lasting(pure, 0.001), short, everybody),
        "short-numpy": lambda: compare(lasting(arrays, 0.001), short, "pool sandbox"),
        "long": lambda: compare(lasting(pure, scale), long, "pool ray native sandbox"),
        "long-numpy": lambda: compare(lasting(arrays, scale), long, "pool sandbox"),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("works", nargs="*", help=f"some of: {', '.join(works(1))}")
    parser.add_argument("--scale", type=float, default=1, help="multiplies calls and their time")
    args = parser.parse_args()
    known = works(args.scale)
    chosen = {name: known[name] for name in args.works or known}
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        wrapper = unprivileged("pocketmesh", folder)
        daemon = Daemon(stack, folder / "pocketmesh", folder / "peer", wrapper).init("bench")
        # Linux may share the cores by session, and a user's daemon has its own.
        daemon.launch_on_loopback("-q", start_new_session=True)
        daemon.cli("native", "allow", "self", "--yes")
        os.environ["POCKETMESH_HOME"] = str(daemon.home)
        for name, work in chosen.items():
            print(json.dumps({"work": name, "seconds": work()}), flush=True)


if __name__ == "__main__":
    main()
