"""An exit beside `ssh -D`, between the same two hosts. Needs ssh and sshd.

They take turns, and the median counts. ssh runs with its default cipher, and with its fastest.
It has a terminal, because only then does it turn Nagle's algorithm off, which costs it 40 ms.
"""

import shutil
from statistics import median
from subprocess import DEVNULL

import pytest
from exits import Scene
from lab import MIB, run, sized, until

PORTS = {"exit": 1080, "chacha20-poly1305": 1081, "aes128-gcm": 1082}


@pytest.mark.parametrize("blocked", sized(["udp"], ["tcp", "udp"]))
def test_throughput_and_the_time_for_a_connection(lab, blocked):
    # QUIC and TCP race, and differ much in their cost. So each is measured alone.
    hosts = lab.server(), lab.server()
    for host, other in (hosts, hosts[::-1]):
        host.sh(f"""nft 'table ip wall {{ chain mesh {{
            type filter hook input priority 0
            tcp sport 22 accept
            tcp dport 22 accept
            ip saddr {other.ip} ip protocol {blocked} drop
        }}; }}'""")
    scene = Scene(lab, *hosts)
    scene.open()
    until(lambda: scene.exit.id in scene.client.direct_peers())
    print("over", scene.client.connection(scene.exit)["address"])
    key = lab.folder / "key"
    run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", key)
    lab.mount("-t", "tmpfs", "run", "/run")
    run("mkdir", "/run/sshd")
    trusts = [f"-oAuthorizedKeysFile={key}.pub", "-oStrictModes=no", "-oPidFile=none"]
    lab.spawn(scene.exit.host, shutil.which("sshd"), "-Df", "/dev/null", "-h", key, *trusts)
    for cipher, port in list(PORTS.items())[1:]:
        options = [
            "-oStrictHostKeyChecking=no",
            "-oUserKnownHostsFile=/dev/null",
            "-oConnectionAttempts=60",
        ]
        lab.spawn(
            scene.client.host,
            "ssh",
            "-qttD",
            port,
            "-i",
            key,
            "-c",
            f"{cipher}@openssh.com",
            *options,
            scene.exit.host.ip,
            "sleep 600",
            stdin=DEVNULL,
        )

    def seconds(port, path):
        flags = ["-o", "/dev/null", "-w", "%{time_total} %{size_download}"]
        report = scene.curl(
            f"http://www.example.org/{path}", *flags, via=f"socks5h://127.0.0.1:{port}"
        )
        if not report:
            return None
        took, size = report.split()
        # The server states no length, so curl takes a cut download for a whole one.
        assert int(size) == (int(path) * MIB if path else len(scene.exit.host.ip))
        return took

    until(lambda: all(seconds(port, "") for port in PORTS.values()))
    for path, count in sized({"": 2, "1": 1}, {"": 200, "512": 7}).items():
        rounds = [
            {who: float(seconds(port, path)) for who, port in PORTS.items()} for _ in range(count)
        ]
        for who in PORTS:
            took = median(it[who] for it in rounds)
            print(f"{who:20}", f"{int(path) / took:.0f} MiB/s" if path else f"{took * 1000:.2f} ms")
