"""Servers, routers and the devices behind them. Each is a network namespace."""

import ctypes
import fcntl
import itertools
import os
import struct
from contextlib import contextmanager
from typing import NamedTuple

from .links import PLAIN
from .steps import run, write

CLONE_NEWNS = 0x20000
CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
LIBC = ctypes.CDLL(None)
# Routers name their link-local address as the gateway of IPv6.
GATEWAY = "fe80::1"


def this_namespace():
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def keep_mounts_private():
    assert LIBC.unshare(CLONE_NEWNS) == 0


@contextmanager
def returning():
    """Takes this thread back to the network in which it is now."""
    before = this_namespace()
    try:
        yield
    finally:
        assert LIBC.setns(before, CLONE_NEWNET) == 0
        os.close(before)


class Traffic(NamedTuple):
    """Bytes with their headers, and the packets of both directions."""

    down: int
    up: int
    packets: int


class Host:
    """A machine without any connection. It calls its line `eth0`, once it has one."""

    def __init__(self, lab):
        self.lab = lab
        with returning():
            assert LIBC.unshare(CLONE_NEWNET) == 0
            self.namespace = this_namespace()
        lab.callback(os.close, self.namespace)
        # Every kernel has Reno, so figures of two machines can be compared.
        self.sh("""ip link set lo up
            cd /proc/sys/net
            echo 1 >ipv4/ip_forward
            echo reno >ipv4/tcp_congestion_control
            echo 1 >ipv6/conf/all/forwarding
            echo 0 >ipv6/conf/default/accept_dad""")

    @contextmanager
    def inside(self):
        """Sockets and processes that are made meanwhile belong to this host."""
        with returning():
            assert LIBC.setns(self.namespace, CLONE_NEWNET) == 0
            yield

    def run(self, *args, **options):
        with self.inside():
            return run(*args, **options)

    def sh(self, script):
        return self.run("sh", "-ec", script).stdout

    def tunnel(self, name):
        with self.inside():
            device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        self.lab.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), TUN_WITHOUT_HEADER))
        return device

    def connect(self, other, port, link=PLAIN):
        """Lays this host's line to a new port of another."""
        if link.shape() == PLAIN.shape():
            here = f"/proc/{os.getpid()}/fd/{self.namespace}"
            other.sh(f"ip link add {port} type veth peer name eth0 netns {here}")
        else:
            ends = other.tunnel(port), self.tunnel("eth0")
            # Busy daemons must not slow the line down.
            command = "nice", "-n", -10, os.environ["LAB_LINK"], *ends, *link.shape()
            self.lab.spawn(self, *command, pass_fds=ends)
        other.sh(f"ip link set {port} up txqueuelen 5000")
        self.sh("ip link set eth0 up txqueuelen 5000")

    def set_ipv4(self, network, number):
        self.ip = f"{network}.{number}"
        self.sh(f"""ip -4 address flush eth0
            ip address add {self.ip}/24 dev eth0
            ip route add default via {network}.1""")

    def set_ipv6(self, network, number, gateway=None):
        self.ipv6 = f"{network}::{number}"
        self.sh(f"""ip -6 address flush eth0 scope global
            ip address add {self.ipv6}/64 dev eth0
            ip route replace default via {gateway or f"{network}::1"} dev eth0""")

    @contextmanager
    def vpn(self, router):
        """Meanwhile all that leaves this host's subnet goes through that router.

        Like WireGuard, it drops what the host still sends from its other addresses.
        """
        here = f"/proc/{os.getpid()}/fd/{self.namespace}"
        router.sh(f"""ip link add vpn type veth peer name vpn netns {here}
            ip link set vpn up master lan
            nft add rule inet filter through iifname lan ip saddr != {router.lan}.200 drop""")
        self.sh(f"""ip link set vpn up
            ip address add {router.lan}.200/24 dev vpn
            ip route add 0.0.0.0/1 via {router.lan}.1
            ip route add 128.0.0.0/1 via {router.lan}.1""")
        yield
        self.sh("ip link delete vpn")

    def traffic(self):
        columns = [int(it) for it in self.sh("grep eth0: /proc/net/dev").split()[1:]]
        return Traffic(down=columns[0], up=columns[8], packets=columns[1] + columns[9])


class Server(Host):
    """A host with a line to the middle, and a public prefix of its own."""

    def __init__(self, lab, number, link, network=None):
        super().__init__(lab)
        network = network or f"11.0.{number}"
        self.link = link
        self.port = f"port{number}"
        self.connect(lab.middle, self.port, link)
        lab.middle.sh(f"ip address add {network}.1/24 dev {self.port}")
        self.set_ipv4(network, 2)
        if link.has_ipv6:
            lab.middle.sh(f"ip address add 2a00:0:{number}::1/64 dev {self.port}")
            self.set_ipv6(f"2a00:0:{number}", 2)

    def renumber(self):
        """Takes the next IPv4 address, and nothing reaches the old one any more."""
        self.lab.middle.sh(f"ip route replace blackhole {self.ip}")
        network, _, number = self.ip.rpartition(".")
        self.set_ipv4(network, int(number) + 1)

    @contextmanager
    def outage(self):
        """Meanwhile the middle forwards nothing to or from this line, and tells nobody."""
        self.lab.middle.sh(f"""nft 'table inet {self.port} {{
            chain cut {{
                type filter hook forward priority 0
                iif {self.port} drop
                oif {self.port} drop
            }}
        }}'""")
        yield
        self.lab.middle.sh(f"nft delete table inet {self.port}")


