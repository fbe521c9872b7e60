"""Meshes of this release and the last one. `just mixed` runs them, and names its binary."""

import os
import random
import time

import pytest
from accounts import Account
from exits import Scene
from jobs import DUAL_STACK, Job, at_home, bulky, primes, start_relay
from lab import BINARY, MIB, STRICT, Lab, get, until, write
from sites import Site
from studies import invite
from test_members import Member
from uses import Files

RELEASE = os.environ["POCKETMESH_RELEASE"]
both_ways = pytest.mark.parametrize(
    ("client", "server"),
    [(RELEASE, BINARY), (BINARY, RELEASE)],
    ids=["old-new", "new-old"],
)
MIRRORED = [("done_for_us", "done_by_us"), ("owed_by_us", "owes_us")]
TEXT = "".join(f"line {number}\n" for number in range(100_000))


def public(lab, binary):
    return lab.install(lab.server(DUAL_STACK), binary=binary).start()


def mirrors(one, other):
    return all(
        one.account(other, ours) == other.account(one, theirs)
        for ours, theirs in MIRRORED
    )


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


def test_python_runs_for_the_other_release_and_its_receipts_replay(lab: Lab) -> None:
    start_relay(lab)
    old, new = [public(lab, it) for it in (RELEASE, BINARY)]
    script = "import numpy as np\nprint(round(np.linalg.inv(np.eye(99) + 1).sum(), 6))\n"
    write(lab.folder, {"task.py": script})
    # Their runtimes differ, so the worker fetches the job's, and the receipt contains it.
    for requester, worker in [(old, new), (new, old)]:
        job = Job(requester, [lab.folder / "task.py"])
        assert job.wait() == 1
        assert requester.cli("job", "get", job.id).stdout == "0.99\n"
        wallets_agree(requester, worker)
        receipt = lab.folder / f"{job.id}.receipt"
        requester.cli("receipts", "export", job.id, "--task", 0, "-o", receipt)
        for peer in (old, new):
            peer.cli("receipts", "replay", receipt)


def test_a_trusted_worker_of_the_release_serves_unchecked(lab: Lab) -> None:
    start_relay(lab)
    old, new = [public(lab, it) for it in (RELEASE, BINARY)]
    until(lambda: new.connection(old))
    new.cli("trust", old.id)
    job = Job(new, primes(8))
    assert job.wait() == 8
    assert [it["peer"] for it in new.json("job", "describe", job.id)["unchecked"]] == [old.id]
    wallets_agree(new, old)


def test_an_old_member_of_a_fleet_gets_only_plain_native_jobs(lab: Lab) -> None:
    bootstrap = start_relay(lab).address_with("/tcp/")
    old, new = [Account(lab, lab.server(), it) for it in (RELEASE, BINARY)]
    for member in (old, new):
        member.init("test").start("--bootstrap", bootstrap)
    old.cli("fleet", "join", new.json("fleet", "invite")["code"])
    old.cli("native", "allow", new.id, "--yes")
    plain = ["run", "--native", "--mesh", "--", "id", "-u"]
    assert int(new.cli(*plain).stdout) == old.user

    newer = [Job(new, ["--native", it, "--", "true"]) for it in ("--needs=cores=1", "--checkpoint")]
    until(lambda: all(it.summary()["waits_for"] for it in newer))
    # It would have banned the sender of a job that it cannot decode.
    assert int(new.cli(*plain).stdout) == old.user
    assert not any(it.results() for it in newer)


def test_a_job_of_the_release_ends_with_cross_checks_by_its_old_workers(lab):
    start_relay(lab)
    requester, *workers = [public(lab, RELEASE) for _ in range(7)]
    until(lambda: requester.status()["peers"] > len(workers))
    args = primes(150, span=250_000)
    job = Job(requester, args)
    until(lambda: job.summary()["regime"] == "middle" and job.summary()["held"] > 10)
    requester.kill()
    requester.binary = BINARY
    requester.start()
    job.wait()
    assert job.summary()["regime"] == "middle"
    expected = workers[0].cli("run", "--fleet-only", *args).stdout
    assert requester.cli("job", "get", job.id).stdout == expected


def test_an_old_worker_runs_a_job_with_names_of_inputs_or_leaves_it_to_new_ones(lab):
    start_relay(lab, RELEASE)
    old, new = [public(lab, it) for it in (RELEASE, BINARY)]
    write(lab.folder, {"7": "x"})
    job = Job(new, ["builtin:textgen", "-i", lab.folder / "7", "--", "{input.name}"])
    assert job.wait() == 1
    assert old.status()["work"]["executed"]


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


def owner_and_keepers(lab, client, server):
    """Also returns the words of their storage."""
    start_relay(lab)
    owner = at_home(lab, binary=client)
    keepers = [public(lab, server) for _ in range(3)]
    return owner, keepers, Files(owner, keepers).words


def fetched(peer, path, *flags):
    return peer.cli("storage", "get", path, "-", *flags).stdout


def upgrade(peer):
    peer.stop()
    peer.binary = BINARY
    peer.start()


