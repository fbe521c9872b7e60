"""README's testnet, block by block: two hosts, a home on DSL and a phone on mobile data.

Then its host as the custodian of a laptop.
"""

import json
import os
import re
import signal
from pathlib import Path

import pytest
from lab import BINARY, CABLE, DSL, MOBILE, REPOSITORY, Lab, until
from lab.peers import Peer
from test_members import Member

README = (REPOSITORY / "README.md").read_text()
SECTION = README.split("## Join a testnet")[1].split("\n## ")[0]
OPEN, JOIN, TRY = (it.split("#")[0].strip() for it in re.findall(r"```sh\n(.*?)```", SECTION, re.S))


class Testnet:
    """The processes of `testnet --open` on a host, by default a public server."""

    __test__ = False

    def __init__(self, lab, *flags, host=None, name=None):
        self.lab, self.flags = lab, flags
        self.host = host or lab.server(CABLE)
        self.line = OPEN.replace("--open", f"--open {name}") if name else OPEN
        self.start()

    def start(self):
        home = self.lab.folder / f"host-{self.host.ip}"
        words = [BINARY, "--json", "--data-dir", home, *self.line.split()[1:], *self.flags]
        self.process = self.lab.spawn(self.host, *words)
        self.ready = json.loads(self.process.stdout.readline())

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def ids(self, **wanted):
        return {it["peer"] for it in self.ready["peers"] if wanted.items() <= it.items()}


def story_of_a_trial(newcomer):
    """Returns the workers that were caught, once others have checked each other."""
    text = "\n".join(newcomer.types(TRY))
    assert "WHO CHECKED WHOM" in text and "counted as independent" in text, text
    job = newcomer.json("job", "list")[0]
    assert (job["state"], job["done"]) == ("complete", job["tasks"])
    workers = [it for it in newcomer.json("job", "story", job["id"])["peers"] if it["work"]]
    assert any(check["agreed"] and check["by"] for it in workers for check in it["checks"]), text
    assert all(it["found"] and it["asked"] for it in workers), text
    assert "DIFFERED FROM" in text, text
    return {it["peer"] for it in workers if it["work"]["state"] == "caught"}


def test_newcomers_join_by_the_printed_line_and_go_on_without_the_first_host(lab):
    first = Testnet(lab)
    second = Testnet(lab, "--bootstrap", first.ready["bootstrap"][0])
    line = first.ready["join"]
    assert re.sub(r"ip4/[\d.]+", "", line) == re.sub(r"ip4/[\d.]+", "", JOIN)
    home, phone = Member(lab, lab.home(DSL)), Member(lab, lab.home(MOBILE))
    # This machine cannot say that it is charging, or on Wi-Fi.
    phone.cli("init", "--profile", "phone")
    phone.set("rules.network_wifi_only", False)
    for newcomer in (home, phone):
        newcomer.types(line)
    cheats = first.ids(saboteur=True) | second.ids(saboteur=True)
    for newcomer in (home, phone):
        assert set() < story_of_a_trial(newcomer) <= cheats

    until(lambda: "12 devices, which offer" in home.cli("status").stdout)

    peers = first.ids()
    first.stop()
    for newcomer in (home, phone):
        assert story_of_a_trial(newcomer) <= second.ids(saboteur=True)

    first.start()
    assert (first.ready["join"], first.ids()) == (line, peers)
    Member(lab, lab.home(CABLE)).types(line)


