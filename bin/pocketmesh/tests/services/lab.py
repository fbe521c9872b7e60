"""A small internet. The tests themselves run in its middle, at 11.0.0.1.

Host N has the public address 11.0.N.2. A home is 192.168.N.2, behind a router with that address.
"""

import ctypes
import fcntl
import http.client
import itertools
import json
import os
import select
import struct
import subprocess
import threading
import time
from collections import deque
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

BINARY = os.environ["POCKETMESH"]
REPOSITORY = Path(__file__).parents[4]
MIDDLE = "11.0.0.1"
MIB = 1 << 20
# Only ends a test that would hang.
PATIENCE_S = 120
CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001
NUMBERS = itertools.count(1)
LIBC = ctypes.CDLL(None)


def run(*args, code=0, timeout=PATIENCE_S, **options):
    """Without a terminal, so that nothing can ask."""
    options = {
        "capture_output": True,
        "text": True,
        "start_new_session": True,
        "input": "",
    } | options
    ran = subprocess.run([str(arg) for arg in args], timeout=timeout, **options)
    assert code in (None, ran.returncode), f"{ran.returncode}: {ran.stdout}{ran.stderr}"
    return ran


def until(holds, patience=PATIENCE_S):
    deadline = time.monotonic() + patience
    while not (found := holds()):
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.05)
    return found


def get(url, method="GET", **headers):
    """Sends the path as it is, and follows no redirect."""
    parts = urlsplit(url)
    host = "127.0.0.1" if parts.hostname.endswith(".localhost") else parts.hostname
    connection = http.client.HTTPConnection(host, parts.port, timeout=PATIENCE_S)
    headers = {"Host": parts.netloc} | {key.replace("_", "-"): it for key, it in headers.items()}
    connection.request(method, url.split(parts.netloc, 1)[1], headers=headers)
    response = connection.getresponse()
    response.body = response.read()
    connection.close()
    return response


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder


def background(work, *args):
    threading.Thread(target=work, args=args, daemon=True).start()


def this_namespace():
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Host:
    def __init__(self, ip, is_new=True):
        self.ip = ip
        self.namespace = this_namespace()
        if is_new:
            with self.inside():
                assert LIBC.unshare(CLONE_NEWNET) == 0
                self.namespace = this_namespace()
        self.sh("ip link set lo up; echo 1 >/proc/sys/net/ipv4/ip_forward")

    @contextmanager
    def inside(self):
        """Sockets and processes that are made meanwhile belong to this host."""
        before = this_namespace()
        assert LIBC.setns(self.namespace, CLONE_NEWNET) == 0
        try:
            yield
        finally:
            assert LIBC.setns(before, CLONE_NEWNET) == 0
            os.close(before)

    def run(self, *args, **options):
        with self.inside():
            return run(*args, **options)

    def sh(self, script):
        return self.run("sh", "-ec", script).stdout

    def tunnel(self, name):
        with self.inside():
            device = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(
                device, TUNSETIFF, struct.pack("16sH22x", name.encode(), TUN_WITHOUT_HEADER)
            )
        return device

    def attach(self, network, port, delay_ms=0):
        """A new host at the other end of a cable."""
        host = Host(f"{network}.2")
        if delay_ms:
            background(delay, self.tunnel(port), host.tunnel("eth0"), delay_ms / 2000)
        else:
            far = f"/proc/{os.getpid()}/fd/{host.namespace}"
            self.sh(f"ip link add {port} type veth peer name eth0 netns {far}")
        self.sh(f"ip link set {port} up; ip address add {network}.1/24 dev {port}")
        host.sh(f"ip link set eth0 up; ip address add {host.ip}/24 dev eth0")
        host.sh(f"ip route add default via {network}.1")
        return host


def delay(one, other, seconds):
    """A long cable. Not every kernel has netem."""
    under_way = deque()
    while True:
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for end in select.select([one, other], [], [], wait)[0]:
            under_way.append((time.monotonic() + seconds, one + other - end, os.read(end, 65536)))
        while under_way and under_way[0][0] <= time.monotonic():
            # The far end may not be up yet.
            with suppress(OSError):
                os.write(*under_way.popleft()[1:])


