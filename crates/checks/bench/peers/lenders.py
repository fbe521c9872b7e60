"""Times work on lent devices, beside other systems with as many nodes and slots.

calls     Python calls that wait, beside a Ray cluster. The first map of each system is cold: its
          devices are connected, and have run nothing.
jobs      Twelve jobs of one task, beside one job of twelve tasks. The caller and two lenders have
          two slots each.
commands  Short commands, and commands of unequal length, beside HyperQueue. Both are warm. We
          confine each command and return its output, and HyperQueue does neither.
          In `short_sending`, ours also get a sent file. HyperQueue would rely on a shared disk.
reading   The processor seconds of `import numpy` and of reading a large file, once a lender has
          them: in a lent folder, sent ahead, and sent on demand. They count both daemons and all
          their processes, less those of a task that does nothing.

Except for `jobs`, the caller's own device runs nothing. It needs the wheel, requirements.txt,
bubblewrap and access to /dev/fuse; `reading` also the system's Python.
"""

import argparse
import contextlib
import io
import json
import math
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import hyperqueue  # type: ignore[import-not-found]
import local_ray
import numpy as np
from daemons import Daemon, run, unprivileged, until
from hyperqueue.cluster import LocalCluster, WorkerConfig  # type: ignore[import-not-found]
from local_ray import ray
from rig import processor_seconds

import pocketmesh

Map = Callable[[Callable[[int], int], range], list[int]]
Sweep = Callable[[str, Sequence[str], bool], float]
"""Runs a program once with each of these arguments, perhaps with a sent file, and returns the
seconds that all took."""

SMALL_JOBS = 12
MIB = 1 << 20
LENT_PYTHON = "/usr/bin/python3"
"""A lent task sees only the system's programs, and this script's Python may be none of them."""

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
def pool(
    devices: int, slots: int, own_slots: int = 0, loan: Sequence[object] = ()
) -> Iterator[Daemon]:
    """Yields the caller, once it has all its lenders."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        wrapper = unprivileged("pocketmesh", folder)
        caller, *lenders = (
            Daemon(stack, folder / "pocketmesh", folder / str(number), wrapper).init("bench")
            for number in range(1 + devices)
        )
        if own_slots:
            caller.set("jobs.cores", own_slots)
        caller.launch_on_loopback("-q")
        if own_slots:
            caller.cli("native", "allow", "self", "--yes")
        for lender in lenders:
            lender.set("provide.cores", slots)
            lender.launch_on_loopback("-q", "--dedicated", near=caller)
            lender.cli("lend", caller.id, *loan, "--yes")
        caller.cli("trust", *(lender.id for lender in lenders))
        client = pocketmesh.Client(caller.home)
        until(lambda: client.get("/v1/native")["lent_slots"] == devices * slots)
        yield caller


@contextlib.contextmanager
def on_lenders(devices: int, slots: int) -> Iterator[Map]:
    with pool(devices, slots) as caller:
        client = pocketmesh.Client(caller.home)
        with pocketmesh.Executor(client, native=True, progress=False) as executor:
            yield lambda work, xs: list(executor.map(work, xs))


@contextlib.contextmanager
def sweeps_on_lenders(devices: int, slots: int) -> Iterator[Sweep]:
    def sweep(program: str, arguments: Sequence[str], sends: bool) -> float:
        rows = caller.home.with_name("rows.csv")
        rows.write_text("\n".join(["argument", *arguments]))
        sent = ["--send", rows] if sends else []
        began = time.perf_counter()
        ran = caller.cli("run", "--native", "--rows", rows, *sent, "--", program, "{argument}")
        seconds = time.perf_counter() - began
        assert program != "echo" or ran.stdout.split() == list(arguments)
        return seconds

    with pool(devices, slots) as caller:
        yield sweep


@contextlib.contextmanager
def sweeps_on_hyperqueue(devices: int, slots: int) -> Iterator[Sweep]:
    def sweep(program: str, arguments: Sequence[str], _sends: bool) -> float:
        job = hyperqueue.Job(default_workdir=folder)
        tasks = [job.program([program, it], stdout=None, stderr=None) for it in arguments]
        # Its Python client asks only once a second whether a job has ended, so a task tells when.
        ended = Path(folder, "ended")
        job.program(["date", "+%s.%N"], stdout=str(ended), stderr=None, deps=tasks)
        began = time.time()
        # It always draws a progress bar.
        with contextlib.redirect_stderr(io.StringIO()):
            client.wait_for_jobs([client.submit(job)])
        return float(ended.read_text()) - began

    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        with stdout_on_stderr():
            cluster = stack.enter_context(LocalCluster(folder))
            for _ in range(devices):
                cluster.start_worker(WorkerConfig(cores=slots))
            client = cluster.client()
        yield sweep


@contextlib.contextmanager
def stdout_on_stderr() -> Iterator[None]:
    """HyperQueue's library prints a table as it starts, but our output is JSON."""
    stdout = os.dup(1)
    os.dup2(2, 1)
    try:
        yield
    finally:
        os.dup2(stdout, 1)
        os.close(stdout)


