"""Meshes of this release and the last one. `just mixed` runs them, and names its binary."""

import os
import random
import time

import numpy as np
import pytest
from accounts import Account
from exits import Scene, enable
from jobs import DUAL_STACK, Job, at_home, bulky, primes, start_relay
from lab import BINARY, MIB, STRICT, Lab, get, until, write
from openai import OpenAI
from sites import Site
from stand_in import StandIn, counted, vector_of
from studies import invite
from test_members import Member
from uses import Files, SharedModel, answer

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
    for requester, worker in [(old, new), (new, old)]:
        job = Job(requester, [lab.folder / "task.py"])
        assert job.wait() == 1
        assert requester.cli("job", "get", job.id).stdout == "0.99\n"
        wallets_agree(requester, worker)
        receipt = lab.folder / f"{job.id}.receipt"
        requester.cli("receipts", "export", job.id, "--task", 0, "-o", receipt)
        for peer in (old, new):
            peer.cli("receipts", "replay", receipt)


@both_ways
def test_a_trusted_worker_serves_unchecked(lab: Lab, client: str, server: str) -> None:
    start_relay(lab)
    requester, worker = [public(lab, it) for it in (client, server)]
    until(lambda: requester.connection(worker))
    requester.cli("trust", worker.id)
    job = Job(requester, ["--trusted-only", *primes(8)])
    assert job.wait() == 8
    [unchecked] = requester.json("job", "describe", job.id)["unchecked"]
    assert (unchecked["peer"], unchecked["results"]) == (worker.id, 8)
    wallets_agree(requester, worker)


def native_user(requester: Account, *flags: str) -> int:
    """The user on whose device a native task runs. The task has needs, and saves a checkpoint."""
    run = "run", "--native", "--mesh", "--needs=command=id", "--checkpoint", *flags
    return int(requester.cli(*run, "--", "sh", "-c", "id -u | tee checkpoint/user").stdout)


@both_ways
def test_a_member_of_a_fleet_runs_native_jobs(lab: Lab, client: str, server: str) -> None:
    bootstrap = start_relay(lab).address_with("/tcp/")
    laptop, pc = [Account(lab, lab.server(), it) for it in (client, server)]
    for member in (laptop, pc):
        member.init("test").start("--bootstrap", bootstrap)
    pc.cli("fleet", "join", laptop.json("fleet", "invite")["code"])
    pc.cli("native", "allow", laptop.id, "--yes")
    assert native_user(laptop) == pc.user


@pytest.mark.parametrize("first", ["borrower", "lender"])
def test_trust_and_a_loan_hold_while_each_side_is_upgraded(lab: Lab, first: str) -> None:
    ana, ben = [Account(lab, lab.server(), RELEASE) for _ in range(2)]
    ana.cli("mesh", "create", "lab", "--closed", "--owner", "ana")
    ben.cli("join", ana.cli("invite", "ben").stdout.strip(), "--yes")
    ben.cli("lend", "ana", "--label", "big", "--yes")
    ana.cli("trust", "ben")
    for device in (ana, ben) if first == "borrower" else (ben, ana):
        device.cli("stop")
        lab.mount("--bind", BINARY, device.binary)
        device.launch()
        until(lambda: ana.json("native", "list")["lent_slots"])
        assert native_user(ana, "--needs=label=big") == ben.user


@both_ways
def test_a_loan_between_releases_returns_files_and_stops(
    lab: Lab, client: str, server: str
) -> None:
    ana, ben = [Account(lab, lab.server(), it) for it in (client, server)]
    ana.cli("mesh", "create", "lab", "--closed", "--owner", "ana")
    ben.cli("join", ana.cli("invite", "ben").stdout.strip(), "--yes")
    ben.cli("lend", "ana", "--yes")
    ana.cli("trust", "ben")
    until(lambda: ana.json("native", "list")["lent_slots"])
    ana.types(
        "pocketmesh run --native --range 0..40 -o got -- "
        "sh -c 'echo {index}; echo x >out/f; chmod +x out/f; mkdir out/empty'\n"
        'test "$(cat got/stdout)" = "$(seq 0 39)" && test -s got/tasks/39/f'
    )
    job = ana.cli("run", "--native", "--id-only", "--", "sleep", "999").stdout.strip()
    until(lambda: "999" in ben.cli("native", "log").stdout)
    ana.cli("job", "stop", job)
    assert ana.json("job", "describe", job)["summary"]["state"] == "stopped"
    if client == BINARY:
        sending = ana.cli("run", "--native", "--id-only", "--send", "got", "--", "true")
        assert "too old for this job" in sending.stderr
    assert native_user(ana) == ben.user


