"""Daemons that may run native tasks, and a small internet with NATs between them."""

import os
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from daemons import Daemon, unprivileged


class Devices(ExitStack):
    """Daemons of one user, who is not root."""

    def __init__(self, binary):
        super().__init__()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.wrapper = unprivileged(binary, self.folder)

    def add(self, name: str) -> Daemon:
        return Daemon(self, self.folder / "pocketmesh", self.folder / name, self.wrapper)

    def offer_packages(self, *requirements):
        """Lets daemons install these without a network."""
        wheels = self.folder / "wheels"
        subprocess.run(["pip", "download", "-q", "-d", wheels, *requirements], check=True)
        self.wrapper += ["UV_OFFLINE=1", f"UV_FIND_LINKS={wheels}"]


@contextmanager
def internet():
    """Yields, for `server`, `home2` and `home3`, the command that enters the host.

    The server has 11.0.1.2. Each home is behind a router that drops what nobody has asked for.
    Nothing leads out of these namespaces.
    """
    hosts = ("internet", "server", "router2", "router3", "home2", "home3")
    spaces = {host: f"{host}-{os.getpid()}" for host in hosts}
    inside = {host: ["ip", "netns", "exec", space] for host, space in spaces.items()}

    def sh(host, script):
        subprocess.run([*inside[host], "sh", "-ec", script], check=True)

    def cable(host, gateway, network):
        sh(host, f"ip link add eth0 up type veth peer name {host} netns {spaces[gateway]}")
        sh(gateway, f"ip link set {host} up; ip address add {network}.1/24 dev {host}")
        sh(host, f"ip address add {network}.2/24 dev eth0; ip route add default via {network}.1")

    nat = """nft 'table ip router {
        chain out { type nat hook postrouting priority 100; oif eth0 masquerade; }
        chain closed { type filter hook input priority 0; iif eth0 drop; }
    }'"""
    with ExitStack() as stack:
        for host, space in spaces.items():
            subprocess.run(["ip", "netns", "add", space], check=True)
            stack.callback(subprocess.run, ["ip", "netns", "delete", space])
            sh(host, "ip link set lo up; echo 1 > /proc/sys/net/ipv4/ip_forward")
        cable("server", "internet", "11.0.1")
        for site in (2, 3):
            cable(f"router{site}", "internet", f"11.0.{site}")
            cable(f"home{site}", f"router{site}", f"192.168.{site}")
            sh(f"router{site}", nat)
        yield inside
