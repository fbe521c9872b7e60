"""How often holes are punched, and how soon a job goes on after sleep. specs/protocol/nat.md."""

import time
from contextlib import suppress

import pytest
from jobs import Job, at_home, primes, start_relay
from lab import IS_LONG, Lab, sized, until


def test_a_job_survives_sleep_on_either_side(lab):
    start_relay(lab)
    requester, worker = [at_home(lab) for _ in range(2)]
    tasks = sized(8, 600)
    job = Job(requester, primes(tasks))
    job.goes_on("the start")
    for name, sleeper in {"worker": worker, "requester": requester}.items():
        if IS_LONG:
            assert not job.has_ended()
        with sleeper.asleep():
            time.sleep(sized(1, 300))
        job.goes_on(f"the {name} woke")
    assert job.wait() == tasks


def is_punched(lab, port):
    relay = start_relay(lab)
    settings = {"listen": [f"/ip4/0.0.0.0/{port}"], "bootstrap": [f"/ip4/{relay.host.ip}/{port}"]}
    a, b = [at_home(lab, settings=settings) for _ in range(2)]
    a.cli("peers", "connect", b.address_with("p2p-circuit"))
    with suppress(AssertionError):
        until(lambda: b.id in a.direct_peers(), patience=30)
    return b.id in a.direct_peers()


@pytest.mark.parametrize("port", ["tcp/4001", "udp/4001/quic-v1"])
def test_holes_are_punched(tmp_path_factory, port):
    attempts = sized(1, 20)
    punched = 0
    for _ in range(attempts):
        with Lab(tmp_path_factory.mktemp("lab")) as lab:
            punched += is_punched(lab, port)
    print(f"{port}: {punched} of {attempts} connections became direct")
    assert punched >= attempts * 3 // 4
