"""Daemons behind real routers, and on networks that change. specs/protocol/nat.md."""

from jobs import DUAL_STACK, Job, at_home, bulky, primes, start_relay
from lab import MIB, STRICT, until


def test_a_job_survives_new_addresses_of_both_sides(lab):
    relay = start_relay(lab)
    requester, worker = [at_home(lab) for _ in range(2)]
    moves = [("worker", worker, lab.router()), ("requester", requester, lab.router(STRICT))]
    job = Job(requester, primes(300))
    job.goes_on("the start")
    for name, peer, router in moves:
        assert not job.has_ended()
        router.plug(peer.host)
        job.goes_on(f"the {name} moved")
    assert job.wait() == 300

    # The relay held a dead connection when the requester came back, and still hears its offers.
    heard = relay.status()["offers"]["heard"]
    Job(requester, primes(1))
    until(lambda: relay.status()["offers"]["heard"] > heard)


def test_two_homes_work_for_each_other_through_a_punched_hole(lab):
    relay = start_relay(lab)
    a, b = [at_home(lab) for _ in range(2)]
    until(lambda: a.reach()["nat"] == "cone")
    for requester, worker in [(a, b), (b, a)]:
        assert Job(requester, primes(8)).wait() == 8
        assert worker.status()["work"]["executed"] > 0
    until(lambda: b.id in a.direct_peers())
    assert relay.reach()["relayed"]["by_us"] < MIB


def test_a_relay_with_an_allow_list_serves_only_the_listed_homes(lab):
    relay = start_relay(lab)
    friend, stranger = [at_home(lab, STRICT) for _ in range(2)]
    relay.cli("allow", "add", friend.id)
    until(lambda: relay.id not in stranger.reach()["relays"])
    assert relay.id in friend.reach()["relays"]


def test_behind_symmetric_nats_a_job_passes_through_the_relay_which_is_paid(lab):
    relay = start_relay(lab)
    a, b = [at_home(lab, STRICT) for _ in range(2)]
    until(lambda: a.reach()["nat"] == "symmetric")
    assert a.reach()["relays"][0] == relay.id

    # More than the free share.
    assert Job(a, bulky(lab, "word", 32)).wait() == 32
    assert b.id not in a.direct_peers()

    def readings():
        paid = sum(it.get("bytes") or 0 for it in relay.json("wallet", "export"))
        ends = [it.reach()["relayed"]["for_us"] for it in (a, b)]
        return [*ends, relay.reach()["relayed"]["by_us"] // 2, paid // 2]

    def agree(first, *others):
        return first > 24 * MIB and all(abs(it - first) < first / 100 for it in others)

    until(lambda: agree(*readings()))
    print("requester, worker, relay, paid:", readings())
    assert "relay, " in relay.cli("wallet", "history").stdout
    assert "\nrelay " in relay.cli("wallet", "balance").stdout
    assert relay.units("relay", "sold") > 48 * MIB
    for peer in lab.peers:
        peer.cli("ledger", "audit")
    file = lab.folder / "receipts.cbor"
    a.cli("receipts", "export", "0" * 64, "-o", file)
    assert int(b.json("receipts", "verify", file)["paid"][0]["bytes"]) > 24 * MIB

    def restart(per_day, is_relay):
        relay.set("provide.relay_per_day", per_day)
        relay.stop()
        relay.start()
        until(lambda: relay.reach().items() >= {"nat": "open", "is_relay": is_relay}.items())

    # It has carried more than this today, and a restart must not make it forget that.
    restart("40MiB", is_relay=False)
    restart("1GiB", is_relay=True)


def test_a_dial_from_outside_finds_a_forwarded_port_and_a_firewall(lab):
    relay = start_relay(lab)
    home = lab.home()
    home.router.forward_ports(home)
    forwarded = lab.install(home).start()

    server = lab.server(DUAL_STACK)
    rule = "type filter hook input priority 0; meta l4proto { tcp, udp } ct state new drop;"
    server.sh(f"ip -4 address flush eth0; nft 'table inet wall {{ chain c {{ {rule} }}; }}'")
    walled = lab.install(server, {"bootstrap": [f"/ip6/{relay.host.ipv6}/tcp/4001"]}).start()

    forwarded.address_with(f"/ip4/{home.router.ip}/udp/")
    until(lambda: walled.reach()["nat"] == "firewall")
    walled.address_with("p2p-circuit")


def test_without_its_bootstrap_peer_a_device_joins_by_anchors_or_on_its_own_network(lab):
    first = start_relay(lab)
    anchor = lab.install(lab.server(DUAL_STACK)).start()
    device = lab.install(lab.home())

    def joins(other):
        device.launch()
        connection = until(lambda: device.connection(other))
        device.cli("stop")
        return connection["via"]["how"]

    joins(anchor)
    first.kill()
    assert joins(anchor) == "saved"
    anchor.kill()
    # Either of the two may hear the other one first.
    joins(lab.install(device.host.router.plug(), {"bootstrap": []}).launch())


def test_devices_of_one_home_do_not_confirm_each_other_if_one_comes_through_a_relay(lab):
    start_relay(lab)
    requester = at_home(lab)
    router = lab.router()
    hosts = router.plug(), router.plug()
    hosts[1].sh(f"ip route add blackhole {requester.host.router.ip}")
    direct, relayed = (lab.install(it).start() for it in hosts)
    until(lambda: direct.id in requester.direct_peers())
    requester.cli("peers", "connect", relayed.address_with("p2p-circuit"))
    job = Job(requester, ["--replicas", 2, *primes(8)])
    assert job.wait() == 8
    assert relayed.id not in requester.direct_peers()
    assert job.summary()["own_runs"] >= 8
