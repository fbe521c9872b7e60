"""Sites in a real browser. specs/sites.md §3 and §5."""

import base64
import hashlib
import os

import trustme
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from lab import MIB, REPOSITORY, Link, run
from sites import Site, edge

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
    assert page.url == site.at(near) + "index.html?a=1#b"
    assert max(int(it.split()[1].split("-")[0]) for it in ranges) > MIB

    owner.kill()
    near.kill()
    page.goto(entrance, wait_until="commit")
    assert_works(page)
    assert page.url == site.at(middle)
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
    page.get_by_role("heading", name="Mesh", level=1).wait_for()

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
