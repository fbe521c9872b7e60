"""Times the works on one system, and prints one JSON line as `pocketmesh bench` does.

A system has a `name`, `start(workers)`, `stop()`, and `map(kind, args)`, which returns the outputs
in order. If it survives the loss of a worker, `victim()` returns the process id of a busy one.
"""

import argparse
import contextlib
import json
import os
import statistics
import threading
import time

import psutil

import works

# The processor time of each process, when it was last seen.
seen_cpu_s = {}


def tree_cpu_s(system):
    """The processor time of this process and its descendants, running or ended."""
    # A parent inherits the time of an ended child only if it waits for that child.
    if getattr(system, "waits_for_workers", True):
        seen_cpu_s.clear()
    for process in [psutil.Process(), *psutil.Process().children(recursive=True)]:
        with contextlib.suppress(psutil.NoSuchProcess):
            seen_cpu_s[process] = sum(process.cpu_times()[:4])
    return sum(seen_cpu_s.values())


def machine_cpu_s():
    times = psutil.cpu_times()
    return sum(times) - times.idle - times.iowait - times.guest - times.guest_nice


@contextlib.contextmanager
def meter(system):
    """Yields a dictionary, which gets the block's use of the machine when the block ends."""
    figures = {}
    machine = machine_cpu_s()
    tree = tree_cpu_s(system)
    started = time.perf_counter()
    yield figures
    figures["s"] = time.perf_counter() - started
    figures["cpu_s"] = tree_cpu_s(system) - tree
    figures["others_cores"] = max(0, machine_cpu_s() - machine - figures["cpu_s"]) / figures["s"]


def native_cpu_s(kind, args):
    """The processor time of all tasks in this process, estimated from every eighth."""
    started = time.process_time()
    sample = [works.work(kind, arg) for arg in args[::8]]
    return (time.process_time() - started) * len(args) / len(sample)


def run(system, kind, args):
    with meter(system) as figures:
        outputs = system.map(kind, args)
    digest = works.digest(outputs)
    right = digest == works.expected(kind, args)
    return figures | {"tasks": len(args), "sha256": digest, "right": right}


def latency(system):
    args = works.inputs("noop", getattr(system, "latency_tasks", 500))
    outputs = []
    ms = []
    with meter(system) as figures:
        for arg in args:
            started = time.perf_counter()
            outputs += system.map("noop", [arg])
            ms.append((time.perf_counter() - started) * 1e3)
    return figures | {
        "tasks": len(ms),
        "right": works.digest(outputs) == works.expected("noop", args),
        "p50_ms": statistics.median(ms),
        "p99_ms": sorted(ms)[len(ms) * 99 // 100],
    }


def failure(system, tasks):
    args = works.inputs("primes", tasks)
    calm = run(system, "primes", args)
    killed = threading.Event()

    def kill():
        tree_cpu_s(system)  # The last chance to see what the victim has used.
        psutil.Process(system.victim()).kill()
        killed.set()

    killer = threading.Timer(0.4 * calm["s"], kill)
    killer.start()
    figures = run(system, "primes", args)
    killer.cancel()
    return figures | {
        "ratio": figures["s"] / calm["s"] if killed.is_set() else None,
        "others_cores": max(figures["others_cores"], calm["others_cores"]),
        "right": figures["right"] and calm["right"],
        "baseline": calm,
    }


def throughput(system, kind, options):
    tasks = {
        "noop": options.tasks,
        "primes": options.cpu_tasks,
        "primes-fine": 100 * options.cpu_tasks,
        "mandel": options.cpu_tasks,
        "data": options.data_tasks,
    }[kind]
    args = works.inputs(kind, tasks)
    system.map(kind, args[: options.workers])  # The workers load what the kernel needs.
    figures = run(system, kind, args)
    if kind == "noop":
        figures["tasks_per_s"] = tasks / figures["s"]
        figures["cpu_us_per_task"] = figures["cpu_s"] / tasks * 1e6
    elif kind == "data":
        figures["MB_per_s"] = 2 * works.DATA_BYTES * tasks / figures["s"] / 1e6
    else:
        native = figures["native_serial_cpu_s"] = native_cpu_s(kind, args)
        cores = min(options.workers, len(os.sched_getaffinity(0)))
        figures["efficiency"] = native / (figures["s"] * cores)
        figures["cpu_efficiency"] = native / figures["cpu_s"] if figures["cpu_s"] else None
    return figures


def main(system):
    parser = argparse.ArgumentParser(description="The flags are those of `pocketmesh bench`.")
    parser.add_argument("--works", default="noop,latency,primes,mandel,data,failure")
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--tasks", type=int, default=10_000)
    parser.add_argument("--cpu-tasks", type=int, default=200)
    parser.add_argument("--data-tasks", type=int, default=64)
    options = parser.parse_args()
    os.environ["PYTHONPATH"] = str(works.HERE)
    kinds = options.works.split(",")
    needs_library = not set(kinds) <= {"noop", "latency", "data"}
    works.BUILD.mkdir(exist_ok=True)
    if needs_library:
        works.build("library.rs", "cdylib")
    line = {"system": system.name, "workers": options.workers}
    system.start(options.workers)
    try:
        # Warms up the workers and the connections to them.
        system.map("noop", works.inputs("noop", 200))
        if needs_library:
            system.map("primes", works.inputs("primes", options.workers))
        for kind in kinds:
            if kind == "latency":
                line[kind] = latency(system)
            elif kind != "failure":
                line[kind] = throughput(system, kind, options)
            elif hasattr(system, "victim"):
                line[kind] = failure(system, options.cpu_tasks)
    finally:
        system.stop()
    print(json.dumps(line))
