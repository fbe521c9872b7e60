"""An edge beside one worker of nginx, and beside kubo if it is installed. Needs wrk and nginx.

Each server has core 0, and wrk has core 1. They take turns, and the median of five rounds counts.
"""

import os
import re
import shutil
import time
from statistics import median
from urllib.parse import urlsplit

import pytest
import trustme
from lab import MIB, Link, get, run, sized, until, write
from sites import Site, edge

ONE_CORE = ["taskset", "-c", "0"]
SIZES = {"16KiB": 16 << 10} | sized({}, {"8MiB": 8 * MIB, "256MiB": 256 * MIB})
NGINX = """daemon off; user root; worker_processes 1; pid nginx.pid; events {{}}
http {{ access_log off; keepalive_requests 100000000; root {root};
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .;
    scgi_temp_path .;
    open_file_cache max=16; output_buffers 2 256k;
    ssl_protocols TLSv1.3; ssl_certificate edge.pem; ssl_certificate_key edge.pem;
    server {{ listen 8081; sendfile on; tcp_nopush on; }} server {{ listen 8082; }}
    server {{ listen 8084 ssl; ssl_buffer_size 256k; }} server {{ listen 8085 ssl; }} }}"""
# A turn has few whole requests of a large file, so the bytes count.
REPORT = """done = function(it) print("bytes a second: " .. it.bytes / it.duration * 1e6) end"""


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


def speed(url, connections, script):
    """Bytes a second."""
    report = run(*wrk(url, connections, 1), "--script", script).stdout
    assert not re.search("Socket errors|Non-2xx", report), report
    return float(re.search(r"bytes a second: (\S+)", report)[1])


def served(lab, sizes, *flags):
    server = lab.peer(lab.middle, wrapper=ONE_CORE)
    server.cli("edge", "enable", "--yes", *flags)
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


def response_bytes(url, size, root):
    """With the headers, which differ between the servers."""
    sizes = ["-o", "/dev/null", "-w", "%{size_header} %{size_download}"]
    report = run("curl", "-fsS", "--http1.1", "--cacert", root, *sizes, url).stdout
    head, body = map(int, report.split())
    assert body == SIZES[size]
    return head + body


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_requests_a_second(lab, monkeypatch, scheme):
    root, pem, script = (lab.folder / it for it in ("root.pem", "edge.pem", "report.lua"))
    authority = trustme.CA()
    authority.cert_pem.write_to_path(root)
    issued = authority.issue_cert("127.0.0.1", lab.middle.ip)
    issued.private_key_and_cert_chain_pem.write_to_path(pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(root))
    server, site = served(lab, SIZES, *(["--cert", pem, "--key", pem] if scheme == "https" else []))
    write(lab.folder, {"nginx.conf": NGINX.format(root=site.folder), script.name: REPORT})
    lab.spawn(lab.middle, *ONE_CORE, "nginx", "-e", "stderr", "-p", lab.folder, "-c", "nginx.conf")
    until(lambda: ":8084" in lab.middle.sh("ss -Htln"))
    tops = {"edge": urlsplit(site.own(server)).port}
    if scheme == "https":
        tops |= {"nginx, 256k": 8084, "nginx": 8085}
    else:
        tops |= {"nginx, sendfile": 8081, "nginx": 8082}
        # Debian has no package of it.
        if shutil.which("ipfs"):
            tops["kubo"] = start_kubo(lab, site, monkeypatch)
    # With more connections, a short turn over TLS would measure their handshakes.
    counts = [64, 8, 1] if scheme == "http" else [8, 4, 1]
    for size, connections in zip(SIZES, sized([2], counts), strict=True):
        urls = {who: f"{scheme}://127.0.0.1:{top}/{size}.mp4" for who, top in tops.items()}
        each = {who: response_bytes(url, size, root) for who, url in urls.items()}
        rounds = [
            {who: speed(url, connections, script) / each[who] for who, url in urls.items()}
            for _ in range(sized(1, 5))
        ]
        for who in tops:
            ratio = median(it["edge"] / it[who] for it in rounds)
            typical = median(it[who] for it in rounds)
            print(f"{scheme:6}{size:8}{who:18}{typical:10.1f} a second; edge {ratio:.2f}")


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