class Router(Server):
    """Like those in homes, it translates IPv4, and drops what nobody has asked for."""

    def __init__(self, lab, number, link, lan=None):
        super().__init__(lab, number, link)
        self.lan = lan or f"192.168.{number}"
        self.devices = {}
        self.lan6 = f"2a00:0:{number}:1"
        self.mapper = None
        self.numbers = itertools.count(2)
        # Without an address of its own, a bridge changes it when a device is plugged in.
        self.sh(f"""ip link add lan address 02:00:00:00:00:01 up type bridge mcast_snooping 0
            ip address add {self.lan}.1/24 dev lan
            nft 'table ip router {{
                chain out {{
                    type nat hook postrouting priority 100
                    oifname eth0 masquerade {"fully-random" if link.is_symmetric else ""}
                }}
                chain forwarded {{ type nat hook prerouting priority -100; }}
                chain closed {{ type filter hook input priority 0; iifname eth0 drop; }}
            }}
            table inet filter {{
                chain miniupnpd {{}}
                chain prerouting_miniupnpd {{}}
                chain postrouting_miniupnpd {{}}
                chain pre {{ type nat hook prerouting priority -100; jump prerouting_miniupnpd; }}
                chain through {{
                    type filter hook forward priority 0
                    {"" if link.passes_udp else "oifname eth0 meta l4proto udp drop"}
                    oifname eth0 ct state invalid drop
                    ct status dnat accept
                    jump miniupnpd
                    iifname eth0 ct state {{ new, invalid }} drop
                }}
            }}'
            echo {link.udp_memory_s} >/proc/sys/net/netfilter/nf_conntrack_udp_timeout_stream""")
        if link.has_ipv6:
            self.sh(f"ip address add {GATEWAY}/64 dev lan")
            self.delegate()

    def delegate(self):
        self.sh(f"ip address add {self.lan6}::1/64 dev lan")
        self.lab.middle.sh(f"ip route add {self.lan6}::/64 via {self.ipv6}")

    def renumber(self):
        """It forgets its connections. With IPv6, its devices get the next prefix too."""
        super().renumber()
        if self.link.has_ipv6:
            self.sh(f"ip address delete {self.lan6}::1/64 dev lan")
            self.lab.middle.sh(f"ip route delete {self.lan6}::/64")
            site, _, subnet = self.lan6.rpartition(":")
            self.lan6 = f"{site}:{int(subnet, 16) + 0x100:x}"
            self.delegate()
            for host, number in self.devices.items():
                if host.router is self:
                    host.set_ipv6(self.lan6, number, GATEWAY)

    def plug(self, host=None):
        """Connects a new host, or one that leaves its own router for this one."""
        if host:
            host.sh("ip link delete eth0")
        else:
            host = Host(self.lab)
        host.router = self
        number = next(self.numbers)
        host.connect(self, f"lan{number}")
        self.sh(f"ip link set lan{number} master lan")
        self.devices[host] = number
        if self.link.has_ipv4:
            host.set_ipv4(self.lan, number)
        if self.link.has_ipv6:
            host.set_ipv6(self.lan6, number, GATEWAY)
        return host

    def plug_subnet(self, network):
        """Connects a new host in a /24 of its own, which hears no multicast of the others."""
        host = Host(self.lab)
        host.router = self
        port = f"lan{next(self.numbers)}"
        host.connect(self, port)
        self.sh(f"ip address add {network}.1/24 dev {port}")
        host.set_ipv4(network, 2)
        return host

    def forward_ports(self, host):
        self.sh(f"nft add rule ip router forwarded iifname eth0 dnat to {host.ip}")

    def mappings(self):
        """The rules of the mapped ports, as text."""
        return self.sh("nft list chain inet filter prerouting_miniupnpd")

    def pinholes(self):
        """How many rules name a destination in IPv6."""
        return self.sh("nft list chain inet filter miniupnpd").count("@nh,192,128")

    def map_ports(self, protocol: str) -> None:
        """Starts Debian's miniupnpd without mappings, for "upnp", or for "natpmp" and PCP."""
        if self.mapper:
            self.mapper.kill()
            self.mapper.wait()
        for chain in ("miniupnpd", "prerouting_miniupnpd", "postrouting_miniupnpd"):
            self.sh(f"nft flush chain inet filter {chain}")
        settings = ["ext_ifname=eth0", "listening_ip=lan", "secure_mode=yes"]
        settings.append(f"ipv6_disable={'no' if self.link.has_ipv6 else 'yes'}")
        for it in ("upnp", "natpmp"):
            settings.append(f"enable_{it}={'yes' if it == protocol else 'no'}")
        folder = write(self.lab.folder / self.port, {"conf": "\n".join(settings), "pid": ""})
        command = "miniupnpd", "-d", "-f", folder / "conf", "-P", folder / "pid"
        with (folder / "log").open("a") as log:
            self.mapper = self.lab.spawn(self, *command, stderr=log)