def timed(mapping: Map, calls: int, seconds: float) -> float:
    def wait(number: int) -> int:
        time.sleep(seconds)
        return number

    began = time.perf_counter()
    assert mapping(wait, range(calls)) == list(range(calls))
    return round(time.perf_counter() - began, 2)


def compare_calls(args: argparse.Namespace) -> None:
    ideal = math.ceil(args.calls / (args.devices * args.slots)) * args.seconds
    times = {}
    for name, system in {"ray": on_ray, "pocketmesh": on_lenders}.items():
        with system(args.devices, args.slots) as mapping:
            # Ray's nodes go on starting processes after they have joined.
            time.sleep(args.pause)
            times[name] = {it: timed(mapping, args.calls, args.seconds) for it in ("cold", "warm")}
        line = {"system": name, "seconds": times[name], "set_up": SET_UP[name]}
        print(json.dumps(line), flush=True)
    ratios = {it: round(times["pocketmesh"][it] / times["ray"][it], 3) for it in times["ray"]}
    print(json.dumps({"ideal_seconds": ideal, "ratio_to_ray": ratios}))


def time_jobs(caller: Daemon, jobs: int, seconds: float) -> float:
    """Spreads the tasks over this many `run` commands, which start at once as under `make -j`."""
    job = "run", "--native", "--range", f"0..{SMALL_JOBS // jobs}", "--", "sleep", seconds
    began = time.perf_counter()
    with ThreadPoolExecutor(jobs) as threads:
        list(threads.map(lambda _: caller.cli(*job), range(jobs)))
    return round(time.perf_counter() - began, 2)


def compare_jobs(args: argparse.Namespace) -> None:
    times: dict[str, list[float]] = {"one_job": [], "twelve_jobs": []}
    with pool(devices=2, slots=2, own_slots=2) as caller:
        time_jobs(caller, 1, 0)
        for _ in range(args.rounds):
            times["one_job"].append(time_jobs(caller, 1, args.job_seconds))
            times["twelve_jobs"].append(time_jobs(caller, SMALL_JOBS, args.job_seconds))
    ratio = ratio_of(times["twelve_jobs"], times["one_job"])
    ideal = 2 * args.job_seconds
    print(json.dumps({"seconds": times, "ideal_seconds": ideal, "ratio_to_one_job": ratio}))


def unequal_lengths(count: int, mean_seconds: float) -> list[float]:
    """Log-normal, and the same in every run. Neither system knows which ones are long."""
    generator = random.Random(0)
    lengths = [generator.lognormvariate(0, 1) for _ in range(count)]
    scale = mean_seconds / statistics.mean(lengths)
    return [round(it * scale, 3) for it in lengths]


def in_order_seconds(lengths: Sequence[float], slots: int) -> float:
    """The time if each command starts on the first free slot, at no cost."""
    ends = [0.0] * slots
    for length in lengths:
        ends[ends.index(min(ends))] += length
    return round(max(ends), 2)


def compare_commands(args: argparse.Namespace) -> None:
    slots = args.devices * args.slots
    lengths = unequal_lengths(args.calls, args.seconds)
    numbers = list(map(str, range(args.short_commands)))
    works = {
        "short": ("echo", numbers, False),
        "short_sending": ("echo", numbers, True),
        "unequal": ("sleep", list(map(str, lengths)), False),
    }
    systems = {"hyperqueue": sweeps_on_hyperqueue, "pocketmesh": sweeps_on_lenders}
    times = {}
    for name, system in systems.items():
        with system(args.devices, args.slots) as sweep:
            # Reaches every slot, so that no device starts cold.
            sweep("sleep", ["1"] * slots, True)
            times[name] = {
                work: [round(sweep(*commands), 3) for _ in range(args.rounds)]
                for work, commands in works.items()
            }
        print(json.dumps({"system": name, "seconds": times[name]}), flush=True)
    ratios = {it: ratio_of(times["pocketmesh"][it], times["hyperqueue"][it]) for it in works}
    in_order = in_order_seconds(lengths, slots)
    print(json.dumps({"unequal_in_order_seconds": in_order, "ratio_to_hyperqueue": ratios}))


