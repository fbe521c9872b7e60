"""Meshes of this release and the last one. `just mixed` runs them, and names its binary."""

import os

import pytest
from jobs import DUAL_STACK, Job, at_home, bulky, primes, start_relay
from lab import BINARY, MIB, STRICT, until, write

RELEASE = os.environ["POCKETMESH_RELEASE"]
MIRRORED = [("done_for_us", "done_by_us"), ("owed_by_us", "owes_us")]


def public(lab, binary):
    return lab.install(lab.server(DUAL_STACK), binary=binary).start()


def mirrors(one, other):
    return all(one.account(other, ours) == other.account(one, theirs) for ours, theirs in MIRRORED)


def wallets_agree(client, payee):
    until(lambda: client.account(payee, "done_for_us"))
    until(lambda: mirrors(client, payee) and mirrors(payee, client))
    for peer in (client, payee):
        peer.cli("ledger", "audit")


def has_paid_for_its_bytes(client, relay):
    rows = client.json("wallet", "export")
    paid = sum(it.get("bytes") or 0 for it in rows if it["peer"] == relay.id)
    used = client.reach()["relayed"]["for_us"]
    # The relay bills the last MiB late, or not at all.
    return used > 16 * MIB and abs(paid - used) < 2 * MIB


@pytest.mark.parametrize("place", [public, at_home])
def test_both_releases_work_for_each_other(lab, place):
    start_relay(lab)
    old, new = [place(lab, binary=it) for it in (RELEASE, BINARY)]
    for requester, worker in [(old, new), (new, old)]:
        assert Job(requester, primes(8)).wait() == 8
        wallets_agree(requester, worker)
    until(lambda: old.id in new.direct_peers())


def test_an_old_worker_runs_a_job_with_names_of_inputs_or_leaves_it_to_new_ones(lab):
    start_relay(lab, RELEASE)
    old, new = [public(lab, it) for it in (RELEASE, BINARY)]
    write(lab.folder, {"7": "x"})
    job = Job(new, ["builtin:textgen", "-i", lab.folder / "7", "--", "{input.name}"])
    until(lambda: job.has_ended() or "other_profile" in str(new.json("job", "explain", job.id)))
    if not old.status()["work"]["executed"]:
        public(lab, BINARY)
    assert job.wait() == 1


@pytest.mark.parametrize("binary", [RELEASE, BINARY], ids=["old", "new"])
def test_a_relay_is_paid_by_both_releases(lab, binary):
    relay = start_relay(lab, binary)
    old, new = [at_home(lab, STRICT, binary=it) for it in (RELEASE, BINARY)]
    # Together the jobs exceed the free share: the second ends only if the relay accepts payments.
    for requester, worker, word in [(old, new, "old"), (new, old, "new")]:
        assert Job(requester, bulky(lab, word, 12)).wait() == 12
        wallets_agree(requester, worker)
    assert new.id not in old.direct_peers()
    until(lambda: all(has_paid_for_its_bytes(it, relay) for it in (old, new)))
    for client in (old, new):
        wallets_agree(client, relay)
