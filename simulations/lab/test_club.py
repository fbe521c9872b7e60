"""Friends without any public peer follow the guide "Start a mesh". specs/protocol/nat.md §6."""

import random
import re
import time

from lab import CABLE, DSL, IS_LONG, MOBILE, STRICT, sized, until, write
from test_members import GUIDE, Member

FOUND, JOIN, JOB, GIVE, BACK_UP, *_ = re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)
MAPPERS = ("natpmp", "upnp")
DUAL = CABLE._replace(has_ipv6=True)


class Friend(Member):
    def __init__(self, lab, host, table=None, *flags):
        """`table` stands in for BitTorrent's public one."""
        super().__init__(lab, host)
        if table:
            self.cli("init", *flags)
            self.set("lookup_nodes", table)

    def invite(self, *args):
        return self.cli("invite", *args).stdout.strip()

    def restart(self):
        """Afterwards the daemon is a child of the test, which can cut its power."""
        self.cli("stop")
        self.launch()

    def warnings(self):
        return [it["code"] for it in self.json("mesh", "members")["warnings"]]

    def is_content(self):
        """With IPv6 alone, it is rightly warned: it reaches neither the lookup nor all members."""
        return not self.host.router.link.has_ipv4 or not self.warnings()


def odd_homes(lab):
    """Behind a carrier's NAT, with IPv6 alone, and in two subnets of one site."""
    shared = lab.router(upstream=lab.router(STRICT, lan="100.64.0"))
    alone = lab.router(DUAL._replace(has_ipv4=False))
    alone.map_ports("natpmp")
    site = lab.router(CABLE)
    return [shared.plug(), alone.plug(), site.plug_subnet("10.20.1"), site.plug_subnet("10.20.2")]


class Club:
    """The routers of the first two homes map ports, and the members use the lookup."""

    def __init__(self, lab):
        self.lab = lab
        self.table = lab.hash_table()
        self.homes = [Friend(lab, lab.home(it), self.table) for it in (DUAL, CABLE, DSL, CABLE)]
        mobiles = [lab.home(MOBILE) for _ in range(sized(1, 2))]
        self.phones = [Friend(lab, it, self.table, "--profile", "phone") for it in mobiles]
        self.others = [Friend(lab, it, self.table) for it in (odd_homes(lab) if IS_LONG else [])]
        self.founder, self.ana, self.ben, *_ = self.homes
        self.waits = []
        self.start_routers()
        self.founder.cli("daemon", "--detach", "--private")
        self.founder.cli("stop")
        _, *codes = self.founder.types(FOUND.replace("--closed", "--closed --lookup"))
        for nth, friend in enumerate(self.all()[1:]):
            code = codes[nth] if nth < len(codes) else self.founder.invite(f"friend{nth}")
            if friend in self.phones:
                # This machine cannot say that it is charging, or on Wi-Fi.
                friend.set("rules.network_wifi_only", False)
            friend.types(JOIN.replace("INVITATION", f"{code} --yes --name pc"))
        self.founder.set("provide.private", False)
        self.expected = self.founder.types(JOB.replace("--mesh", "--fleet-only"))

    def all(self):
        return self.homes + self.phones + self.others

    def start_routers(self):
        for home, protocol in zip(self.homes, MAPPERS, strict=False):
            home.host.router.map_ports(protocol)

    def works(self, friend, event):
        began = time.monotonic()
        assert friend.types(JOB) == self.expected
        self.waits.append((round(time.monotonic() - began), event))
        print(self.waits[-1])

    def settle(self):
        """A real day is long enough for each address to reach everybody."""
        homes = {it.id for it in self.homes}
        until(lambda: all(homes <= it.direct_peers() | {it.id} for it in self.homes))
        until(lambda: all(it.neighbours() and it.is_content() for it in self.all()))

    def lose_power(self):
        for friend in self.all():
            friend.kill()
        self.start_routers()
        self.ben.host.router.renumber()
        for friend in self.all():
            friend.launch()

    def renumber_all(self):
        """A device with IPv6 alone can look nobody up, so its own address has to stay."""
        for friend in self.all():
            friend.stop()
        for router in {it.host.router for it in self.all()}:
            if router.link.has_ipv4:
                router.renumber()
        for friend in self.all():
            friend.launch()

    def replace_laptop(self, words):
        lost = self.ben
        lost.kill()
        self.ben = self.homes[2] = Friend(self.lab, lost.host.router.plug(), self.table)
        self.ben.cli("join", self.founder.invite("ben"), "--yes", "--name", "new")
        self.founder.cli("mesh", "remove", "ben/pc")
        self.ben.restart()
        self.ben.cli("storage", "restore", input=words)
        self.ben.cli("storage", "put", write(self.lab.folder / "more", {"second": "hi"}))
        assert self.ben.cli("storage", "get", "letters/first", "-").stdout == "hello"
        until(lambda: self.ben.id in self.ana.cli("config", "get", "support.projects").stdout)


