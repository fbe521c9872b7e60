"""A phone on mobile data reaches homes only through a relay. specs/protocol/nat.md §3."""

from collections.abc import Callable
from typing import Any

import pytest
from bench_checks import OWN_CORES, race
from jobs import Job, primes, start_relay
from lab import CABLE, IS_LONG, Lab, until
from lab.peers import Peer
from village import phone


def workers_in(job: Job) -> list[dict[str, Any]]:
    story = job.requester.json("job", "story", job.id)
    return [it for it in story["peers"] if it["work"] and it["peer"] != job.requester.id]


def checks_of(job: Job) -> set[tuple[str, str | None]]:
    """Each worker that a check has agreed with, and its checker. None is the requester."""
    workers = workers_in(job)
    return {
        (it["peer"], check["by"]) for it in workers for check in it["checks"] if check["agreed"]
    }


def caught_in(job: Job) -> set[str]:
    return {it["peer"] for it in workers_in(job) if it["work"]["state"] == "caught"}


def start_homes(lab: Lab, count: int, cheats: int, cores: int) -> list[Peer]:
    """The first ones cheat."""
    homes = [lab.install(lab.home(CABLE), {"provide.cores": cores}) for _ in range(count)]
    for home in homes:
        home.start(*(["--sabotage", "wrong"] if home in homes[:cheats] else []))
    return homes


def test_homes_check_each_other_only_behind_a_bootstrap_peer(lab: Lab) -> None:
    relay = start_relay(lab)
    cheat, *honest = start_homes(lab, count=5, cheats=1, cores=1)
    requester = phone(lab).start()
    requester.address_with("p2p-circuit")
    # A job that ends by itself may do so before a slow home has bid.
    endless = primes(1_000_000, span=50_000)

    job = Job(requester, endless)
    until(lambda: caught_in(job) and any(by for _, by in checks_of(job)))
    requester.cli("job", "stop", job.id)
    assert caught_in(job) == {cheat.id}
    assert requester.direct_peers() == {relay.id}

    # The phone still knows the relay, but its owner no longer names it.
    [address] = requester.json("bootstrap", "list")["addresses"]
    requester.cli("bootstrap", "rm", address)
    requester.stop()
    requester.start().address_with("p2p-circuit")
    job = Job(requester, endless)
    until(lambda: {worker for worker, _ in checks_of(job)} == {it.id for it in honest})
    requester.cli("job", "stop", job.id)
    assert {by for _, by in checks_of(job)} == {None}


@pytest.mark.skipif(not IS_LONG, reason="is a long form")
def test_twelve_homes_gain_what_the_simulator_says(
    lab: Lab, record_property: Callable[[str, object], None]
) -> None:
    relay = start_relay(lab)
    homes = start_homes(lab, count=12, cheats=2, cores=2)
    requester = phone(lab, settings={"jobs.cores": OWN_CORES, "provide.enabled": False}).start()
    requester.address_with("p2p-circuit")
    race(requester, homes, 2, record_property, is_relayed=True)
    assert requester.direct_peers() == {relay.id}