@both_ways
def test_a_shared_model_answers_and_is_paid(lab: Lab, client: str, server: str) -> None:
    start_relay(lab)
    asker, holder = [public(lab, it) for it in (client, server)]
    assert SharedModel(asker, holder).attempt()
    wallets_agree(asker, holder)


@both_ways
@pytest.mark.parametrize("engine", ["ollama", "llama"])
def test_a_shared_server_chats_and_embeds(lab: Lab, client: str, server: str, engine: str) -> None:
    start_relay(lab)
    asker, holder = [public(lab, it) for it in (client, server)]
    chat, vectors = f"{engine}-chat", f"{engine}-vectors"
    for model, flags in [(chat, []), (vectors, ["--embeddings"])]:
        url = lab.serve(holder.host, lambda it=model: StandIn(it)).url
        holder.cli("model", "share", model, "--from", url, "--mesh", *flags)
        until(lambda it=model: answer(asker, "model", "use", it))
    texts = ["a river", "a hill"]
    expected = [vector_of(it) for it in texts]

    assert asker.json("chat", "--model", chat, "Count.")["text"] == counted(3)
    file = write(lab.folder, {"texts": "\n".join(texts)}) / "texts"
    asker.cli("embed", "--model", vectors, "-i", file, "-o", lab.folder / "vectors.npy")
    assert np.load(lab.folder / "vectors.npy").tolist() == expected

    request = {"model": chat, "messages": [{"role": "user", "content": "Count."}]}
    with asker.host.inside(), OpenAI(**asker.json("api"), max_retries=0) as api:
        assert api.chat.completions.create(**request).choices[0].message.content == counted(3)
        chunks = api.chat.completions.create(**request, stream=True)
        assert "".join(it.delta.content or "" for c in chunks for it in c.choices) == counted(3)
        assert api.responses.create(model=chat, input="Count.").output_text == counted(3)
        rows = api.embeddings.create(model=vectors, input=texts).data
        assert [it.embedding for it in rows] == expected


def test_a_job_with_open_cross_checks_ends_after_the_upgrade_of_its_requester(lab):
    start_relay(lab)
    requester = lab.install(lab.server(DUAL_STACK), binary=RELEASE)
    # A job that the requester could soon finish alone gets no cross-checks.
    requester.set("jobs.cores", 1)
    requester.start()
    workers = [public(lab, RELEASE) for _ in range(6)]
    until(lambda: requester.status()["peers"] > len(workers))
    args = primes(150, span=1_500_000)
    job = Job(requester, args)
    until(lambda: job.summary()["regime"] == "middle" and job.summary()["held"] > 10)
    requester.kill()
    requester.binary = BINARY
    requester.start()
    job.wait()
    assert job.summary()["regime"] == "middle"
    expected = workers[0].cli("run", "--fleet-only", *args).stdout
    assert requester.cli("job", "get", job.id).stdout == expected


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
    owner.cli("storage", "backup", write(lab.folder / "files", files))
    owner.cli("storage", "check", "--all")
    owner.cli("storage", "get", "files", lab.folder / "back")
    owner.stop()
    heir = at_home(lab, binary=server)
    heir.cli("storage", "restore", input=words)
    heir.cli("storage", "get", "files", lab.folder / "restored")
    heir.cli("storage", "get", "files", lab.folder / "snapshot", "--snapshot=latest")
    for folder in ("back", "restored", "snapshot"):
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


