"""Publishers and edges. specs/protocol/sites.md §1, §2 and §4."""

import os
import shutil
import socket
import socketserver
import time

import pytest
from lab import MIB, REPOSITORY, get, run, until, write
from sites import Site, edge

PAGE = {"Accept": "text/html"}


def blobs(peer):
    return [file.read_bytes() for file in peer.home.glob("sites/blobs/??/*")]


def test_nothing_private_is_published_and_nothing_unasked(lab):
    owner = lab.peer()
    private = [".git/config", ".env", "a/.env.local", "prod.env", "a/TLS.key", "node_modules/x"]
    folder = write(lab.folder / "site", dict.fromkeys([*private, ".well-known/x", "<b>.txt"], "x"))
    for name, target in {
        "in": "<b>.txt",
        "env": ".env",
        "out": "/etc/hosts",
        "keys": owner.home,
        "loop": ".",
    }.items():
        (folder / name).symlink_to(target)
    os.mkfifo(folder / "pipe")
    publish = ["site", "publish", folder, "--as", "blog"]
    files = set(owner.json(*publish, "--dry-run")["files"])
    assert files == {".well-known/x", ".well-known/index.html", "<b>.txt", "in", "index.html"}
    assert set(
        owner.json(*publish, "--dry-run", "--include=.env", "--include=keys")["files"]
    ) == files | {".env"}
    for command in (publish, ["edge", "enable"]):
        assert "PUBLIC" in owner.cli(*command, code=2).stderr
    assert not owner.json("edge", "list")["is_on"]
    assert not (owner.home / "sites").exists()

    owner.cli("edge", "enable", "--yes")
    site = Site(owner, [owner], {}, label="site")
    assert b'<a href="%3Cb%3E.txt">&lt;b>.txt</a>' in get(site.at(owner)).body


def test_an_update_sends_its_changes_and_a_page_keeps_its_version(lab):
    server = edge(lab)
    site = Site(
        lab.peer(),
        [server],
        {"index.html": "1", "app.js": "1", "large": os.urandom(4 * MIB)},
        "--spa",
    )
    top = site.at(server)
    assert get(top, User_Agent="early", **PAGE).body == b"1"
    before = server.host.traffic().down
    site.publish({"index.html": "2", "app.js": "2"})
    assert server.host.traffic().down - before < MIB // 8
    assert [get(top + "app.js", User_Agent=who).body for who in ("early", "late")] == [b"1", b"2"]
    assert get(top + "some/route", User_Agent="early", **PAGE).body == b"2"
    assert get(top + "app.js", User_Agent="early").body == b"2"
    assert get(top + "missing.js").status == 404
    assert {get(top + it, Accept="*/*").body for it in ("users/7", "search/a%2Fb")} == {b"2"}

    site.owner.cli("site", "rollback", "blog")
    assert get(top).body == b"1"
    site.owner.cli("site", "rollback", "blog", code=2)
    site.owner.cli("site", "rm", "blog", "--yes")
    assert get(top).status == 410
    assert site.owner.json("site", "list")["own"] == []
    assert site.publish({}, "--yes")["name"] == site.name
    assert get(top).body == b"2"


def test_an_edge_that_is_killed_in_an_update_serves_the_old_site_until_it_has_the_new(lab):
    first, second = edges = [edge(lab), edge(lab)]
    site = Site(lab.peer(), edges, {"index.html": "1"})
    second.set("rules.max_bytes_sec_down", "64KiB")
    large = os.urandom(16 * MIB)
    write(site.folder, {"index.html": "2", "large": large})
    lab.spawn(site.owner.host, *site.owner.command("site", "publish", site.folder, "--as", "blog"))
    until(lambda: get(site.at(first)).body == b"2" and b"2" in blobs(second))
    site.owner.kill()
    second.kill()
    second.start()
    second.cli("edge", "list")
    assert get(site.at(second)).body == b"1"
    second.cli("config", "unset", "rules.max_bytes_sec_down")
    until(lambda: get(site.at(second)).body == b"2")
    assert get(site.at(second) + "large").body == large


def test_the_words_bring_a_site_back_and_an_old_head_changes_nothing(lab):
    reader = lab.peer(lab.middle)
    server = edge(lab)
    old = lab.peer()
    words = old.json("storage", "init")["words"]
    site = Site(old, [server], {"index.html": "1"})
    old.kill()
    shutil.copytree(server.home / "sites", lab.folder / "earlier")

    site.owner = lab.peer(lab.home())
    site.owner.cli("site", "restore", "other", input=words, code=1)
    assert site.owner.json("site", "restore", "blog", input=words)["name"] == site.name
    write(site.folder, {"draft": "the former device may have excluded it"})
    refused = site.owner.cli("site", "publish", site.folder, "--as", "blog", code=2)
    assert "such as draft" in refused.stderr
    site.publish({"index.html": "2"}, "--exclude=draft")
    verified = site.through(reader)
    old.start()
    until(lambda: old.json("site", "status", "blog")["findings"][0]["code"] == "moved")
    assert "another device" in old.cli("site", "rollback", "blog", code=2).stderr
    assert get(site.at(server)).body == get(verified).body == b"2"

    for peer in lab.peers:
        peer.kill()
    shutil.copytree(lab.folder / "earlier", server.home / "sites", dirs_exist_ok=True)
    reader.start()
    server.start()
    site.through(reader)
    assert get(site.at(server)).body == b"1"
    assert get(verified, **PAGE).status == 503


