"""What a backup from DSL leaves to the household. specs/protocol/transport.md §3."""

import http.server
import random
import socket
import subprocess
import time
from statistics import median, quantiles

import pytest
from bench_lines import FIBRE, Sink, empty_job, rent
from jobs import at_home, start_relay
from lab import DSL, Link, sized, until, write

LINES = {
    "QUIC": DSL,
    "TCP": DSL._replace(passes_udp=False),
    "relay": DSL._replace(is_symmetric=True),
    "lossy": DSL._replace(loss_pct=3),
    "unyielding": DSL,
}
BYTES_PER_S = DSL.up_kbit * 125
SECONDS = sized(0.5, 20)
KEEPERS = sized(1, 3)


def pings_ms(host, server, seconds):
    """The times of TCP handshakes, which pass every router."""
    times = []
    end = time.monotonic() + seconds
    while (began := time.monotonic()) < end or len(times) < 2:
        with host.inside(), socket.create_connection((server.ip, 80)):
            times.append(1000 * (time.monotonic() - began))
        time.sleep(random.uniform(0, 0.2))
    return times


def job_seconds(owner):
    def once():
        began = time.monotonic()
        owner.cli(*empty_job(owner.lab), "--range", "0..4", "--", began)
        return time.monotonic() - began

    return median(once() for _ in range(sized(1, 5)))


class Share:
    """The part of the uplink that a host has used since this was made."""

    def __init__(self, host):
        self.host = host
        self.before = host.traffic().up
        self.began = time.monotonic()

    def sent(self):
        return self.host.traffic().up - self.before

    def percent(self):
        return f"{100 * self.sent() / BYTES_PER_S / (time.monotonic() - self.began):.0f} %"


@pytest.mark.parametrize("line", sized(["QUIC"], list(LINES)))
def test_backup(lab, line, record_property):
    def record(row, text):
        record_property("cell", (row, line, text))

    server = start_relay(lab).host
    lab.serve(server, lambda: http.server.ThreadingHTTPServer(("", 80), Sink))
    owner = at_home(lab, LINES[line], {"rules.yield_uplink": line != "unyielding"})
    settings = {"listen": ["/ip4/0.0.0.0/udp/0/quic-v1"]} if line != "TCP" else {}
    rent(owner, [at_home(lab, FIBRE, settings) for _ in range(KEEPERS)])
    neighbour = owner.host.router.plug()
    usual_job = job_seconds(owner)
    usual_ping = median(pings_ms(neighbour, server, SECONDS / 10))

    data = write(lab.folder, {"data": random.randbytes(sized(3, 24) << 20)}) / "data"
    share = Share(owner.host)
    lab.spawn(owner.host, *owner.command("storage", "put", data), stderr=subprocess.DEVNULL)
    until(lambda: share.sent() > BYTES_PER_S * SECONDS / 5)
    share = Share(owner.host)
    rises = [it - usual_ping for it in pings_ms(neighbour, server, SECONDS)]
    record("share of the idle line", share.percent())
    record("ping rises, ms: median, p90", f"{median(rises):.0f}, {quantiles(rises, n=10)[-1]:.0f}")
    record("a small job, s: usual, meanwhile", f"{usual_job:.1f}, {job_seconds(owner):.1f}")

    lab.spawn(neighbour, "curl", "-s", "-T", data, "-H", "Expect:", f"http://{server.ip}/")
    share = Share(owner.host)
    time.sleep(SECONDS)
    record("share beside another upload", share.percent())


@pytest.mark.parametrize("queue_ms", sized([20], [20, 200, 1000]))
@pytest.mark.parametrize("rival", sized(["TCP"], ["plain upload", "QUIC", "TCP"]))
def test_what_another_upload_keeps(lab, rival, queue_ms, record_property):
    link = Link(16_000, 4_000, rtt_ms=30, queue_ms=queue_ms, passes_udp=rival != "TCP")
    data = write(lab.folder, {"data": random.randbytes(sized(6, 96) << 20)}) / "data"

    def upload(host):
        server = lab.server()
        lab.serve(server, lambda: http.server.ThreadingHTTPServer(("", 80), Sink))
        url = f"http://{server.ip}/"
        return server, lab.spawn(host, "curl", "-s", "-T", data, "-H", "Expect:", url)

    def record(row, count):
        time.sleep(SECONDS / 4)
        before = count()
        time.sleep(SECONDS)
        share = (count() - before) / SECONDS / (125 * link.up_kbit)
        record_property("cell", (f"{row}, queue {queue_ms} ms", rival, f"{share:.0%}"))

    start_relay(lab)
    owner = at_home(lab, link)
    share = Share(owner.host)
    if rival == "plain upload":
        upload(owner.host)
    else:
        settings = {"listen": ["/ip4/0.0.0.0/udp/0/quic-v1"]} if rival == "QUIC" else {}
        rent(owner, [lab.install(lab.server(), settings).start() for _ in range(KEEPERS)])
        lab.spawn(owner.host, *owner.command("storage", "put", data), stderr=subprocess.DEVNULL)
    until(lambda: share.sent() > 1 << 20)
    server, other = upload(owner.host.router.plug())
    record("another upload keeps", lambda: server.traffic().down)
    other.kill()
    record("sent once that has ended", share.sent)
