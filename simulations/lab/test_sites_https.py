"""Certificates, with pebble as the authority. specs/protocol/sites.md §7."""

import json
import socket
import ssl
from datetime import UTC, datetime, timedelta

import trustme
from exits import Names
from lab import get, run, until, write
from sites import Site, close_ports, edge

DIRECTORY = "https://authority.test:14000/dir"
DOMAINS = ["shop.test", "www.shop.test"]


class Authority:
    """pebble and a name server, in the middle. Daemons that start later trust it."""

    def __init__(self, lab, monkeypatch, host, lifetime_s):
        self.names = {"authority.test": [lab.middle.ip]} | {it: [host.ip] for it in DOMAINS}
        write(lab.folder, {"resolv.conf": "nameserver 127.0.0.1\n"})
        lab.mount("--bind", lab.folder / "resolv.conf", "/etc/resolv.conf")
        for it in (lab.middle, host):
            lab.serve(it, lambda: Names(self.names))
        self.roots = lab.folder / "roots.pem"
        own = lab.folder / "pebble.pem"
        root = trustme.CA()
        root.cert_pem.write_to_path(self.roots)
        root.issue_cert("authority.test").private_key_and_cert_chain_pem.write_to_path(own)
        settings = {
            "listenAddress": ":14000",
            "managementListenAddress": ":15000",
            "certificate": str(own),
            "privateKey": str(own),
            "httpPort": 80,
            "certificateValidityPeriod": lifetime_s,
        }
        write(lab.folder, {"pebble.json": json.dumps({"pebble": settings})})
        monkeypatch.setenv("PEBBLE_VA_NOSLEEP", "1")
        monkeypatch.setenv("PEBBLE_WFE_NONCEREJECT", "0")
        command = "exec pebble -config pebble.json -dnsserver 127.0.0.1:53 >pebble.log"
        self.process = lab.spawn(lab.middle, "sh", "-c", command, cwd=lab.folder)
        issuer = until(lambda: self.curl("https://authority.test:15000/roots/0", code=None))
        self.roots.write_text(self.roots.read_text() + issuer)
        monkeypatch.setenv("SSL_CERT_FILE", str(self.roots))

    def curl(self, *args, **options):
        return run("curl", "-fsSL", "--cacert", self.roots, *args, **options).stdout

    def was_asked(self):
        return "GET /dir" in self.roots.with_name("pebble.log").read_text()

    def certificate(self, domain):
        context = ssl.create_default_context(cafile=self.roots)
        plain = socket.create_connection((domain, 443))
        with context.wrap_socket(plain, server_hostname=domain) as secured:
            return secured.getpeercert()


def publish(peer, text, *flags, label="shop", code=0):
    folder = write(peer.lab.folder / label, {"index.html": text})
    return peer.json("site", "publish", folder, "--as", label, "--yes", *flags, code=code)


def codes(status):
    return [it["code"] for it in status["findings"]]


def test_two_commands_give_https_which_renews_itself(lab, monkeypatch):
    host = lab.server()
    authority = Authority(lab, monkeypatch, host, lifetime_s=45)
    server = lab.peer(host)
    close_ports(host, "8080-18199")
    page = "<script src=/app.js></script>"
    write(lab.folder, {"shop/app.js": "run()"})

    server.cli("edge", "enable", "--acme", DIRECTORY, "--yes")
    site = publish(server, page, "--domain", DOMAINS[0], "--domain", DOMAINS[1])

    assert site["links"] == [f"https://{it}/" for it in DOMAINS]
    first = {it: authority.certificate(it) for it in DOMAINS}
    for domain in DOMAINS:
        assert first[domain]["subjectAltName"] == (("DNS", domain),)
        assert authority.curl(f"http://{domain}/", "-w", " %{http_version}") == f"{page} 2"
        moved = get(f"http://{domain}/a?b")
        assert (moved.status, moved.headers["location"]) == (301, f"https://{domain}/a?b")

    until(lambda: all(authority.certificate(it) != first[it] for it in DOMAINS))
    assert authority.curl("https://www.shop.test/") == page


def test_a_fleet_needs_no_allow_and_hears_why_a_domain_fails(lab, monkeypatch):
    host = lab.server()
    authority = Authority(lab, monkeypatch, host, lifetime_s=86400)
    server = edge(lab, host)
    assert "terms" in server.cli("edge", "enable", "--acme", DIRECTORY, code=2).stderr
    laptop = lab.peer()
    assert publish(laptop, "1", code=3)["edges"] == []
    laptop.cli("fleet", "join", server.json("fleet", "invite")["code"])
    until(lambda: laptop.json("site", "status", "shop")["links"])
    site = publish(laptop, "2", "--domain", ",".join(DOMAINS), code=3)
    assert "edge enable --https" in site["findings"][0]["text"]
    assert not authority.was_asked()

    authority.names["www.shop.test"] = [laptop.host.ip]
    server.cli("edge", "enable", "--acme", DIRECTORY, "--yes")
    site = publish(laptop, "2", code=3)
    assert site["links"] == ["https://shop.test/"]
    assert authority.was_asked()
    assert "refused" in site["findings"][0]["text"]
    assert "www.shop.test" in server.cli("doctor", code=None).stdout
    authority.names["www.shop.test"] = [host.ip]
    until(lambda: len(laptop.json("site", "status", "shop")["links"]) == 2)
    laptop.cli("site", "rollback", "shop")
    assert authority.curl("https://www.shop.test/") == "1"

    taken = publish(server, "other", "--domain", "shop.test", label="other", code=3)
    assert "another site" in taken["findings"][0]["text"]
    stranger = Site(lab.peer(), [server], {"index.html": "x"}, "--domain", "stranger.test")
    assert "no_https" in codes(stranger.status())
    assert [it["name"] for it in server.json("edge", "list")["certificates"]] == DOMAINS

    for it in (authority.process, laptop, server):
        it.kill()
    # Another program takes port 80 meanwhile, which must not end HTTPS.
    with host.inside():
        lab.enter_context(socket.create_server(("", 80)))
    server.start().cli("edge", "list")
    assert authority.curl("https://shop.test/") == "1"
    server.cli("edge", "deny", site["name"])
    assert get(f"http://{host.ip}:8080/{site['name']}/").status == 410


def test_doctor_names_a_certificate_that_expires(lab):
    server = lab.peer()
    for days, found in [(60, []), (3, ["certificate_expiring"]), (-1, ["certificate_expired"])]:
        pem = lab.folder / f"days{days}.pem"
        end = datetime.now(UTC) + timedelta(days=days)
        issued = trustme.CA().issue_cert("*.edge.test", not_after=end)
        issued.private_key_and_cert_chain_pem.write_to_path(pem)
        server.cli("edge", "enable", "--yes", "--domain", "edge.test", "--cert", pem, "--key", pem)
        assert codes(server.json("edge", "list")) == ["no_sites", *found]
        assert (pem.name in server.cli("doctor", code=None).stdout) == bool(found)