class Forger(socketserver.BaseRequestHandler):
    """Stands before an edge's port, and changes one byte once it is told to."""

    def handle(self):
        with socket.create_connection(("127.0.0.1", 8080)) as inner:
            inner.sendall(self.request.recv(65536))
            inner.shutdown(socket.SHUT_WR)
            response = inner.makefile("rb").read()
        self.request.sendall(response.replace(b"account 1", self.server.account))


def test_an_edge_that_alters_a_byte_is_replaced_and_not_paid(lab):
    honest = edge(lab)
    host = lab.server()
    forger = lab.serve(host, lambda: socketserver.TCPServer(("", 80), Forger))
    forger.account = b"account 1"
    cheat = edge(lab, host, "--public", f"{host.ip}:80")
    spare = edge(lab)
    owner = lab.peer(lab.home())
    began = time.monotonic()
    site = Site(owner, [honest, cheat], {"index.html": "pay to account 1", "zeros": bytes(8 * MIB)})
    spare.cli("edge", "allow", site.name)
    until(lambda: site.status() and owner.paid(cheat))

    forger.account = b"account 2"
    honest_time = time.monotonic() - began
    time.sleep(2 * honest_time)
    assert site.status()["findings"][0]["code"] == "edge_altered"
    site.wait_for([honest, spare])
    until(lambda: honest.units("edge", "sold") > 1000 * honest_time)
    assert cheat.units("edge", "sold") < 1000 * honest_time
    assert owner.paid(cheat) < owner.paid(honest)
    until(lambda: host.ip.encode() not in get(site.edges()[honest.id]["near_url"]).body)
    sold = {it["service"] for it in honest.json("wallet", "balance")["services"] if it["sold"]}
    assert sold >= {"edge", "site-rent"}

    owner.set("site.patience", "1s")
    last = edge(lab)
    last.cli("edge", "allow", site.name)
    spare.kill()
    site.status()
    site.wait_for([honest, last])
    for peer in (owner, honest, cheat):
        peer.cli("ledger", "audit")


@pytest.mark.parametrize("rest", [b"", bytes(MIB)], ids=["small", "large"])
def test_a_byte_that_the_disk_has_changed_is_never_served(lab, rest):
    right = b"right" + rest
    server = edge(lab)
    site = Site(lab.peer(), [server], {"index.html": right})
    site.owner.kill()
    server.kill()
    [file] = [it for it in server.home.glob("sites/blobs/??/*") if it.read_bytes() == right]
    file.write_bytes(b"wrong" + rest)
    server.start()
    server.cli("edge", "list")
    assert get(site.at(server)).status == 503
    site.owner.start()
    until(lambda: get(site.at(server), Range="bytes=0-4").body == b"right")


def test_the_owner_of_an_edge_has_the_last_word(lab):
    server = edge(lab, None, "--space", "8MiB")
    site = Site(lab.peer(), [server], {"index.html": "fine", "bad": "bad", "large": bytes(4 * MIB)})
    top = site.at(server)
    server.cli("edge", "allow", top, "--domain", "blog.example")
    server.cli("edge", "allow", top, "--domain", "www.blog.example")
    for host in ("Blog.example:8080", "www.blog.example"):
        assert get(f"http://{server.host.ip}:8080/", Host=host).body == b"fine"
    assert "edge.space" in site.publish({"more": bytes(5 * MIB)}, code=3)["edges"][0]["reason"]
    site.owner.cli("site", "rollback", "blog")

    for mistake in (top + "bad", "a" * 52):
        server.cli("edge", "deny", mistake, code=2)
    server.cli("edge", "enable", "--listen", "11.9.9.9:80", code=1)
    server.cli("edge", "deny", get(top + "bad").headers["etag"])
    assert [get(top + path).status for path in ("bad", "")] == [410, 200]
    assert "withholds" in site.status()["edges"][0]["reason"]
    assert b"bad" not in blobs(server)

    server.set("rules.max_bytes_sec_up", "2MiB")
    server.set("rules.daily_xfer_limit", "20MiB")
    began = time.monotonic()
    get(top + "large")
    assert time.monotonic() - began > 1.5
    server.cli("config", "unset", "rules.max_bytes_sec_up")
    until(lambda: get(top + "large", Range="bytes=0-262143").status == 503)
    assert server.json("edge", "list")["findings"][0]["code"] == "paused"

    server.cli("edge", "deny", site.name)
    assert get(top).status == 410
    assert blobs(server) == []


@pytest.mark.parametrize("version", ["1", "2440a13f", "26bad121"])
def test_a_site_of_format_1_is_served_and_restored(lab, version):
    archive = REPOSITORY / f"bin/pocketmesh/tests/fixtures/site-{version}.tar.gz"
    run("tar", "-xf", archive, cwd=lab.folder)
    server = lab.peer()
    owner = lab.peer()
    [hosted] = server.json("edge", "list")["sites"]
    top = f"http://{server.host.ip}:8080/{hosted['name']}/"
    assert hosted["last_paid"]
    assert get(top).body == b"second\n"
    owner.cli("site", "rollback", "blog")
    assert get(top).body == b"first\n"
    words = owner.json("site", "words")["words"]
    assert lab.peer().json("site", "restore", "blog", input=words)["name"] == hosted["name"]