def fill_project(project: Path, mebibytes: int) -> None:
    project.chmod(0o755)
    pip = sys.executable, "-m", "pip", "--python", LENT_PYTHON
    run(*pip, "install", "--target", project / "site-packages", f"numpy=={np.__version__}")
    with (project / "large").open("wb") as file:
        file.writelines(random.Random(0).randbytes(MIB) for _ in range(mebibytes))
    # Only a large folder is sent on demand.
    with (project / "unread").open("wb") as file:
        file.truncate(1024 * MIB)
    # A lender caches no file that has only just been written.
    time.sleep(3)


def cost_of(caller: Daemon, args: argparse.Namespace, *flags: object, line: str) -> float:
    """The median processor seconds of one task, after a job that has filled the cache."""
    costs = []
    for tasks in [1, *[args.reads] * args.rounds]:
        before = processor_seconds()
        caller.cli("run", "--native", "--range", f"0..{tasks}", *flags, "--", "sh", "-ec", line)
        costs.append((processor_seconds() - before) / tasks)
    return statistics.median(costs[1:])


def compare_reading(args: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder)
        fill_project(project, args.mebibytes)
        packages, large = project / "site-packages", project / "large"
        python = f"OPENBLAS_NUM_THREADS=1 PYTHONPATH={packages} {LENT_PYTHON}"
        lines = {
            "import_numpy": f"{python} -BP -c 'import numpy'",
            "read": f"dd if={large} of=/dev/null bs=1M status=none",
        }
        ways: dict[str, tuple[list[object], list[object]]] = {
            "plain": (["--folder", project], []),
            "ahead": ([], ["--send", packages, "--send", large]),
            "on_demand": ([], ["--send", project]),
        }
        costs = {}
        for way, (loan, flags) in ways.items():
            with pool(devices=1, slots=1, loan=["--disk", "8GiB", *loan]) as caller:
                empty = cost_of(caller, args, *flags, line="true")
                costs[way] = {
                    work: round(cost_of(caller, args, *flags, line=line) - empty, 3)
                    for work, line in lines.items()
                }
            report = {
                "way": way,
                "cpu_seconds": costs[way],
                "empty_task": round(empty, 3),
            }
            print(json.dumps(report), flush=True)
    # At a tiny size, a cost may round to nothing.
    plain = {work: max(cost, 0.001) for work, cost in costs.pop("plain").items()}
    ratios = {way: {it: round(costs[way][it] / plain[it], 2) for it in lines} for way in costs}
    print(json.dumps({"ratio_to_plain": ratios}))


def ratio_of(ours: Sequence[float], theirs: Sequence[float]) -> float:
    return round(statistics.median(ours) / statistics.median(theirs), 3)


def main() -> None:
    works = {
        "calls": compare_calls,
        "jobs": compare_jobs,
        "commands": compare_commands,
        "reading": compare_reading,
    }
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--works", default="calls", help=f"some of {','.join(works)}")
    parser.add_argument("--devices", type=int, default=8)
    parser.add_argument("--slots", type=int, default=2, help="of each device")
    parser.add_argument("--calls", type=int, default=200, help="and commands of unequal length")
    parser.add_argument("--seconds", type=float, default=2, help="for which these wait on average")
    parser.add_argument("--pause", type=float, default=15, help="seconds before the first map")
    parser.add_argument("--short-commands", type=int, default=2000)
    parser.add_argument("--job-seconds", type=float, default=15, help="of each task of `jobs`")
    parser.add_argument("--rounds", type=int, default=3, help="of all but `calls`")
    parser.add_argument("--mebibytes", type=int, default=1024, help="of the file of `reading`")
    parser.add_argument("--reads", type=int, default=10, help="tasks in each of its rounds")
    args = parser.parse_args()
    names = args.works.split(",")
    if unknown := set(names) - set(works):
        parser.error(f"unknown works: {', '.join(sorted(unknown))}")
    for name in names:
        works[name](args)


if __name__ == "__main__":
    main()
