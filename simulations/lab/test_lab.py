"""The lab's own lines and routers, without daemons. A slow machine cannot break these bounds."""

import socket
import time

from lab import NO_UDP, PATIENCE_S, STRICT, Link


def bound(host, ip=None):
    with host.inside():
        end = socket.socket(socket.AF_INET6 if ip else socket.AF_INET, socket.SOCK_DGRAM)
    end.bind((ip or host.ip, 0))
    end.settimeout(PATIENCE_S)
    return host.lab.enter_context(end)


def seen_as(sender, receiver):
    """Fails if an earlier packet has arrived."""
    sender.sendto(b"who", receiver.getsockname())
    message, address = receiver.recvfrom(99)
    assert message == b"who"
    return address


def burst(lab, link):
    """Sends fifty packets up a line. Returns how many arrive, and the seconds for that."""
    sender, receiver = bound(lab.server(link)), bound(lab.middle)
    began = time.monotonic()
    for _ in range(50):
        sender.sendto(bytes(1000), receiver.getsockname())
    receiver.settimeout(0.5)
    count = 0
    while time.monotonic() < began + PATIENCE_S:
        try:
            if receiver.recv(1000) == b"end":
                break
            count += 1
            seconds = time.monotonic() - began
        except TimeoutError:
            sender.sendto(b"end", receiver.getsockname())
    return count, seconds


def test_a_line_has_a_rate_a_delay_a_queue_and_loss(lab):
    count, seconds = burst(lab, Link(up_kbit=400, rtt_ms=1000, queue_ms=2000))
    assert count == 50
    assert seconds > 1.5
    for link in (Link(up_kbit=8, queue_ms=1000), Link(loss_pct=50)):
        assert 0 < burst(lab, link)[0] < 50


def test_only_a_symmetric_router_draws_a_port_for_each_server(lab):
    servers = [bound(lab.middle) for _ in range(4)]
    ordinary, strict = bound(lab.home()), bound(lab.home(STRICT))
    assert len({seen_as(ordinary, it) for it in servers}) == 1
    assert len({seen_as(strict, it) for it in servers}) > 1


def test_devices_share_their_routers_address_and_its_outage(lab):
    router = lab.router()
    server, first, second = map(bound, [lab.server(), router.plug(), router.plug()])
    assert seen_as(first, second) == first.getsockname()
    assert {seen_as(it, server)[0] for it in (first, second)} == {"11.0.1.2"}
    bound(lab.home(NO_UDP)).sendto(b"lost", server.getsockname())
    with router.outage():
        first.sendto(b"lost", server.getsockname())
    router.renumber()
    assert seen_as(first, bound(lab.middle))[0] == "11.0.1.3"
    seen_as(bound(lab.middle), server)


def test_a_forwarded_port_is_gone_with_the_routers_old_address(lab):
    router = lab.router()
    server, device = bound(lab.server()), bound(router.plug())
    router.forward_ports(*router.devices)
    port = device.getsockname()[1]
    old = router.ip
    server.sendto(b"early", (old, port))
    assert device.recv(99) == b"early"
    router.renumber()
    server.sendto(b"stale", (old, port))
    server.sendto(b"fresh", (router.ip, port))
    assert device.recv(99) == b"fresh"


def test_ipv6_passes_a_router_only_if_the_device_has_asked(lab):
    hosts = lab.server(Link(has_ipv6=True)), lab.home(Link(rtt_ms=10, has_ipv6=True))
    server, device = [bound(it, it.ipv6) for it in hosts]
    bound(hosts[0], hosts[0].ipv6).sendto(b"unasked", device.getsockname())
    assert seen_as(device, server) == device.getsockname()
    assert seen_as(server, device) == server.getsockname()