def test_files_versions_snapshots_the_spool_and_a_schedule_outlive_an_upgrade(lab):
    owner, keepers, words = owner_and_keepers(lab, RELEASE, RELEASE)
    folder = write(lab.folder / "files", {"kept": TEXT, "edited": "first"})
    owner.cli("storage", "put", folder)
    time.sleep(1)
    then = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    time.sleep(1)
    write(folder, {"edited": "second"})
    owner.cli("storage", "schedule", folder, "--every=1m", "--keep=last=100")
    until(lambda: owner.json("storage", "schedule")[0]["stored"])
    snapshot = owner.json("storage", "snapshots")[0]["id"]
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
    assert fetched(heir, "files/edited", "--snapshot", snapshot) == "second"
    assert fetched(heir, "files/kept") == TEXT
    assert fetched(heir, "more/unsent") == TEXT.upper()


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
    newton = 'rounds = 2\nmodel = { target = "ill", method = "newton" }'
    invite(researcher, holders, "newton", terms + newton)
    assert researcher.json("study", "run", "newton")["rounds"][0]["holders"] == 3
    invite(researcher, holders, "sum", terms + 'statistics = [{ sum = "age" }]')
    [total] = researcher.json("study", "run", "sum")["table"]
    assert total["value"] == pytest.approx(270, abs=0.01)


@both_ways
def test_a_holder_reads_large_values_exactly(lab: Lab, client: str, server: str) -> None:
    researcher, holder = (public(lab, it) for it in (client, server))
    write(lab.folder, {"rows.csv": "day\n20240305\n"})
    holder.cli("data", "add", "rows", lab.folder / "rows.csv", "--epsilon", "none")
    terms = 'holders = 1\nepsilon = "none"\nstatistics = [{ mean = "day" }]\n'
    terms += "columns.day = { min = 20240301, max = 20240331 }"
    invite(researcher, [holder], "days", terms)
    report = researcher.json("study", "run", "days")
    assert report["table"][0]["value"] == pytest.approx(20240305, abs=0.01)
    assert "misread" not in str(report["warnings"])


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
        serves_members = device.cli("config", "get", "provide.members").stdout
        device.cli("stop")
        device.binary = BINARY
        device.cli("daemon", "--detach")
        assert device.cli("config", "get", "provide.members").stdout == serves_members
        until(lambda: founder.neighbours() == {ana.id, ben.id})
        until(lambda: all(members(it) == expected for it in (founder, ana, ben)))
        until(lambda: cleo.json("mesh", "members")["exclusion"] == "removed")
        assert Job(ben, primes(8)).wait() == 8


def test_grants_and_denials_hold_while_a_closed_mesh_is_upgraded(lab: Lab) -> None:
    def grants(device: Account) -> tuple[set[tuple[str, str | None]], str]:
        given = {(it["revoke"], it["peer"]) for it in device.json("grants")}
        return given, device.cli("config", "get", "deny.requesters").stdout

    def joined(owner: str) -> Account:
        device = Account(lab, lab.server(), RELEASE)
        device.cli("join", ana.cli("invite", owner).stdout.strip(), "--yes")
        return device

    ana = Account(lab, lab.server(), RELEASE)
    ana.cli("mesh", "create", "lab", "--closed", "--owner", "ana")
    ben, laptop, cleo, dan, dans_phone = map(joined, ["ben", "ben", "cleo", "dan", "dan"])
    laptop.cli("fleet", "join", ben.json("fleet", "invite")["code"], "--name", "laptop")
    for giver in (ana, ben):
        until(lambda it=giver: len(it.json("mesh", "members")["members"]) == 6)
        giver.cli("keep", "space", "1GiB")
        enable(giver)
        for line in ("allow add", "trust", "lend --yes", "keep allow --forever", "exit allow"):
            giver.cli(*line.split(), cleo.id)
        giver.cli("support", cleo.id, "--share", 70)
        giver.cli("deny", "add", dan.id)
    ben.cli("native", "allow", "laptop", "--yes")
    everybody = [ana, cleo, ben, laptop, dan, dans_phone]
    before = [grants(it) for it in everybody]
    for device in everybody:
        device.cli("stop")
        lab.mount("--bind", BINARY, device.binary)
        device.launch()
        until(lambda it=device: it.json("status")["peers"])
        assert [grants(it) for it in everybody] == before
    assert native_user(laptop, "--fleet-only") == ben.user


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
