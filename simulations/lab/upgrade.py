"""A closed mesh with backups is upgraded, one device at a time: `just long upgrade`.

It shows that the base of the protocol still has its bytes. specs/protocol/network.md §9.
"""

import os
import re

from jobs import primes
from lab import BINARY, MIB, until, write
from test_members import Member
from uses import Files, Snapshots, answer

OLD = os.environ["POCKETMESH_OLD"]
# What a daemon logs when it holds something against a peer, or gives up a backup.
BLAME = re.compile(
    "cannot be decoded|out of bounds|invalid gossip|useless messages|not on this network"
    "|deleting a kept locker|has lost data"
)


def upgrade(device):
    device.cli("stop")
    device.binary = BINARY
    device.cli("upgrade", "check")
    device.cli("daemon", "--detach")


def members(device):
    return {it["peer"] for it in device.json("mesh", "members")["members"]}


class Mesh:
    """An owner at home, and three keepers that ask for rent. The first is the founder."""

    def __init__(self, lab):
        self.lab = lab
        self.founder = Member(lab, lab.server(), OLD)
        self.founder.cli("mesh", "create", "lab", "--closed")
        self.ana = self.admit("ana", lab.server(), OLD)
        self.ben = self.admit("ben", lab.home(), OLD)
        self.keepers = [self.founder, self.ana, self.ben]
        self.owner = self.admit("cleo", lab.home(), OLD)
        self.devices = [*self.keepers, self.owner]
        until(lambda: self.owner.neighbours() == {it.id for it in self.keepers})
        for keeper in self.keepers:
            keeper.set("keep.price", 50)
        self.words = Files(self.owner, self.keepers).words
        self.snapshots = Snapshots(self.owner)
        self.photo = os.urandom(3 * MIB)
        write(self.snapshots.folder, {"photo": self.photo})
        self.owner.cli("trust", self.ana.id)

    def admit(self, name, host, binary):
        device = Member(self.lab, host, binary)
        device.cli("join", self.founder.cli("invite", name).stdout.strip(), "--yes")
        return device

    def check(self, guest_name):
        until(lambda: self.owner.neighbours() == {it.id for it in self.keepers})
        until(self.snapshots.attempt)
        self.check_rent()
        # The guest has the release that the owner lacks.
        binary = BINARY if self.owner.binary == OLD else OLD
        guest = self.admit(guest_name, self.lab.server(), binary)
        self.check_restore(guest)
        self.check_removal(guest, guest_name)
        self.check_warnings()
        self.check_jobs()
        self.check_that_nothing_is_lost()

    def check_rent(self):
        before = {it: self.owner.paid(it) for it in self.keepers}

        def is_paid():
            # A keeper is paid when it has passed a challenge.
            answer(self.owner, "storage", "check")
            return all(self.owner.paid(it) > paid for it, paid in before.items())

        until(is_paid)

    def check_restore(self, guest):
        until(lambda: guest.neighbours() >= {self.founder.id, self.ana.id})
        guest.cli("storage", "restore", "--read-only", input=self.words)
        self.snapshots.check(guest)
        get = "storage", "get", "letters/photo", "-", "--snapshot=latest"
        assert guest.cli(*get, text=False, input=b"").stdout == self.photo

    def check_removal(self, guest, name):
        until(lambda: all(guest.id in members(it) for it in self.devices))
        self.founder.cli("mesh", "remove", name)
        staying = {it.id for it in self.devices}
        until(lambda: all(members(it) == staying for it in self.devices))
        until(lambda: not any(guest.id in it.neighbours() for it in self.devices))
        guest.cli("stop")

    def check_warnings(self):
        """An upgraded device warns exactly while it has a neighbour that is not upgraded."""
        old = {it.id for it in self.devices if it.binary == OLD}

        def is_right(device):
            problems = [it["finding"] for it in device.status()["problems"]]
            lists = problems, device.json("mesh", "members")["warnings"]
            warns = {any(it["code"] == "other_release" for it in found) for found in lists}
            return warns == {bool(old & device.neighbours())}

        until(lambda: all(is_right(it) for it in self.devices if it.id not in old))

    def check_jobs(self):
        """A job does not wait for a trusted device of another release. A probe bans nobody."""
        self.owner.cli("run", "--yes", *primes(2, span=1_000))
        is_alike = self.owner.binary == self.ana.binary
        ping = self.owner.cli("peers", "ping", self.ana.id, code=None)
        assert (ping.returncode == 0) == is_alike, ping.stderr

    def check_that_nothing_is_lost(self):
        """Only a keeper that is not whole is ever repaired or replaced."""
        checked = until(lambda: answer(self.owner, "storage", "check", "--all"))
        assert checked["failed"] == []
        states = {it["peer"]: it["state"] for it in checked["own"]["keepers"]}
        assert states == {it.id: "whole" for it in self.keepers}
        for keeper in self.keepers:
            [rental] = keeper.json("keep", "list")["rentals"]
            assert rental["client"] == self.owner.id and not rental["is_released"]
        for device in self.devices:
            log = (device.home / "daemon.log").read_text()
            assert not BLAME.search(log), log


def test_a_closed_mesh_keeps_its_backups_while_it_is_upgraded_one_device_at_a_time(lab):
    mesh = Mesh(lab)
    until(mesh.snapshots.attempt)
    # So the owner and the founder each meet the other release, both as the older and as the newer.
    for number, device in enumerate([mesh.ana, mesh.owner, mesh.founder, mesh.ben]):
        upgrade(device)
        mesh.check(guest_name=f"guest{number}")
    for device in mesh.devices:
        device.cli("ledger", "audit")