def test_the_line_of_a_laptop_with_docker_works_next_door_and_over_ipv6(lab):
    both = CABLE._replace(has_ipv6=True)
    router = lab.router(both)
    laptop = router.plug()
    laptop.sh("ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
    router.sh("nft insert rule inet filter through meta nfproto ipv6 accept")
    testnet = Testnet(lab, "--peers", "2", host=laptop)
    assert {it.split("/")[2] for it in testnet.ready["bootstrap"]} == {laptop.ip, laptop.ipv6}
    next_door = router.plug()
    next_door.sh("echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6")
    for host in (next_door, lab.home(both)):
        newcomer = Member(lab, host)
        newcomer.types(testnet.ready["join"])
        assert newcomer.neighbours() & testnet.ids()


def test_a_testnet_leaves_the_downloads_of_its_owner_alone(lab):
    own = lab.folder / "owner" / "downloads" / "thesis.pdf"
    own.parent.mkdir(parents=True)
    own.write_text("the only copy")
    Testnet(lab, "--peers", "2", "--dir", own.parent.parent)
    assert list(own.parent.iterdir()) == [own]
    assert own.read_text() == "the only copy"


STEPS = """
mesh = true

[[step]]
program = "builtin:primes"
range = "0..8"
args = ["{index}", 0, 100, "--text"]
output = "counts"

[[step]]
program = "builtin:filecopy"
input = ["counts/stdout", "end.txt"]
args = ["{input}"]
"""


def peers_of(testnet: Testnet) -> list[Peer]:
    peers = []
    for row in testnet.ready["peers"]:
        peer = Peer(testnet.lab, testnet.host, BINARY)
        peer.home, peer.id = Path(row["data_dir"]), row["peer"]
        peers.append(peer)
    return peers


def test_behind_the_nat_of_a_cloud_all_peers_are_reachable_by_name(lab):
    router = lab.router(CABLE)
    server = router.plug()
    router.forward_ports(server)
    (lab.folder / "hosts").write_text(f"127.0.0.1 localhost\n{router.ip} testnet.example.org\n")
    lab.mount("--bind", lab.folder / "hosts", "/etc/hosts")
    testnet = Testnet(lab, "--peers", "3", host=server, name="testnet.example.org")
    assert {it.reach()["nat"] for it in peers_of(testnet)} == {"open"}
    newcomer = Member(lab, lab.home(DSL))
    newcomer.types(testnet.ready["join"])
    until(lambda: newcomer.direct_peers() == testnet.ids())


@pytest.mark.parametrize("is_killed", [False, True])
def test_the_host_runs_two_steps_while_a_laptop_is_off(lab: Lab, is_killed: bool) -> None:
    testnet = Testnet(lab, "--peers", "3")
    host, *workers = peers_of(testnet)
    host.cli("custody", "--anybody", "--yes")
    laptop = Member(lab, lab.home(DSL))
    laptop.types(f"{testnet.ready['join']} --private")
    budget = int(until(lambda: laptop.json("custody")["offers"].get(host.id))["budget"])
    (lab.folder / "end.txt").write_text("end\n")
    (lab.folder / "job.toml").write_text(STEPS)

    # The first step cannot end before the laptop is off, and the host is killed.
    for worker in workers:
        worker.cli("provide", "never")
    flags = ["--custodian", host.id, "--detach", "--yes"]
    steps = laptop.json("job", "submit", lab.folder / "job.toml", *flags)["id"]
    laptop.cli("stop")
    until(lambda: host.json("job", "list"))
    if is_killed:
        os.kill(testnet.ready["peers"][0]["pid"], signal.SIGKILL)
        testnet.stop()
        testnet.start()
    for worker in workers:
        worker.cli("provide", "always")
    until(lambda: [it["state"] for it in host.json("job", "list")] == ["complete"] * 2)

    laptop.cli("daemon", "--detach")
    until(laptop.neighbours)
    out = lab.folder / "out"
    laptop.cli("job", "watch", steps, "-o", out)
    copies = [(out / "tasks" / task / "input").read_text() for task in "01"]
    assert copies == ["25\n21\n16\n16\n17\n14\n16\n14\n", "END\n"]
    assert json.loads((out / "report.json").read_text())["custodian"] == host.id

    def wallets_agree() -> bool:
        jobs = [host.json("job", "describe", it["id"]) for it in host.json("job", "list")]
        cost = sum(int(job["spending"]["owed"]) for job in jobs)
        charged = budget - int(laptop.json("custody")["offers"][host.id]["budget"])
        return 0 < cost == charged == sum(host.paid(worker) for worker in workers)

    until(wallets_agree)
    assert all(laptop.account(peer, "done_for_us") == 0 for peer in workers)
    for peer in (laptop, host, *workers):
        peer.cli("ledger", "audit")
