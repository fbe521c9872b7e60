"""A phone loses its line while homes work for it. specs/protocol/leases.md §2."""

import operator
import time

import pytest
from bench_checks import separate_processors
from jobs import Job, primes, start_relay
from lab import IS_LONG, Lab, until
from test_relayed import start_homes, workers_in
from village import phone

OUTAGE_S = 100


def test_no_run_is_lost_in_an_outage(lab: Lab) -> None:
    start_relay(lab)
    homes = start_homes(lab, count=3, cheats=0, cores=1)
    requester = phone(lab, settings={"provide.enabled": False}).start()
    requester.address_with("p2p-circuit")
    job = Job(requester, primes(1_000_000, span=2_000_000))

    def done() -> dict[str, int]:
        return {it["peer"]: it["work"]["done"] for it in workers_in(job)}

    def earned() -> dict[str, int]:
        return {it["peer"]: int(it["work"]["owed"]) for it in workers_in(job)}

    def executed() -> dict[str, int]:
        return {it.id: it.status()["work"]["executed"] for it in homes}

    # Later, all homes may be idle while the phone checks their results.
    until(lambda: any(it.status()["provide"]["running"] for it in homes))
    with requester.host.router.outage():
        time.sleep(OUTAGE_S)
        before = done()
        assert sum(executed().values()) > sum(before.values())
    until(lambda: all(done().get(it.id, 0) > before.get(it.id, 0) for it in homes))

    # A pause lets the runs under way end.
    requester.cli("job", "pause", job.id)
    until(lambda: done() == executed(), patience=60)
    assert "no worker answers" in requester.cli("job", "describe", job.id).stdout

    # Results that still await their checks are due only when the job is stopped.
    requester.cli("job", "stop", job.id)
    until(lambda: earned() == {it.id: requester.paid(it) for it in homes})
    assert all(earned().values())


@pytest.mark.skipif(not IS_LONG, reason="is a long form")
def test_homes_that_have_left_are_paid_when_the_job_stops(lab: Lab) -> None:
    start_relay(lab)
    homes = start_homes(lab, count=3, cheats=0, cores=1)
    requester = phone(lab, settings={"provide.enabled": False}).start()
    requester.address_with("p2p-circuit")

    def received() -> list[int]:
        return [it.account(requester, "done_by_us") for it in homes]

    # The phone is so slow that results still await its checks when the homes have left.
    with separate_processors([requester]):
        job = Job(requester, primes(1_000_000, span=500_000))
        until(lambda: all(it.status()["work"]["executed"] > 8 for it in homes))
        requester.cli("job", "pause", job.id)
        until(lambda: not any(requester.connection(it) for it in homes))
        before = received()
        requester.cli("job", "stop", "--now", job.id)
    until(lambda: all(map(operator.gt, received(), before)), patience=60)
