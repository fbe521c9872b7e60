"""Times calls that wait, on lent devices and on a Ray cluster with as many nodes and slots.

The caller's own device runs no call. The first map of each system is cold: its devices are
connected, and have run nothing. It needs the wheel, Ray, uv and bubblewrap.
"""

import argparse
import contextlib
import json
import math
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import local_ray
from daemons import Daemon, unprivileged, until
from local_ray import ray

import pocketmesh

Map = Callable[[Callable[[int], int], range], list[int]]

SET_UP = {
    "ray": {"caller": ["ray start --head"], "each device": ["ray start --address HEAD:6379"]},
    "pocketmesh": {
        "caller": ["mesh create lab --closed", "invite NAME...", "trust --all"],
        "each device": ["join INVITATION", "lend founder"],
    },
}
"""What people type for such a cluster. Here, both systems are started on loopback instead."""


@contextlib.contextmanager
def on_ray(devices: int, slots: int) -> Iterator[Map]:
    with local_ray.cluster(devices, slots):
        yield lambda work, xs: ray.get(list(map(ray.remote(work).remote, xs)))


@contextlib.contextmanager
def on_lenders(devices: int, slots: int) -> Iterator[Map]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        wrapper = unprivileged("pocketmesh", folder)
        caller, *lenders = (
            Daemon(stack, folder / "pocketmesh", folder / str(number), wrapper).init("bench")
            for number in range(1 + devices)
        )
        caller.launch_on_loopback("-q")
        for lender in lenders:
            lender.set("provide.cores", slots)
            lender.launch_on_loopback("-q", "--dedicated", near=caller)
            lender.cli("lend", caller.id, "--yes")
        caller.cli("trust", *(lender.id for lender in lenders))
        client = pocketmesh.Client(caller.home)
        until(lambda: client.get("/v1/native")["lent_slots"] == devices * slots)
        with pocketmesh.Executor(client, native=True, progress=False) as executor:
            yield lambda work, xs: list(executor.map(work, xs))


def timed(run: Map, calls: int, seconds: float) -> float:
    def wait(number: int) -> int:
        time.sleep(seconds)
        return number

    began = time.perf_counter()
    assert run(wait, range(calls)) == list(range(calls))
    return round(time.perf_counter() - began, 2)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--devices", type=int, default=8)
    parser.add_argument("--slots", type=int, default=2, help="of each device")
    parser.add_argument("--calls", type=int, default=200)
    parser.add_argument("--seconds", type=float, default=2, help="for which each call waits")
    parser.add_argument("--pause", type=float, default=15, help="seconds before the first map")
    args = parser.parse_args()
    ideal = math.ceil(args.calls / (args.devices * args.slots)) * args.seconds
    times = {}
    for name, system in {"ray": on_ray, "pocketmesh": on_lenders}.items():
        with system(args.devices, args.slots) as run:
            # Ray's nodes go on starting processes after they have joined.
            time.sleep(args.pause)
            times[name] = {it: timed(run, args.calls, args.seconds) for it in ("cold", "warm")}
        line = {"system": name, "seconds": times[name], "set_up": SET_UP[name]}
        print(json.dumps(line), flush=True)
    ratios = {it: round(times["pocketmesh"][it] / times["ray"][it], 3) for it in times["ray"]}
    print(json.dumps({"ideal_seconds": ideal, "ratio_to_ray": ratios}))


if __name__ == "__main__":
    main()
