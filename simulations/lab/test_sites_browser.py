"""Sites in a real browser. specs/protocol/sites.md §3, §5 and §6."""

import base64
import hashlib
import os
from pathlib import Path

import trustme
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from lab import MIB, REPOSITORY, Link, run, write
from sites import Site, close_ports, edge

PAGE = """<!doctype html><link rel=stylesheet href=style.css><h1>plain</h1>
<script type=module src=app.js></script><video src=film.webm preload=metadata></video>"""
FILES = {
    "index.html": PAGE,
    "style.css": "h1 { color: rgb(1, 2, 3) }",
    "app.js": "document.querySelector('h1').textContent = await (await fetch('a.json')).json()",
    "a.json": '"scripted"',
}
SEEK = """async (video) => {
    if (!video.readyState) await new Promise((done) => (video.onloadedmetadata = done));
    video.currentTime = 50;
    await new Promise((done) => (video.onseeked = done));
    return [video.currentTime, video.videoWidth];
}"""
READ = "async (url) => fetch(url).then((it) => it.status, () => 'blocked')"
STORED = (
    "() => { try { return [localStorage.secret, document.cookie] } catch { return 'blocked' } }"
)
FRAMED = """async (src) => {
    const frame = Object.assign(document.createElement('iframe'), { src });
    await new Promise((done) => { frame.onload = done; document.body.append(frame) });
    try { return frame.contentWindow.localStorage.length } catch { return 'blocked' }
}"""


