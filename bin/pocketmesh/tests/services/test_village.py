"""Jobs and services among homes, phones and rooms. The long forms print their figures."""

import json

import pytest
from jobs import Job, at_home, primes, start_relay
from lab import CABLE, DSL, MOBILE, sized, until, write
from village import Village, room

WALKS = """import sys
import numpy as np

first = int(sys.argv[1]) * 50
for seed in range(first, first + 50):
    print(np.random.default_rng(seed).normal(size=1000).cumsum().max())
"""


def locally(peer, name, job):
    """Returns the file with the job's output."""
    peer.cli("run", "--fleet-only", "-o", peer.lab.folder / name, *job)
    return peer.lab.folder / name / "stdout"


def checked(name, job, expected):
    """Compares a job's output with a file, prints its figures, and returns its report."""
    folder = job.fetch()
    report = json.loads((folder / "report.json").read_text())
    cost = report["cost"]
    seconds = (report["finished"] - report["created"]) / 1000
    print(
        f"{name}: {report['tasks']} tasks in {seconds:.0f} s"
        f" at {cost['workers']} workers, {cost['all_per_result']:.2f} runs for each result,"
        f" own share {cost['own_runs'] / report['tasks']:.0%}"
    )
    assert report["state"] == "complete"
    assert (folder / "stdout").read_bytes() == expected.read_bytes()
    return report


def workers(report):
    """Those whose results were accepted."""
    return {it["peer"] for it in report["workers"] if it["accepted"]} - {report["requester"]}


def words(peer):
    parts = f"0..{sized(2, 200)}"
    text = locally(peer, "text", ["builtin:textgen", "--range", parts, "--", "{index}", 100_000])
    split = f"lines={sized(200, 3000)}"
    return ["builtin:wordcount", "-i", text, "--split", split, "--reduce", "builtin:wordmerge"]


def simulations(peer):
    script = write(peer.lab.folder, {"walks.py": WALKS}) / "walks.py"
    return [script, "--range", "0..40", "--", "{index}"]


def many_tasks(_):
    return primes(3000, span=20_000)


@pytest.mark.parametrize("work", sized([words], [words, simulations, many_tasks]))
def test_a_job_from_anywhere_gives_the_local_result(lab, work):
    village = Village(lab)
    job = work(village.public)
    expected = locally(village.public, "expected", job)
    places = {"DSL": village.homes, "a phone": village.phones, "the room": village.room}
    for place, (requester, *_) in places.items():
        report = checked(f"{work.__name__} from {place}", Job(requester, job), expected)
        assert workers(report)
        assert report["voided"] == 0


@pytest.mark.parametrize("behind", ["one router", "one relay"])
def test_a_long_job_goes_on_if_all_its_workers_are_one_group(lab, behind):
    requester = start_relay(lab)
    if behind == "one router":
        group = [it.start() for it in room(lab, 3)]
    else:
        group = [at_home(lab, CABLE) for _ in range(3)]
        requester = at_home(lab, MOBILE)
    # Too long for the requester to repeat it all, and too few tasks for cheap audits.
    job = Job(requester, primes(300, span=500_000))
    until(lambda: all(it.status()["work"]["executed"] for it in group))
    job.goes_on("all have begun")
    assert job.results() >= 20


def test_a_job_finds_a_worker_at_a_round_trip_of_over_a_second(lab):
    worker = lab.install(lab.server()).start()
    bootstrap = [f"/ip4/{worker.host.ip}/udp/4001/quic-v1"]
    home = lab.install(lab.home(DSL._replace(rtt_ms=1200)), {"bootstrap": bootstrap}).start()
    assert Job(home, primes(4, span=1000)).wait() == 4
    assert worker.status()["work"]["executed"]