class Peer:
    def __init__(self, lab, host, settings):
        self.lab = lab
        self.host = host
        self.home = lab.folder / f"peer{len(lab.peers)}"
        self.id = self.json(*["id"] if self.home.exists() else ["init", "--network", "test"])[
            "peer"
        ]
        port = 4001 + len(lab.peers)
        listen = [f"/ip4/0.0.0.0/tcp/{port}", f"/ip4/0.0.0.0/udp/{port}/quic-v1"]
        for key, value in (
            {"listen": json.dumps(listen), "storage.keep_free": "64MiB"} | settings
        ).items():
            self.set(key, value)

    def command(self, *args):
        return [BINARY, "--data-dir", self.home, *args]

    def cli(self, *args, **options):
        return self.host.run(*self.command(*args), **options)

    def json(self, *args, **options):
        return json.loads(self.cli("--json", *args, **options).stdout)

    def set(self, key, value):
        self.cli("config", "set", key, value)

    def start(self, wrapper=()):
        first = self.lab.peers[0]
        join = [] if self is first else ["--bootstrap", f"/ip4/{first.host.ip}/tcp/4001"]
        command = self.command("--json", "daemon", "--dedicated", "--no-mdns", *join)
        self.process = self.lab.spawn(self.host, *wrapper, *command)
        assert self.process.stdout.readline()
        until(lambda: self is first or self.json("status")["peers"])

    def kill(self):
        self.process.kill()
        self.process.wait()

    def account(self, other, field):
        accounts = self.json("wallet", "balance")["accounts"]
        return sum(int(it[field]) for it in accounts if it["peer"] == other.id)

    def paid(self, payee):
        """What this peer has paid another, once both ledgers agree."""
        until(lambda: self.account(payee, "done_for_us") == payee.account(self, "done_by_us"))
        return self.account(payee, "done_for_us")

    def units(self, service, field):
        services = self.json("wallet", "balance")["services"]
        return sum(it[field] for it in services if it["service"] == service)

    def memory(self):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0]) << 10


class Lab(ExitStack):
    def __init__(self, folder):
        super().__init__()
        assert os.getpid() == 1, "run the tests with ./check"
        self.folder = folder
        self.peers = []
        self.middle = Host(MIDDLE, is_new=False)
        self.middle.sh(f"ip address replace {MIDDLE}/32 dev lo")
        self.callback(self.check_logs)

    def check_logs(self):
        for log in self.folder.glob("*/daemon.log"):
            assert "panicked" not in log.read_text()

    def spawn(self, host, *command, **options):
        with host.inside():
            process = subprocess.Popen(map(str, command), stdout=subprocess.PIPE, **options)
        self.callback(self.enter_context(process).kill)
        return process

    def serve(self, host, make):
        """Runs a server of `socketserver` on a host."""
        with host.inside():
            server = self.enter_context(make())
            background(server.serve_forever, 0.02)
        self.callback(server.shutdown)
        return server

    def server(self, delay_ms=0):
        number = next(NUMBERS)
        return self.middle.attach(f"11.0.{number}", f"port{number}", delay_ms)

    def home(self, nat="masquerade"):
        router = self.server()
        router.sh(f"""nft 'table ip router {{
            chain out {{ type nat hook postrouting priority 100; oif eth0 {nat}; }}
            chain closed {{ type filter hook input priority 0; iif eth0 drop; }}
        }}'""")
        home = router.attach(f"192.168.{router.ip.split('.')[2]}", "lan")
        home.router = router
        return home

    def peer(self, host=None, settings=None, wrapper=()):
        """The first one must be public: the others join through it."""
        peer = Peer(self, host or self.server(), settings or {})
        self.peers.append(peer)
        peer.start(wrapper)
        return peer
