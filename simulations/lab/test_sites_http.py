"""What an edge answers, and what it refuses. specs/protocol/sites.md §3."""

import gzip
import os
import socket
from urllib.parse import quote

import pytest
from lab import MIB, Lab, get
from sites import Site, edge

# They share one lab.
pytestmark = pytest.mark.xdist_group("http")

LARGE = os.urandom(MIB + 1)
ODD = ["a b+c.txt", "100%.txt", "%2F", "a..b", "?x#y", "größe/日本語 🦀.txt", "_near/x"]
FILES = {name: name for name in [*ODD, "index.html", "404.html", "about.html", "docs/index.html"]}
FILES |= {"app.js": "plain", "app.js.gz": gzip.compress(b"plain")}
FILES |= {"app.js.br": bytes.fromhex("0b0280706c61696e03")}
FILES |= {"app.js.zst": bytes.fromhex("28b52ffd0058290000706c61696e")}
FILES |= {"cafe\u0301.txt": "decomposed", "LICENSE": "text", "program": b"\x7fELF\0"}
FILES |= {".well-known/apple-app-site-association": "{}"}
FILES |= {"large.mp4": LARGE, "empty": "", "a.wasm": "", "a.svg": "", "a.woff2": "", "A.MJS": ""}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        server = edge(lab)
        yield server, Site(lab.peer(), [server], FILES), lab.peer(lab.middle)


@pytest.fixture(scope="module", params=["folder", "own port", "own daemon"])
def top(request, served):
    server, site, reader = served
    if request.param == "own daemon":
        return site.through(reader)
    return site.at(server) if request.param == "folder" else site.own(server)


def test_paths_lead_to_their_files(top):
    found = {
        "": "index.html",
        "docs/": "docs/index.html",
        "about?x=/../": "about.html",
        "empty": "",
        "/docs//index.html": "docs/index.html",
        quote("caf\u00e9.txt"): "decomposed",
    }
    for path, body in (found | {quote(name): name for name in ODD}).items():
        response = get(top + path)
        assert (response.status, response.body.decode()) == (200, body)
    assert get(top + "docs?x=1").headers["location"].endswith("/docs/?x=1")
    assert get(top + "about/").headers["location"].endswith("/about")
    assert not get(top + "/docs").headers["location"].startswith("//")
    assert get(top + "docs%2Findex.html").status == 404
    missing = get(top + "nothing", Range="bytes=0-1")
    assert (missing.status, missing.body) == (404, b"404.html")


def test_head_has_the_type_and_the_length(top):
    types = {
        "": "text/html",
        "a.wasm": "application/wasm",
        "a.svg": "image/svg+xml",
        "a.woff2": "font/woff2",
        "LICENSE": "text/plain",
        "program": "octet-stream",
        ".well-known/apple-app-site-association": "application/json",
    }
    for path, kind in (
        types | {"A.MJS": "/javascript", "empty": "octet-stream", "large.mp4": "video/mp4"}
    ).items():
        headers = get(top + path, "HEAD").headers
        assert kind in headers["content-type"]
    assert headers["content-length"] == str(len(LARGE))


def test_ranges_and_conditions(top):
    url = top + "large.mp4"
    tag = get(url).headers["etag"]
    for headers, status, body in [
        ({"Range": "bytes=0-0"}, 206, LARGE[:1]),
        ({"Range": "bytes=262143-524288"}, 206, LARGE[262143:524289]),
        ({"Range": "bytes=-2"}, 206, LARGE[-2:]),
        ({"Range": "bytes=5-99999999", "If_Range": tag}, 206, LARGE[5:]),
        ({"Range": "bytes=5-", "If_Range": '"other"'}, 200, LARGE),
        ({"Range": "bytes=0-1,5-6"}, 200, LARGE),
        ({"Range": "lines=1-2"}, 200, LARGE),
        ({"Range": "bytes=0-5,5-6"}, 416, b""),
        ({"Range": "bytes=" + ",".join(["0-"] * 2000)}, 416, b""),
        ({"Range": f"bytes={len(LARGE)}-"}, 416, b""),
        ({"If_None_Match": f'"other", W/{tag}'}, 304, b""),
        ({"If_None_Match": '"other"', "If_Match": tag}, 200, LARGE),
        ({"If_Match": '"other"'}, 412, b""),
    ]:
        response = get(url, **headers)
        assert (response.status, response.body == body) == (status, True), headers


def test_a_precompressed_file_goes_to_those_who_accept_it(top):
    tags = set()
    for accepted, coding, ending in [
        ("gzip, br", "br", ".br"),
        ("br;q=0, GZIP;q=0.5", "gzip", ".gz"),
        ("zstd", "zstd", ".zst"),
        ("deflate", None, ""),
    ]:
        response = get(top + "app.js", Accept_Encoding=accepted)
        assert response.headers["content-encoding"] == coding
        assert response.body == get(top + "app.js" + ending).body
        assert "javascript" in response.headers["content-type"]
        tags.add(response.headers["etag"])
    assert len(tags) == 4


def test_crooked_requests_are_refused(top):
    crooked = [
        "..",
        "../../config.toml",
        "%2e%2E/x",
        "docs/./",
        "docs%2F..",
        "docs%5c",
    ]
    for path in [*crooked, "index.html%00", "%c0%ae", "a%0d%0aX:1"]:
        assert get(top + path).status == 400, path
    assert [get(top + path).status for path in ("a" * 256, "a/" * 2000)] == [414, 414]
    assert get(top, "POST").status == 405
    assert get(top, Content_Length=1 << 40).status == 413
    assert get(top, Cookie="a" * 40_000).status == 431


def test_slow_requests_are_cut_and_delay_nobody(served):
    server, site, _ = served
    slow = [socket.create_connection((server.host.ip, 8080), 30) for _ in range(200)]
    for connection in slow[::2]:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: a")
    assert get(site.at(server)).status == 200
    for connection in slow:
        with connection:
            assert connection.recv(1) == b""


def test_a_request_makes_nobody_fetch_and_is_not_logged(served):
    server, site, reader = served
    other = Site(site.owner, [edge(server.lab)], {"index.html": "other"}, label="other")
    visitor = server.lab.server()
    with visitor.inside():
        assert [get(it.at(server)).status for it in (site, other)] == [200, 404]
    assert get(site.through(reader).replace(site.name, other.name)).status == 404
    for file in [*server.home.rglob("*"), *reader.home.rglob("*")]:
        content = file.read_bytes() if file.is_file() else b""
        assert content != b"other"
        assert visitor.ip.encode() not in content
