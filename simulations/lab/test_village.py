"""Jobs and services among homes, phones and rooms. The long forms print their figures."""

import json
import time

import pytest
from exits import enable
from jobs import Job, at_home, primes, start_relay
from lab import CABLE, DSL, IS_LONG, MOBILE, sized, until, write
from sites import Site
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
    began = time.monotonic()
    folder = job.fetch()
    seconds = time.monotonic() - began
    report = json.loads((folder / "report.json").read_text())
    cost = report["cost"]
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


def refuted(report):
    return {it["peer"] for it in report["cost"]["claims"]}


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


def finds_keeper(client, *flags):
    client.cli("storage", "init", *flags)
    folder = write(client.lab.folder / "letters", {"first": "hello"})
    until(lambda: client.cli("storage", "put", folder, code=None).returncode == 0)


def finds_exit(client, peer):
    command = client.command("--json", "proxy", "--via", peer.id, "--port", 0)
    until(lambda: b"listening" in client.lab.spawn(client.host, *command).stdout.readline())


def finds_site(client, site):
    until(lambda: client.cli("--json", "site", "open", site.name, code=None).returncode == 0)


def test_homes_go_on_without_the_public_peer_and_are_found_when_it_returns(lab):
    village = Village(lab)
    newcomer = lab.install(lab.home(CABLE))
    keeper, gateway, publisher, *_ = village.homes
    keeper.cli("keep", "space", "1GiB")
    keeper.cli("keep", "allow", newcomer.id)
    enable(gateway)
    gateway.cli("exit", "allow", newcomer.id)
    publisher.cli("edge", "enable", "--yes")
    site = Site(publisher, [publisher], {"index.html": "hello"})

    def neighbours():
        return [len(it.direct_peers() - {village.public.id}) for it in village.homes]

    began = time.monotonic()
    until(lambda: min(neighbours()) >= 2)
    print(f"the homes have met after {time.monotonic() - began:.0f} s")
    village.public.stop()
    time.sleep(sized(0, 600))
    until(lambda: not any(it.connection(village.public) for it in village.homes))
    print("peers of each home, without the public one:", neighbours())
    assert min(neighbours()) >= 2
    job = primes(40, span=1000)
    report = checked("among homes", Job(keeper, job), locally(gateway, "expected", job))
    assert workers(report)

    village.public.start()
    began = time.monotonic()
    newcomer.start()
    finds_exit(newcomer, gateway)
    finds_site(newcomer, site)
    finds_keeper(newcomer, "--with", keeper.id)
    seconds = time.monotonic() - began
    print(f"a newcomer has found an exit, a site and a keeper {seconds:.0f} s after the return")
    if IS_LONG:
        assert seconds < 60


def test_a_whole_room_connects_and_works_and_its_cheat_is_caught(lab):
    server = start_relay(lab)
    cheat, *honest = devices = room(lab, sized(10, 40))
    cheat.start("--sabotage", "wrong")
    for peer in honest:
        peer.start()
    until(lambda: server.direct_peers() == {it.id for it in devices})
    job = primes(sized(300, 3000), span=10_000)
    expected = locally(server, "expected", job)
    report = checked(f"a room of {len(devices)}", Job(server, job), expected)
    caught, used = refuted(report), workers(report)
    assert not IS_LONG or len(caught | used) == len(devices)

    # That job may have ended before a slow device has bid. This one runs until all have delivered.
    endless = Job(server, primes(1_000_000, span=10_000))

    def have_all_delivered():
        detail = server.json("job", "describe", endless.id)
        delivered = {it["peer"] for it in detail["workers"] if it["done"]} - {cheat.id, server.id}
        return len(caught | used | refuted(detail) | delivered) == len(devices)

    until(have_all_delivered)
    server.cli("job", "stop", endless.id)
    detail = server.json("job", "describe", endless.id) | {"requester": server.id}
    assert caught | refuted(detail) == {cheat.id}
    assert used | workers(detail) == {it.id for it in honest}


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


def test_free_space_at_other_homes_is_found_without_the_names_of_their_keepers(lab):
    start_relay(lab)
    keepers = [at_home(lab, CABLE, {"keep.space": "1GiB"}) for _ in range(3)]
    stranger = at_home(lab, DSL)
    finds_keeper(stranger)
    hired = stranger.json("storage", "status")["own"]["keepers"]
    assert {it["peer"] for it in hired} == {it.id for it in keepers}


def test_a_keeper_at_home_that_gave_its_space_before_it_started_is_found(lab):
    start_relay(lab)
    # It can punch no hole, so it does not have the keeper as a neighbour anyway.
    friend = at_home(lab, CABLE._replace(is_symmetric=True))
    keeper = at_home(lab, CABLE, {"keep.space": "1GiB"})
    keeper.cli("keep", "allow", friend.id)
    finds_keeper(friend, "--with", keeper.id)
    assert [it["peer"] for it in friend.json("storage", "status")["own"]["keepers"]] == [keeper.id]
