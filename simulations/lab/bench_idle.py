"""What idle peers spend behind NATs, where they need relays. specs/protocol/nat.md."""

import os
import time
from contextlib import suppress
from pathlib import Path

import village
from lab import CABLE, IS_LONG, MOBILE, sized

SECONDS = sized(2, 480)
# Single changes to the phone profile.
VARIANTS = {"the phone profile": {}} | {
    f"{key} = false": {key: False} for key in ("frugal", "mdns", "port_mapping")
}


def field(folder, name):
    return int((folder / "status").read_text().split(f"\n{name}:")[1].split()[0])


def counters(peer):
    process = Path(f"/proc/{peer.process.pid}")
    ticks = sum(map(int, (process / "stat").read_text().split()[13:15]))
    wake_ups = 0
    for thread in (process / "task").iterdir():
        # The thread may have ended.
        with suppress(OSError):
            wake_ups += field(thread, "voluntary_ctxt_switches")
    traffic = peer.host.router.traffic()
    local = peer.host.traffic()
    return {
        "kB": (traffic.down + traffic.up) / 1000,
        "packets": traffic.packets,
        "kB on its own network": (local.down + local.up) / 1000,
        "processor ms": ticks * 1000 / os.sysconf("SC_CLK_TCK"),
        "wake-ups": wake_ups,
    }


def measure(peers):
    """Prints and returns what each of these named peers uses in a minute."""
    # A peer that has just joined looks for others more often.
    time.sleep(sized(0, 180))
    before = {name: counters(peer) for name, peer in peers.items()}
    time.sleep(SECONDS)
    rates = {
        name: {
            unit: (it - before[name][unit]) * 60 / SECONDS for unit, it in counters(peer).items()
        }
        for name, peer in peers.items()
    }
    for name, peer in peers.items():
        neighbours = peer.status()["peers"]
        memory = field(Path(f"/proc/{peer.process.pid}"), "VmRSS") >> 10
        used = ", ".join(f"{it:.1f} {unit}" for unit, it in rates[name].items())
        print(f"{name}: {neighbours} neighbours, {memory} MiB; a minute: {used}")
        assert neighbours
    return rates


def phone(lab, link, settings=None):
    peer = village.phone(lab, link, settings).start()
    # This machine cannot say that it is charging.
    peer.cli("provide", "always")
    return peer


def test_an_idle_phone_among_public_peers(lab):
    for _ in range(sized(1, 8)):
        lab.install(lab.server()).start()
    phones = {name: phone(lab, CABLE, settings) for name, settings in VARIANTS.items()}
    mobile = measure(phones | {"on mobile data": phone(lab, MOBILE)})["on mobile data"]
    if IS_LONG:
        assert mobile["kB"] <= 6
        assert mobile["packets"] <= 76


def test_traffic_does_not_grow_with_the_mesh(lab):
    lab.install(lab.server()).start()
    watched = {"a home": lab.install(lab.home(CABLE)).start(), "a phone": phone(lab, MOBILE)}

    def among(count):
        while len(lab.peers) < count:
            lab.install(lab.home(CABLE)).start()
        print(f"among {count} peers")
        return measure(watched)

    few, many = map(among, sized((3, 4), (10, 30)))
    if IS_LONG:
        for name in watched:
            assert many[name]["kB"] < 1.5 * few[name]["kB"]
