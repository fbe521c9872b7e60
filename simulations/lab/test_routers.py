"""Members find each other behind each kind of router. specs/protocol/nat.md §2, §6, §7.

The months of these events run in virtual time, in `crates/runtime/network/src/connectivity/tests`.
"""

import os
import signal
import threading

import pytest
from lab import CABLE, DSL, MOBILE, REPOSITORY, STRICT, run, until, write
from test_club import DUAL, FOUND, GIVE, JOB, MAPPERS, Friend


def found(lab, host, *flags, table=None):
    founder = Friend(lab, host, table)
    founder.types(" ".join([FOUND.splitlines()[0], "--name pc", *flags]))
    return founder


def join(founder, host, owner, *flags, table=None):
    friend = Friend(founder.lab, host, table)
    friend.said = friend.cli("join", founder.invite(owner), "--yes", "--name", "pc", *flags).stderr
    return friend


def all_meet(friends):
    everybody = {it.id for it in friends}
    until(lambda: all(it.direct_peers() | {it.id} >= everybody for it in friends))


def test_homes_that_map_nothing_meet_by_the_lookup_also_after_all_have_new_addresses(lab):
    table = lab.hash_table()
    founder = found(lab, lab.home(CABLE), "--lookup", table=table)
    ana, ben = (
        join(founder, lab.home(link), owner, table=table)
        for link, owner in ((CABLE, "ana"), (DSL, "ben"))
    )
    homes = [founder, ana, ben]
    assert "BitTorrent" in ana.said and "open a port" in ana.said
    expected = ana.types(JOB)
    for keeper in (founder, ana):
        keeper.types(GIVE.splitlines()[0])
    all_meet(homes)
    ben.cli("storage", "init", "--with", "founder", "--with", "ana")
    ben.cli("storage", "backup", write(lab.folder / "letters", {"first": "hello"}))
    assert not ben.warnings()

    for friend in homes:
        friend.cli("stop")
        friend.host.router.renumber()
    for friend in homes:
        friend.launch()
    assert ben.types(JOB) == expected
    all_meet(homes)
    ben.cli("storage", "backup", write(lab.folder / "letters", {"second": "hi"}))
    assert ben.cli("storage", "get", "letters/second", "-").stdout == "hi"
    assert all(it.reach()["nat"] != "open" for it in homes)


def test_members_follow_each_other_behind_two_routers_and_into_a_vpn(lab):
    table = lab.hash_table()
    inner = lab.router(upstream=lab.router(CABLE, lan="100.64.0"))
    inner.map_ports("upnp")
    founder = found(lab, inner.plug(), "--no-lookup", table=table)
    assert "behind a second" in founder.cli("invite").stderr
    assert "private address" in founder.cli("invite", "--address", inner.ip, code=2).stderr
    founder.set("lookup", True)
    until(lambda: founder.json("invite")["invitations"][0]["has_lookup"])
    ana = join(founder, lab.home(CABLE), "ana", table=table)
    exit_of_vpn = lab.router()
    with ana.host.vpn(exit_of_vpn):
        until(lambda: exit_of_vpn.ip in str(founder.connection(ana)))
    until(lambda: ana.host.router.ip in str(founder.connection(ana)))


@pytest.mark.parametrize("protocol", MAPPERS)
def test_a_mapped_port_follows_its_device_outlasts_the_router_and_ends_with_stop(lab, protocol):
    router = lab.router(CABLE)
    router.map_ports(protocol)
    founder = found(lab, router.plug())
    until(lambda: founder.host.ip in router.mappings())
    router.plug(founder.host)
    until(lambda: router.mappings().count(founder.host.ip) == 2)
    phone = join(founder, lab.home(MOBILE), "ana")
    router.map_ports(protocol)
    until(lambda: router.mappings().count(founder.host.ip) == 2)
    until(lambda: phone.neighbours() == {founder.id})
    founder.cli("stop")
    assert founder.host.ip not in router.mappings()


def test_a_friend_with_ipv6_alone_comes_in_through_a_pinhole(lab):
    router = lab.router(DUAL)
    router.map_ports("natpmp")
    founder = found(lab, router.plug())
    until(lambda: router.pinholes() == 2)
    ana = join(founder, lab.home(DUAL._replace(has_ipv4=False)), "ana")
    assert founder.host.ipv6 in ana.connection(founder)["address"]
    founder.cli("stop")
    until(lambda: not router.pinholes())


def stall(router):
    """Keeps a router from answering for two seconds."""
    router.mapper.send_signal(signal.SIGSTOP)
    threading.Timer(2, router.mapper.send_signal, [signal.SIGCONT]).start()


def test_the_pinholes_of_a_slow_router_end_with_stop(lab):
    router = lab.router(DUAL)
    router.map_ports("natpmp")
    until(lambda: router.sh("ss -6 --udp --listening --no-header sport = 5351"))
    stall(router)
    founder = found(lab, router.plug())
    until(lambda: router.pinholes() == 2)
    founder.cli("stop")
    until(lambda: not router.pinholes())


def test_stop_waits_for_a_slow_router_to_end_its_mappings(lab):
    router = lab.router(CABLE)
    router.map_ports("upnp")
    founder = found(lab, router.plug())
    until(lambda: router.mappings().count(founder.host.ip) == 2)
    stall(router)
    founder.cli("stop")
    assert founder.host.ip not in router.mappings()


def test_a_phone_without_netlink_finds_its_pc_after_both_have_new_addresses(lab):
    android = lab.folder / "android"
    run("cc", "-o", android, REPOSITORY / "bin/pocketmesh/termux/jail/restrict.c")
    router = lab.router(STRICT)
    pc = found(lab, router.plug())
    phone = join(pc, router.plug(), "ana", "--profile", "phone")
    phone.set("rules.network_wifi_only", False)
    for device in (pc, phone):
        device.cli("stop")
        router.plug(device.host)
    phone.launch(wrapper=[android])
    pc.launch()
    until(lambda: phone.neighbours() == {pc.id})


def test_a_member_that_is_online_and_out_of_reach_or_has_a_wrong_clock_is_named(lab):
    founder = found(lab, lab.subnet("10.20.1"))
    ana = join(founder, lab.subnet("10.20.2"), "ana")
    ben = join(founder, lab.subnet("100.64.3"), "ben")
    all_meet([founder, ana, ben])
    assert not ana.warnings()

    ben.cli("stop")
    ben.host.sh(f"ip route add blackhole {ana.host.ip}")
    environment = os.environ | {"FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    ben.launch(wrapper=["faketime", "-f", "+1h"], env=environment)
    until(lambda: "member_unreached" in ana.warnings())
    assert "ben/pc is online, but" in ana.cli("doctor", code=None).stdout
    listed = founder.cli("mesh", "members").stdout
    assert "the clock of ben/pc is" in listed and "ahead of this device's" in listed
