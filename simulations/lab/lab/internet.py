"""The middle of a lab, which owns all its hosts and processes."""

import itertools
import os
import signal
import sys
from contextlib import ExitStack
from pathlib import Path

from daemons import spawn

from .hosts import Host, Router, Server, keep_mounts_private
from .links import PLAIN
from .peers import BINARY, Peer, ports
from .steps import IS_LONG, background

MIDDLE = "11.0.0.1"
FIRST_PORT = 4001


class Lab(ExitStack):
    """Until it is closed, the test itself runs in its middle, which has no route out."""

    def __init__(self, folder):
        super().__init__()
        assert "LAB_LINK" in os.environ, "run the tests with ./check"
        self.folder = folder
        self.peers = []
        self.numbers = itertools.count(1)
        keep_mounts_private()
        self.middle = Host(self)
        self.middle.ip = MIDDLE
        self.middle.sh(f"ip address add {MIDDLE}/32 dev lo")
        self.enter_context(self.middle.inside())
        self.callback(self.check_logs)

    def check_logs(self):
        # pytest shows this only after a failure. The long forms keep their output for figures.
        if not IS_LONG:
            for log in sorted(self.folder.glob("*.log")):
                print(f"{log.stem}:\n{log.read_text()}")
        for log in [*self.folder.glob("*.log"), *self.folder.glob("*/daemon.log")]:
            assert "panicked" not in log.read_text(), log.read_text()

    def spawn(self, host, *command, **options):
        with host.inside():
            return spawn(self, *command, stop=signal.SIGKILL, **options)

    def serve(self, host, make):
        """Runs a server of `socketserver` on a host."""
        with host.inside():
            server = self.enter_context(make())
            background(server.serve_forever, 0.02)
        self.callback(server.shutdown)
        return server

    def mount(self, *args):
        """The last argument is the place. Other labs do not see it."""
        self.middle.run("mount", *args)
        self.callback(self.middle.run, "umount", "--lazy", args[-1])

    def server(self, link=PLAIN):
        return Server(self, next(self.numbers), link)

    def subnet(self, network):
        """A host in this private /24, which the middle routes like all others."""
        return Server(self, next(self.numbers), PLAIN, network)

    def router(self, link=PLAIN, lan=None, upstream=None):
        """With `upstream`, it is plugged into that router instead of the middle."""
        router = Router(self, next(self.numbers), link, lan)
        if upstream:
            upstream.plug(router)
            router.renumber = upstream.renumber
        return router

    def hash_table(self):
        """Starts eight nodes of BitTorrent's table. Returns a value for `lookup_nodes`."""
        host = self.server()
        ips = [f"{host.ip}{nth}" for nth in range(8)]
        host.sh("\n".join(f"ip address add {it}/24 dev eth0" for it in ips))
        nodes = self.spawn(host, sys.executable, Path(__file__).with_name("table.py"), *ips)
        assert nodes.stdout.readline() == b"ready\n"
        return [f"{ips[0]}:6881"]

    def home(self, link=PLAIN):
        """A host behind a router of its own."""
        return self.router(link).plug()

    def install(self, host, settings=None, binary=BINARY, profile=None):
        """A peer with the default settings, which is not started yet.

        The first one must be public: the others join through it.
        """
        peer = Peer(self, host, binary).init("test", *(["--profile", profile] if profile else []))
        needed = {"storage.keep_free": "64MiB"}
        if self.peers:
            needed["bootstrap"] = [f"/ip4/{self.peers[0].host.ip}/tcp/{FIRST_PORT}"]
        else:
            needed["listen"] = ports(FIRST_PORT)
        for key, value in (needed | (settings or {})).items():
            peer.set(key, value)
        self.peers.append(peer)
        return peer

    def peer(self, host=None, settings=None, wrapper=()):
        """A peer that has joined. It keeps its ports, and may share its host with others."""
        fixed = {"listen": ports(FIRST_PORT + len(self.peers)), "mdns": False}
        peer = self.install(host or self.server(), fixed | (settings or {}))
        return peer.start(wrapper=wrapper)