def test_a_month_among_homes_of_which_two_map_ports(lab):
    club = Club(lab)
    for friend in club.all():
        friend.restart()
    club.settle()
    for keeper in (club.founder, club.ana, club.homes[3]):
        keeper.types(GIVE.splitlines()[0])
    write(lab.folder / "letters", {"first": "hello"})
    club.ben.types(BACK_UP)
    words = club.ben.cli("storage", "words").stdout
    club.ana.cli("support", "ben", "--share", "50")

    days = sized(2, 30)
    chance = random.Random(1)
    for day in range(days):
        if day % 10 == 4:
            club.renumber_all()
            club.works(club.ben, "new addresses for all")
        elif day % 10 == 6:
            with club.founder.host.vpn(lab.router()):
                club.works(club.founder, "a VPN")
        elif day % 10 == 8:
            club.ana.host.router.plug(club.ana.host)
            club.works(club.ana, "a change from Wi-Fi to cable")
        elif day == days // 3:
            club.lose_power()
            club.works(club.ben, "a power cut")
        elif day == 2 * days // 3:
            club.replace_laptop(words)
            club.works(club.ben, "a new laptop")
        elif day % 2:
            nth = day // 2 % len(club.homes + club.phones)
            club.all()[nth].host.router.renumber()
            club.works(club.all()[nth], f"a new address of router {nth}")
        club.settle()
        club.founder.stop()
        club.works(chance.choice(club.all()[1:]), "the founder's night")
        if day % 10 == 0:
            club.founder.host.router.renumber()
        club.founder.launch()
        club.works(club.founder, "the founder's morning")
        club.settle()
    print(f"the longest time until a job ran, in seconds: {max(club.waits)}")


def test_three_homes_that_map_nothing_type_their_addresses_once(lab):
    founder, ana, ben = homes = [Friend(lab, lab.home(it)) for it in (CABLE, CABLE, DSL)]
    founder.types(FOUND.splitlines()[0])
    assert "--address IP" in founder.cli("invite").stderr
    codes = founder.invite("ana", "ben", "--address", founder.host.router.ip).split()
    for friend, code in zip((ana, ben), codes, strict=True):
        reply = friend.cli("join", code, "--yes", "--address", friend.host.router.ip, code=1)
        founder.cli("join", reply.stdout)
    expected = ana.types(JOB)
    until(lambda: ben.id in ana.direct_peers() and ana.warnings() == ["none_reachable"])
    assert all(it.reach()["nat"] != "open" for it in homes)
    for keeper in (founder, ana):
        keeper.types(GIVE.splitlines()[0])
    ben.cli("storage", "init", "--with", "founder", "--with", "ana")
    ben.cli("storage", "put", write(lab.folder / "letters", {"first": "hello"}))

    for friend in homes:
        friend.cli("stop")
    for friend in (ana, ben):
        friend.launch()
    assert ben.types(JOB) == expected

    # Nobody dials the new address, so its packets pass no router.
    founder.host.router.renumber()
    founder.launch()
    ana.cli("join", founder.cli("mesh", "reply", "--address", founder.host.router.ip).stdout)
    until(lambda: founder.direct_peers() == {ana.id, ben.id})


def test_the_words_bring_back_the_only_reachable_member(lab):
    lost, ana = Friend(lab, lab.server()), Friend(lab, lab.home(CABLE))
    [words] = lost.types(FOUND.splitlines()[0])
    assert not lost.reach()["is_tested"]
    ana.cli("join", lost.invite("ana"), "--yes")
    until(lambda: ana.warnings() == ["one_reachable"])
    lost.cli("stop")
    new = Friend(lab, lost.host)
    new.cli("mesh", "recover", "lab", "--name", "new", input=words)
    until(lambda: ana.neighbours() == {new.id})