@both_ways
def test_files_are_kept_and_a_new_device_restores_them(lab, client, server):
    owner, keepers, words = owner_and_keepers(lab, client, server)
    files = {"large": random.randbytes(9 * MIB), "text": TEXT.encode(), "small": b"hello"}
    owner.cli("storage", "put", write(lab.folder / "files", files))
    owner.cli("storage", "check", "--all")
    owner.cli("storage", "get", "files", lab.folder / "back")
    owner.stop()
    heir = at_home(lab)
    heir.cli("storage", "restore", input=words)
    heir.cli("storage", "get", "files", lab.folder / "restored")
    for folder in ("back", "restored"):
        assert {
            it.name: it.read_bytes() for it in (lab.folder / folder).iterdir()
        } == files

    # The keepers lose their shards while they run.
    heir.cli("storage", "sync")
    for keeper in keepers:
        for block in keeper.home.glob("storage/kept/*/*"):
            if block.stat().st_size > MIB:
                block.unlink()
    assert "lost" in heir.cli("storage", "sync", code=3).stderr
    heir.cli("storage", "put", lab.folder / "files")
    assert heir.json("storage", "get", "files", lab.folder / "healed")["files"] == len(
        files
    )


def test_files_versions_the_spool_and_a_schedule_outlive_an_upgrade(lab):
    owner, keepers, words = owner_and_keepers(lab, RELEASE, RELEASE)
    folder = write(lab.folder / "files", {"kept": TEXT, "edited": "first"})
    owner.cli("storage", "put", folder)
    time.sleep(1)
    then = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    time.sleep(1)
    owner.cli("storage", "schedule", write(folder, {"edited": "second"}), "--every=1m")
    until(lambda: owner.json("storage", "schedule")[0]["stored"])
    for keeper in keepers:
        keeper.stop()
    unsent = write(lab.folder / "more", {"unsent": TEXT.upper()})
    owner.cli("storage", "put", unsent, "--timeout=2s", code=3)

    upgrade(owner)
    write(folder, {"edited": "third"})
    for keeper in keepers:
        keeper.start()
    latest = "storage", "get", "files/edited", "-", "--snapshot=latest"
    until(lambda: owner.cli(*latest, code=None).stdout == "third")
    owner.cli("storage", "sync")
    owner.stop()
    heir = at_home(lab)
    heir.cli("storage", "restore", input=words)
    assert heir.cli(*latest).stdout == "third"
    assert fetched(heir, "files/edited", "--at", then) == "first"
    assert fetched(heir, "files/kept") == TEXT
    assert fetched(heir, "more/unsent") == TEXT.upper()


def test_old_devices_with_the_words_refuse_compressed_files_and_destroy_nothing(lab):
    displaced, _, words = owner_and_keepers(lab, RELEASE, RELEASE)
    files = {"old": "first", "new": TEXT, "late": "last"}
    folder = write(lab.folder / "files", files)
    displaced.cli("storage", "put", folder / "old")
    follower = public(lab, RELEASE)
    follower.cli("storage", "restore", "--read-only", input=words)
    displaced.stop()
    writer = public(lab, BINARY)
    writer.cli("storage", "restore", input=words)
    writer.cli("storage", "put", folder / "new")

    displaced.start()
    refusal = "a format that this release does not know"
    late = displaced.cli("storage", "put", folder / "late", "--timeout=10s", code=3)
    assert refusal in late.stderr
    assert refusal in public(lab, RELEASE).cli("storage", "restore", input=words, code=1).stderr
    for old in (displaced, follower):
        old.cli("storage", "restore", input=words, code=None)
        asked = old.cli("storage", "get", "new", "-", code=None)
        assert asked.returncode and not asked.stdout
    writer.cli("storage", "check", "--all")

    upgrade(displaced)
    displaced.cli("storage", "restore", input=words)
    displaced.cli("storage", "put", folder / "late")
    assert {name: fetched(displaced, name) for name in files} == files


@both_ways
def test_edges_of_both_releases_serve_a_site(lab, client, server):
    start_relay(lab)
    owner = at_home(lab, binary=client)
    edges = [public(lab, it) for it in (server, server, client)]
    for edge in edges:
        edge.cli("edge", "enable", "--yes")
    site = Site(owner, edges, {"index.html": "hello"})
    film = random.randbytes(3 * MIB)
    site.publish({"film": film})
    for edge in edges:
        assert get(site.at(edge) + "film").body == film


@both_ways
def test_an_exit_carries_a_download(lab, client, server):
    scene = Scene(lab, lab.server(), lab.home(), binaries=(server, client))
    scene.open()
    assert scene.curl("https://www.example.org/") == scene.exit.host.ip
    assert len(scene.curl("http://www.example.org/20")) == 20 * MIB
    wallets_agree(scene.client, scene.exit)


