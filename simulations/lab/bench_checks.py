"""What checked workers gain, with real daemons and in the simulator. specs/performance.md §1."""

import json
import os
import signal
import statistics
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from jobs import primes
from lab import BINARY, CABLE, IS_LONG, REPOSITORY, run, sized, until, write

WORKERS = sized(4, 20)
TASKS = sized(8, 100)
TASK_S = sized(0.2, 30)
OWN_CORES = 4
# The share of a core that each sandbox gets. All of them together need less than one.
SHARE = sized(0.1, 0.015)
SEEDS = range(1, 6)


def sandboxes(peer):
    found = []
    for thread in Path(f"/proc/{peer.process.pid}/task").iterdir():
        # The thread may have ended.
        with suppress(OSError):
            found += map(int, (thread / "children").read_text().split())
    return found


def processor_seconds(pid):
    # The id of a process's clock, as clock_getcpuclockid(3) makes it.
    return time.clock_gettime(~pid << 3 | 2)


@contextmanager
def separate_processors(peers):
    """Gives each sandbox the same small share of a core, so that none slows another down."""
    has_ended = threading.Event()

    def ration():
        os.nice(-10)
        allowed, last = {}, time.monotonic()
        while not has_ended.is_set():
            running = [pid for peer in peers for pid in sandboxes(peer)]
            for _ in range(25):
                time.sleep(0.02)
                now = time.monotonic()
                for pid in running:
                    with suppress(OSError):
                        used = processor_seconds(pid)
                        # An idle sandbox saves nothing up.
                        earned = allowed.get(pid, used) + (now - last) * SHARE
                        allowed[pid] = min(earned, used + 0.002)
                        os.kill(pid, signal.SIGSTOP if used > allowed[pid] else signal.SIGCONT)
                last = now

    thread = threading.Thread(target=ration)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def span_of_a_task(peer):
    def used():
        return sum(map(processor_seconds, sandboxes(peer)))

    before = used()
    peer.cli("run", "--fleet-only", *primes(8, span=100_000))
    return round(100_000 * TASK_S * SHARE * 8 / (used() - before))


def simulated(folder, task_s, workers, cheats, is_relayed):
    """The speed-up and the runs for each result of the same job, as means of five seeds."""
    scenario = (REPOSITORY / "simulations/speedup.toml").read_text()
    changes = {
        'name = "laptop"': f'name = "laptop"\nis_relayed = {json.dumps(is_relayed)}',
        '"computers"\ncount = 10': f'"computers"\ncount = {workers - cheats}',
        '"phones"\ncount = 10\nspeed = 0.25': f'"cheats"\ncount = {cheats}\nbehaviour = "wrong"',
        "task_ms = 30000": f"task_ms = {round(1000 * task_s)}",
    }
    for old, new in changes.items():
        assert old in scenario
        scenario = scenario.replace(old, new)
    write(folder, {"scenario.toml": scenario})
    simulator = [Path(BINARY).with_name("pocketmesh-sim"), "run", folder / "scenario.toml"]
    figures = []
    for seed in SEEDS:
        run(*simulator, "--seed", seed, "--json", folder / "report.json")
        figures.append(json.loads((folder / "report.json").read_text())["figures"])
    return (
        statistics.mean(TASKS * task_s / OWN_CORES / it["job_s_p50"] for it in figures),
        statistics.mean(it["executions_per_result"] for it in figures),
    )


@pytest.mark.parametrize("cheats", [0, 1])
def test_workers_at_their_own_addresses(lab, record_property, cheats):
    laptop = lab.install(lab.server(CABLE), {"jobs.cores": OWN_CORES, "provide.enabled": False})
    workers = [lab.install(lab.server(CABLE), {"provide.cores": 2}) for _ in range(WORKERS)]
    for peer in [laptop, *workers]:
        peer.start(*(["--sabotage", "wrong"] if peer in workers[:cheats] else []))
    until(lambda: laptop.status()["peers"] == WORKERS)
    race(laptop, workers, cheats, record_property)


def race(laptop, workers, cheats, record_property, is_relayed=False):
    """Times one job, and compares it with the simulator. The first workers are the cheats."""
    lab = laptop.lab
    for peer in [laptop, *workers]:
        # A slowed sandbox would take minutes to start and to compile the program.
        peer.cli("run", "--fleet-only", *primes(2 * OWN_CORES, span=10_000), text=False, input=b"")
    job = primes(TASKS, span_of_a_task(laptop))
    expected = laptop.cli("run", "--fleet-only", *job).stdout

    folder = lab.folder / "result"
    with separate_processors([laptop, *workers]):
        began = time.monotonic()
        laptop.cli("run", "--yes", "-o", folder, *sized(["--mesh"], []), *job)
        took = time.monotonic() - began
    assert (folder / "stdout").read_text() == expected
    if not IS_LONG:
        return

    cost = json.loads((folder / "report.json").read_text())["cost"]
    assert {it["peer"] for it in cost["claims"]} == {it.id for it in workers[:cheats]}
    alone = cost["alone_ms"] / 1000
    real = alone / took, cost["all_per_result"]
    task_s = alone * OWN_CORES / TASKS
    modelled = simulated(lab.folder / "simulated", task_s, len(workers), cheats, is_relayed)
    row = f"{cheats} of {len(workers)} cheat"
    for name, ours, theirs in zip(("speed-up", "runs per result"), real, modelled, strict=True):
        record_property("cell", (row, name, f"{ours:.2f}"))
        record_property("cell", (row, f"{name}, simulated", f"{theirs:.2f}"))
        print(f"{row}: {name} {ours:.2f}, simulated {theirs:.2f}")
    assert real == pytest.approx(modelled, rel=0.2)