def film(folder):
    """A minute of noise, which is too large to be loaded ahead."""
    frames = b"".join(b"FRAME\n" + os.urandom(160 * 120 * 3 // 2) for _ in range(300))
    (folder / "film.y4m").write_bytes(b"YUV4MPEG2 W160 H120 F5:1 Ip C420jpeg\n" + frames)
    flags = ["--codec=vp8", "--rt", "--min-q=0", "--max-q=8", "--kf-max-dist=5"]
    run("vpxenc", *flags, "-o", folder / "film.webm", folder / "film.y4m")
    return (folder / "film.webm").read_bytes()


def assert_works(page):
    page.get_by_text("scripted").wait_for()
    assert page.locator("h1").evaluate("(it) => getComputedStyle(it).color") == "rgb(1, 2, 3)"
    assert page.locator("video").evaluate(SEEK) == [50, 160]


def test_a_reader_ends_at_the_nearest_edge_that_is_left(lab, browser):
    lab.peer()
    far, near, middle = edges = [edge(lab, lab.server(Link(rtt_ms=it))) for it in (240, 10, 120)]
    owner = lab.peer(lab.home())
    site = Site(owner, edges, FILES | {"film.webm": film(lab.folder)})
    site.status()
    entrance = site.edges()[far.id]["near_url"]
    page = browser()
    ranges = []
    page.on("response", lambda it: ranges.append(it.headers.get("content-range", "bytes 0-")))

    page.goto(entrance + "index.html?a=1#b", wait_until="commit")
    assert_works(page)
    assert page.url == site.own(near) + "index.html?a=1#b"
    assert max(int(it.split()[1].split("-")[0]) for it in ranges) >= MIB

    second_best = site.own(middle)
    owner.kill()
    near.kill()
    page.goto(entrance, wait_until="commit")
    assert_works(page)
    assert page.url == second_best
    page.goto(site.through(lab.peer(lab.middle)))
    assert_works(page)


def test_a_site_reads_neither_the_storage_of_another_nor_the_api(lab, browser, monkeypatch):
    authority = trustme.CA()
    authority.cert_pem.write_to_path(lab.folder / "root.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(lab.folder / "root.pem"))
    issued = authority.issue_cert("*.edge.example")
    pem = lab.folder / "edge.pem"
    issued.private_key_and_cert_chain_pem.write_to_path(pem)
    key = x509.load_pem_x509_certificate(issued.cert_chain_pems[0].bytes()).public_key()
    digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))

    secure = edge(lab, None, "--domain", "edge.example", "--cert", pem, "--key", pem)
    assert "cover" in secure.cli("edge", "enable", "--domain", "other.example", code=2).stderr
    # The reader's own daemon is an edge too: sites and API share an address.
    reader = edge(lab, lab.middle)
    owner = lab.peer()
    sites = [Site(owner, [secure, reader], {"index.html": it}, label=it) for it in ("bank", "evil")]
    page = browser(
        f"--host-resolver-rules=MAP *.edge.example {secure.host.ip}",
        f"--ignore-certificate-errors-spki-list={base64.b64encode(digest.digest()).decode()}",
    )
    api = (reader.home / "api.url").read_text().strip()
    page.goto(reader.json("open")["url"])
    page.get_by_role("heading", name="Overview", level=1).wait_for()

    def assert_is_apart(other):
        assert page.inner_text("body") == "evil"
        assert page.evaluate(READ, "index.html") == 200
        assert page.evaluate(READ, f"{api}/v1/status") == "blocked"
        assert [page.evaluate(FRAMED, url) for url in (other, api)] == ["blocked"] * 2

    verified = [site.through(reader) for site in sites]
    for bank, evil in (verified, [site.edges()[secure.id]["url"] for site in sites]):
        page.goto(bank)
        page.evaluate("localStorage.secret = 'pin'; document.cookie = 'secret=pin'")
        assert page.evaluate(STORED) == ["pin", "secret=pin"]
        page.goto(evil)
        assert page.evaluate(STORED) == [None, ""]
        assert page.evaluate(READ, f"/{sites[0].name}/") == 404
        assert_is_apart(bank)
    assert page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol") == "h2"

    bank, evil = [site.own(reader) for site in sites]
    page.goto(bank)
    page.evaluate("localStorage.secret = 'pin'; document.cookie = 'shared=yes'")
    page.goto(evil)
    # Cookies ignore ports, as the guide says.
    assert page.evaluate(STORED) == [None, "shared=yes"]
    assert page.evaluate(READ, f"/{sites[0].name}/") == 404
    assert_is_apart(bank)

    bank, evil = [f"http://127.0.0.1:8080/{site.name}/" for site in sites]
    page.goto(evil)
    assert page.evaluate(STORED) == "blocked"
    assert_is_apart(bank)

    trustme.CA().issue_cert("*.edge.example").private_key_and_cert_chain_pem.write_to_path(pem)
    secure.set("edge.space", "1GiB")
    secure.cli("edge", "list")
    sites[0].status()
    assert "certificate" in sites[0].edges()[secure.id]["reason"]


def test_our_manual_works_even_in_the_sandbox(lab, browser):
    run(REPOSITORY / "specs/guides/build", lab.folder / "manual")
    server = edge(lab)
    site = Site(lab.peer(), [server], {}, label="manual")
    page = browser()
    page.goto(site.at(server))
    page.get_by_role("navigation").get_by_role("link", name="Publish a site").click()
    page.get_by_role("heading", name="Publish a site").wait_for()


def printed_link(site):
    lines = site.owner.cli("site", "status", site.label).stdout.splitlines()
    [link] = [it.split()[1] for it in lines if it.startswith("link ")]
    return link


def test_the_builds_of_vite_and_mkdocs_work_unchanged_at_the_printed_link(lab, browser):
    modules = Path(os.environ["LAB_VITE"], "node_modules")
    create = [modules / ".bin/create-vite", "react", "--template", "react", "--no-interactive"]
    run(*create, cwd=lab.folder)
    (lab.folder / "react/node_modules").symlink_to(modules)
    run(modules / ".bin/vite", "build", "--outDir", "../app", cwd=lab.folder / "react")
    pages = {"docs/index.md": "# Zoo", "docs/animals.md": "# Animals\n\nThe aardvark digs."}
    write(lab.folder, pages | {"mkdocs.yml": "site_name: Zoo\ntheme: material"})
    run("mkdocs", "build", "--site-dir", "zoo", cwd=lab.folder)
    server = edge(lab)
    owner = lab.peer()
    app = Site(owner, [server], {}, "--spa", label="app")
    zoo = Site(owner, [server], {}, label="zoo")
    page = browser()

    # The last is the sandboxed address, which readers may have saved.
    links = [printed_link(app), printed_link(app) + "users/7", app.at(server) + "users/7"]
    for visits, link in enumerate(links, 1):
        page.goto(link, wait_until="commit")
        page.get_by_role("button", name="Count is 0").click()
        page.get_by_role("button", name="Count is 1").wait_for()
        page.evaluate("Promise.all([...document.images].map((it) => it.decode()))")
        assert page.evaluate("localStorage.visits = +(localStorage.visits ?? 0) + 1") == visits
    assert page.url == app.own(server) + "users/7"

    page.goto(printed_link(zoo), wait_until="commit")
    page.get_by_placeholder("Search").click()
    page.get_by_text("Type to start searching").wait_for()
    page.keyboard.type("aardvark")
    page.locator(".md-search-result__link").click()
    page.wait_for_url(zoo.own(server) + "animals/**")
    assert page.evaluate("localStorage.visits") is None


def test_no_reader_is_sent_to_an_edge_at_which_the_site_cannot_work(lab, browser):
    walled = edge(lab)
    close_ports(walled.host, "18100-18199")
    far = edge(lab, lab.server(Link(rtt_ms=100)))
    site = Site(lab.peer(), [walled], {"index.html": "plain"})
    link = printed_link(site)
    page = browser()
    page.goto(link, wait_until="commit")
    page.wait_for_url(site.at(walled))

    script = {"app.js": "document.write(localStorage.length, ' stored')"}
    status = site.publish(script | {"index.html": "<script src=app.js></script>"}, "--edges", 2)
    assert status["findings"][0]["code"] == "edge_sandboxed"
    page.goto(link)
    page.get_by_text("needs a port or a domain").wait_for()

    worker = "<script>navigator.serviceWorker.register('/app.js')</script>"
    assert site.publish({"index.html": worker})["edges"][0]["state"] == "serving"
    site.publish({"index.html": "<h1>menu</h1><script src=/app.js></script>"}, code=3)
    page.goto(site.at(walled))
    page.get_by_text("needs a port or a domain").wait_for()
    page.get_by_role("link").click()
    page.get_by_text("menu").wait_for()
    site.publish({"index.html": "plain"})

    far.cli("edge", "allow", site.name)
    site.wait_for([walled, far])
    site.publish({"index.html": "<script src=/app.js></script>"}, code=3)
    assert "origin of its own" in site.edges()[walled.id]["reason"]
    for entrance in (link, site.at(walled)):
        page.goto(entrance, wait_until="commit")
        page.get_by_text("0 stored").wait_for()
        assert page.url == site.own(far)