@both_ways
def test_a_released_study_file_runs_with_holders_of_both_releases(lab, client, server):
    researcher, *holders = [public(lab, it) for it in (client, client, server, server)]
    write(lab.folder, {"rows.csv": "age,ill\n20,no\n70,yes\n"})
    for peer in holders:
        peer.cli("data", "add", "rows", lab.folder / "rows.csv", "--epsilon", "none")
    terms = 'holders = 3\nepsilon = "none"\n'
    terms += 'columns = { age = { min = 0, max = 100 }, ill = ["no", "yes"] }\n'
    invite(researcher, holders, "ages", terms + 'statistics = [{ mean = "age" }]')
    [mean] = researcher.json("study", "run", "ages")["table"]
    assert mean["value"] == pytest.approx(45, abs=0.001)
    invite(researcher, holders, "heart", terms + 'rounds = 2\nmodel.target = "ill"')
    assert "older release" not in researcher.cli("study", "run", "heart").stdout
    for name, work in {
        "newton": 'model = { target = "ill", method = "newton" }',
        "sum": 'statistics = [{ sum = "age" }]',
    }.items():
        invite(researcher, holders, name, terms + work)
    [total] = researcher.json("study", "run", "sum")["table"]
    assert total["value"] == pytest.approx(270, abs=0.01)


def test_a_researcher_is_warned_of_a_holder_that_rounds(lab: Lab) -> None:
    researcher, new, old = (public(lab, it) for it in (BINARY, BINARY, RELEASE))
    write(lab.folder, {"rows.csv": "day\n20240305\n"})
    terms = 'holders = 1\nepsilon = "none"\nstatistics = [{ mean = "day" }]\n'
    terms += "columns.day = { min = 20240301, max = 20240331 }"
    for name, peer in {"new": new, "old": old}.items():
        peer.cli("data", "add", "rows", lab.folder / "rows.csv", "--epsilon", "none")
        invite(researcher, [peer], name, terms)
        assert ("misread" in researcher.cli("study", "run", name).stdout) == (peer is old)


@both_ways
def test_a_closed_mesh_has_members_of_both_releases(lab: Lab, client: str, server: str) -> None:
    def invited(officer: Member, owner: str, binary: str) -> Member:
        member = Member(lab, lab.server(), binary)
        member.cli("join", officer.cli("invite", owner).stdout.strip(), "--yes")
        return member

    founder = Member(lab, lab.server(), server)
    founder.cli("mesh", "create", "lab", "--closed")
    ana = invited(founder, "ana", client)
    for requester, worker in [(ana, founder), (founder, ana)]:
        assert Job(requester, primes(8)).wait() == 8
        wallets_agree(requester, worker)

    # Each release must accept the statements that an officer of the other one has signed.
    founder.cli("mesh", "appoint", "ana")
    until(lambda: ana.json("mesh", "members")["role"] == "deputy")
    ben = invited(ana, "ben", server)
    until(lambda: founder.neighbours() == {ana.id, ben.id})
    ana.cli("mesh", "remove", "ben")
    until(lambda: founder.neighbours() == {ana.id})
    until(lambda: "was removed" in ben.cli("status", code=None).stdout)


def test_a_closed_mesh_is_upgraded_one_device_at_a_time(lab: Lab) -> None:
    def members(device: Member) -> dict[str, bool]:
        return {it["name"]: it["is_deputy"] for it in device.json("mesh", "members")["members"]}

    founder = Member(lab, lab.server(), RELEASE)
    founder.cli("mesh", "create", "lab", "--closed")
    ana, ben, cleo = (Member(lab, lab.home(), RELEASE) for _ in range(3))
    codes = founder.cli("invite", "ana", "ben", "cleo").stdout.split()
    for member, code in zip((ana, ben, cleo), codes, strict=True):
        member.cli("join", code, "--yes")
    founder.cli("mesh", "appoint", "ana")
    founder.cli("mesh", "remove", "cleo")
    expected = members(founder)
    for device in (ana, founder, cleo, ben):
        device.cli("stop")
        device.binary = BINARY
        device.cli("daemon", "--detach")
        assert device.cli("config", "get", "provide.members").stdout.strip() == "false"
        until(lambda: founder.neighbours() == {ana.id, ben.id})
        until(lambda: all(members(it) == expected for it in (founder, ana, ben)))
        until(lambda: cleo.json("mesh", "members")["exclusion"] == "removed")
        assert Job(ben, primes(8)).wait() == 8


def test_an_idle_phone_of_a_closed_mesh_sends_no_more_than_before(lab: Lab) -> None:
    def phone_of(binary: str) -> Member:
        hosts = lab.server(), lab.home(), lab.home(), lab.home(STRICT)
        founder, *others = (Member(lab, it, binary) for it in hosts)
        founder.cli("mesh", "create", "lab", "--closed")
        others[-1].cli("init", "--profile", "phone")
        others[-1].set("rules.network_wifi_only", False)
        for member in others:
            member.cli("join", founder.cli("invite").stdout.strip(), "--yes")
        return others[-1]

    routers = [phone_of(it).host.router for it in (RELEASE, BINARY)]
    time.sleep(120)
    before = [it.traffic().up for it in routers]
    time.sleep(360)
    old, new = (it.traffic().up - sent for it, sent in zip(routers, before, strict=True))
    print(f"bytes sent in six minutes: {old} by the release, {new} now")
    assert new < 1.2 * old + 1000
