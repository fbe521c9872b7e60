"""The guide "Start a mesh", block by block, among homes, a phone and a room."""

import os
import re
import time
from functools import cached_property
from pathlib import Path

from lab import CABLE, DSL, MOBILE, REPOSITORY, sized, until, write
from lab.peers import BINARY, Peer
from sites import Site

GUIDE = (REPOSITORY / "specs/guides/start.md").read_text()


class Member(Peer):
    """A device on which only the guide's commands have run. Its daemon is in the background."""

    def __init__(self, lab, host, binary=BINARY):
        super().__init__(lab, host, binary)
        lab.peers.append(self)
        lab.callback(self.cli, "stop", code=None)

    @cached_property
    def id(self) -> str:
        return self.json("id")["peer"]

    def types(self, block):
        path = f"{Path(self.binary).parent}:{os.environ['PATH']}"
        env = os.environ | {"PATH": path, "POCKETMESH_HOME": str(self.home)}
        ran = self.host.run("sh", "-ec", block, env=env, cwd=self.lab.folder)
        return ran.stdout.splitlines()

    def neighbours(self):
        return {it["peer"] for it in self.json("peers", "list")}

    def keepers(self):
        return {it["peer"] for it in self.json("storage", "status")["own"]["keepers"]}


def test_a_village_follows_the_guide_and_a_deputy_goes_on_without_the_founder(lab):
    found, join, job, give, back_up, support, look, change = re.findall(
        r"```sh\n(.*?)```", GUIDE, re.DOTALL
    )

    def joined(host, invitation, flags=""):
        member = Member(lab, host)
        member.types(join.replace("INVITATION", f"{invitation} --yes {flags}"))
        return member

    founder = Member(lab, lab.server())
    _, *invitations = founder.types(found)
    hosts = [lab.server(), lab.home(DSL), lab.home(CABLE)]
    ana, ben, cleo = (joined(*it) for it in zip(hosts, invitations, strict=True))
    router, devices = lab.router(CABLE), sized(2, 12)
    [for_room] = founder.types(f"pocketmesh invite room --devices {devices}")
    room = [joined(router.plug(), for_room) for _ in range(devices)]
    phone = joined(lab.home(MOBILE), founder.types("pocketmesh invite eve")[0])

    expected = founder.types(job.replace("--mesh", "--fleet-only"))
    assert ben.types(job) == phone.types(job) == expected

    for member in (founder, ana, cleo):
        member.types(give)
    write(lab.folder / "letters", {"first": "hello"})
    ben.types(back_up)
    until(lambda: ben.keepers() == {founder.id, ana.id, cleo.id})
    # A punched hole passes the door too.
    until(lambda: cleo.id in ben.direct_peers())
    site = Site(ben, [ana], {"index.html": "hello"})
    assert phone.host.run("curl", "-fsS", site.through(phone)).stdout == "hello"
    room[0].types(give)

    ben.types(support)
    listed = "\n".join(founder.types(look))
    assert all(f"{owner}/" in listed for owner in ("ana", "ben", "cleo", "room", "eve"))
    until(lambda: ana.json("mesh", "members")["role"] == "deputy")
    until(lambda: all(ana.id in it.neighbours() for it in (ben, cleo, phone, *room)))
    founder.cli("stop")

    began = time.monotonic()
    for_dan, *_ = ana.types(change)
    others = [ana, ben, phone, *room]
    until(lambda: not cleo.neighbours() and not any(cleo.id in it.neighbours() for it in others))
    print(f"nobody talks to the removed member after {time.monotonic() - began:.1f} s")
    dan = joined(lab.home(DSL), for_dan)
    assert dan.types(job) == expected
    until(lambda: room[0].id in ben.keepers() and cleo.id not in ben.keepers())
    print(f"its shards are at another keeper after {time.monotonic() - began:.0f} s")
    until(lambda: "was removed" in cleo.cli("status", code=None).stdout)
