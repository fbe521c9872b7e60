"""An edge beside one worker of nginx and beside kubo. Needs wrk, nginx and ipfs.

Each server has core 0, and wrk has core 1. They take turns, and the median of five rounds counts.
"""

import os
import re
import shutil
import time
from statistics import median

from lab import IS_LONG, MIB, Link, get, run, sized, until, write
from sites import Site, edge

ONE_CORE = ["taskset", "-c", "0"]
SIZES = {"16KiB": 16 << 10} | sized({}, {"8MiB": 8 * MIB, "256MiB": 256 * MIB})
NGINX = """daemon off; user root; worker_processes 1; pid nginx.pid; events {{}}
http {{ access_log off; keepalive_requests 100000000; root {root};
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .;
    scgi_temp_path .;
    server {{ listen 8081; sendfile on; tcp_nopush on; }} server {{ listen 8082; }} }}"""


def wrk(url, connections, seconds):
    return [
        "taskset",
        "-c",
        "1",
        "wrk",
        "-t1",
        f"-c{connections}",
        f"-d{seconds}s",
        "--timeout=30s",
        url,
    ]


def rate(report):
    assert not re.search("Socket errors|Non-2xx", report), report
    return float(re.search(r"Requests/sec: *(\S+)", report)[1])


def served(lab, sizes):
    server = lab.peer(lab.middle, wrapper=ONE_CORE)
    server.cli("edge", "enable", "--yes")
    return server, Site(
        lab.peer(), [server], {f"{name}.mp4": os.urandom(SIZES[name]) for name in sizes}
    )


def start_kubo(lab, site, monkeypatch):
    """Returns the port and the path of the site."""
    monkeypatch.setenv("IPFS_PATH", str(lab.folder / "ipfs"))
    monkeypatch.setenv("IPFS_TELEMETRY", "off")
    run("ipfs", "init", "--profile=test")
    run("ipfs", "config", "Addresses.Gateway", "/ip4/127.0.0.1/tcp/8083")
    root = run(
        "ipfs", "add", "-rQ", "--cid-version=1", "--chunker=size-1048576", site.folder
    ).stdout.strip()
    kubo = lab.spawn(lab.middle, *ONE_CORE, "ipfs", "daemon", "--offline")
    until(lambda: b"ready" in kubo.stdout.readline())
    return f"8083/ipfs/{root}"


def test_requests_a_second(lab, monkeypatch):
    _, site = served(lab, SIZES)
    write(lab.folder, {"nginx.conf": NGINX.format(root=site.folder)})
    lab.spawn(lab.middle, *ONE_CORE, "nginx", "-e", "stderr", "-p", lab.folder, "-c", "nginx.conf")
    until(lambda: ":8082" in lab.middle.sh("ss -Htln"))
    tops = {
        "edge": f"8080/{site.name}",
        "nginx, sendfile": "8081",
        "nginx": "8082",
    }
    # Debian has no package of it.
    if IS_LONG or shutil.which("ipfs"):
        tops["kubo"] = start_kubo(lab, site, monkeypatch)
    for size, connections in zip(SIZES, sized([2], [64, 8, 1]), strict=True):
        urls = {who: f"http://127.0.0.1:{top}/{size}.mp4" for who, top in tops.items()}
        assert {len(get(url).body) for url in urls.values()} == {SIZES[size]}
        rounds = [
            {who: rate(run(*wrk(url, connections, 2)).stdout) for who, url in urls.items()}
            for _ in range(sized(1, 5))
        ]
        for who in tops:
            ratio = median(it["edge"] / it[who] for it in rounds)
            typical = median(it[who] for it in rounds)
            print(f"{size:8}{who:18}{typical:10.1f} a second; edge {ratio:.2f}")


def test_an_update(lab):
    edges = [edge(lab, lab.server(Link(rtt_ms=it))) for it in (10, 40, 100)]
    site = Site(
        lab.peer(lab.home()),
        edges,
        {f"{it}.html": os.urandom(4096) for it in range(sized(3, 1000))} | {"index.html": ""},
    )
    for text in sized("1", "12345"):
        began = time.monotonic()
        site.publish({"index.html": text})
        print(f"an update, with its challenges: {time.monotonic() - began:.2f} s")
        assert {get(site.at(peer)).body.decode() for peer in edges} == {text}


def test_a_thousand_connections_for_ten_minutes(lab):
    server, site = served(lab, ["16KiB"])
    command = wrk(site.at(server) + "16KiB.mp4", sized(10, 1000), sized(2, 600))
    load = lab.spawn(lab.middle, "prlimit", "--nofile=4096", *command)
    for minute in range(sized(1, 10)):
        time.sleep(sized(1, 59))
        print(f"minute {minute + 1}: {server.memory() / MIB:.1f} MiB")
    print(f"no error at {rate(load.stdout.read().decode()):.0f} requests a second")
