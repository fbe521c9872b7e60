"""A job, a forwarded port and a backup go on after each change of the network.

specs/protocol/nat.md §5.

`check BINARY --long test_roaming.py` has all events, and asserts how soon data flows again.
"""

import os
import socket
import socketserver
import time
from contextlib import suppress

import pytest
from exits import proxy
from jobs import at_home, start_relay
from lab import CABLE, IS_LONG, MIB, background, sized, until, write

BREAK_S = int(os.environ.get("LAB_BREAK_S", "180"))
FLOWS_WITHIN_S = 15
DRAIN_S = sized(0, 4)
# More than handshakes and probes take.
FLOW_BYTES = 64 << 10
PIECE_BYTES = 128 << 10
PIECES = sized(8, 64)
# So slow that little data outlasts all events.
NARROW = CABLE._replace(down_kbit=1000)
SYMMETRIC = CABLE._replace(is_symmetric=True)
NO_TASKS = {"provide.enabled": False}


class Sink(socketserver.BaseRequestHandler):
    """Answers each whole piece with one byte."""

    def handle(self):
        with suppress(OSError):
            while len(self.request.recv(PIECE_BYTES, socket.MSG_WAITALL)) == PIECE_BYTES:
                self.request.sendall(b".")


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True


def start(peer, *args):
    return peer.lab.spawn(peer.host, *peer.command(*args), cwd=peer.lab.folder)


def start_backup(device, keeper, size):
    keeper.cli("keep", "allow", device.id)
    device.cli("storage", "init", "--with", keeper.id)
    folder = write(device.lab.folder / "files", {"noise": os.urandom(size)})
    return start(device, "storage", "put", folder)


def start_job(device):
    lines = "".join(f"word{it} {' ' * PIECE_BYTES}\n" for it in range(PIECES))
    write(device.lab.folder, {"words": lines})
    job = ["builtin:wordcount", "-i", "words", "--split", "lines=1"]
    return start(device, "run", "--mesh", "--yes", *job)


class Forward:
    """Sends pieces through a forwarded port. It can be polled like a process."""

    def __init__(self, device, nas):
        device.lab.serve(nas.host, lambda: Server(("", 8000), Sink))
        nas.cli("exit", "expose", "sink", 8000)
        device.cli("fleet", "join", nas.json("fleet", "invite")["code"])
        self.process = proxy(device, "forward", 9000, f"{nas.id}:sink")
        self.left = PIECES
        with device.host.inside():
            background(self.send)

    def send(self):
        # This only times the flow. test_exits.py checks that an open connection survives.
        while self.poll() is None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", 9000)) as connection:
                while self.left:
                    connection.sendall(bytes(PIECE_BYTES))
                    if not connection.recv(1):
                        break
                    self.left -= 1
            time.sleep(1)

    def poll(self):
        if not self.left:
            return 0
        return None if self.process.poll() is None else "ended early"


class Scene:
    """A device that sends to three homes, so that the line of each shows one transfer."""

    def __init__(self, lab, link):
        self.relay = start_relay(lab)
        self.device = at_home(lab, link, NO_TASKS)
        self.ends = {
            "forward": at_home(lab, NARROW, NO_TASKS),
            "put": at_home(lab, NARROW, NO_TASKS | {"keep.space": "1GiB"}),
            "job": at_home(lab, NARROW),
        }
        self.commands = {
            "forward": Forward(self.device, self.ends["forward"]),
            "put": start_backup(self.device, self.ends["put"], PIECES * PIECE_BYTES),
            "job": start_job(self.device),
        }
        self.waits = {}
        self.measure()

    def measure(self):
        """The seconds until each transfer has moved on. None for one that has ended instead."""
        began = time.monotonic()
        before = {name: end.host.traffic().down for name, end in self.ends.items()}
        waits = {}

        def all_flow():
            for name in self.ends.keys() - waits.keys():
                if self.commands[name].poll() is not None:
                    waits[name] = None
                elif self.ends[name].host.traffic().down > before[name] + FLOW_BYTES:
                    waits[name] = round(time.monotonic() - began, 1)
            return len(waits) == len(self.ends)

        until(all_flow)
        return waits

    def goes_on(self, event):
        # What the relay and the lines still hold is no sign that the device is back.
        time.sleep(DRAIN_S)
        waits = {name: it if it is None else it + DRAIN_S for name, it in self.measure().items()}
        self.waits[event] = waits
        direct = self.device.direct_peers()
        relayed = [name for name, end in self.ends.items() if end.id not in direct]
        print(f"{time.strftime('%X')} {event}: {sorted(waits.items())}; relayed: {relayed}")

    def finish(self):
        until(lambda: all(it.poll() is not None for it in self.commands.values()))
        codes = {name: it.poll() for name, it in self.commands.items()}
        assert codes == dict.fromkeys(codes, 0)


@pytest.mark.parametrize(
    "link",
    sized([CABLE], [CABLE, SYMMETRIC]),
    ids=lambda it: "relayed" if it.is_symmetric else "direct",
)
def test_transfers_go_on_after_each_event(lab, link):
    scene = Scene(lab, link)
    host = scene.device.host
    host.router.renumber()
    scene.goes_on("a new address")
    # The short form has one scene, which ends through the relay.
    lab.router(sized(SYMMETRIC, link)).plug(host)
    scene.goes_on("another network")
    if IS_LONG:
        take_long_breaks(scene)
    scene.finish()
    if IS_LONG:
        waits = [it for row in scene.waits.values() for it in row.values()]
        assert None not in waits
        assert max(waits) <= FLOWS_WITHIN_S


def take_long_breaks(scene):
    with scene.device.host.router.outage():
        time.sleep(BREAK_S)
    scene.goes_on("an outage")
    with scene.device.asleep(), scene.device.host.router.outage():
        time.sleep(BREAK_S)
    scene.goes_on("sleep")
    for end in scene.ends.values():
        end.host.router.renumber()
    scene.goes_on("new addresses at the other ends")
    scene.relay.kill()
    scene.relay.start()
    scene.goes_on("a restart of the public peer")


def test_the_limit_of_a_relay_is_named_and_a_backup_goes_on_when_it_is_raised(lab):
    relay = lab.install(lab.server(), {"provide.relay_per_peer": "1MiB"}).start()
    device = at_home(lab, SYMMETRIC)
    backup = start_backup(device, at_home(lab, SYMMETRIC, {"keep.space": "1GiB"}), 2 * MIB)

    def names_limit():
        return "relay_limit" in str(device.status()["problems"])

    until(names_limit)
    assert "daily limit" in device.cli("status").stdout
    relay.set("provide.relay_per_peer", "1GiB")
    relay.stop()
    relay.start()
    until(lambda: backup.poll() is not None)
    assert backup.returncode == 0
    assert not names_limit()
