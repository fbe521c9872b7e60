"""Every kind of transfer on every kind of line, beside curl. specs/performance.md has the table.

One device is on the line, and its partners have fast ones. Afterwards, curl moves the bytes that
must cross the line. With `-n 6`, six cells run side by side.
"""

import http.server
import random
import time
from contextlib import contextmanager

import pytest
from exits import Scene
from jobs import start_relay
from lab import CABLE, DSL, FAR, MIB, MOBILE, Link, sized, write
from sites import Site, open_to_browsers
from wasmtime import wat2wasm

FIBRE = Link(rtt_ms=10)
LINES = {
    "cable": CABLE,
    "DSL": DSL,
    "mobile": MOBILE,
    "far": FAR,
    "relay": DSL._replace(is_symmetric=True),
    "bad": Link(256, 256, rtt_ms=100, queue_ms=500, loss_pct=5),
}
PARTNERS = 3
# A transfer would fill its line for this long, unless that takes more than these bytes.
SECONDS = sized(0.3, 40)
BYTES_MAX = 48 * MIB
BLAME = ["not answer", "silent", "--replace", "tell its owner"]


class Sink(http.server.BaseHTTPRequestHandler):
    """Takes any upload, and `/N` has N bytes."""

    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(bytes(int(self.path[1:])))

    def log_message(self, *_):
        pass


class Cell:
    def __init__(self, lab, name, record):
        self.lab = lab
        self.name = name
        self.link = LINES[name]
        self.host = lab.home(self.link)
        self.record = record

    def partner_host(self):
        """A phone reaches homes only through a relay, which has a column of its own."""
        return self.lab.server(FIBRE) if self.link == MOBILE else self.lab.home(FIBRE)

    def mesh(self, partners=PARTNERS):
        """Returns the peer on the line, and its partners."""
        start_relay(self.lab)
        hosts = [self.host, *(self.partner_host() for _ in range(partners))]
        peers = [self.lab.install(it).start() for it in hosts]
        for peer in peers:
            peer.address_with("/")
        return peers[0], peers[1:]

    def size(self, direction="up"):
        return min(int(getattr(self.link, f"{direction}_kbit") * 125 * SECONDS), BYTES_MAX)

    def noise(self, name, size):
        return write(self.lab.folder, {name: random.randbytes(size)}) / name

    def curl_command(self, size, direction):
        server = self.lab.server(FIBRE)
        self.lab.serve(server, lambda: http.server.HTTPServer(("", 80), Sink))
        flags = ["-T", self.noise("curl", size), "-H", "Expect:"] if direction == "up" else []
        return "curl", "-sSf", "-o", "/dev/null", *flags, f"http://{server.ip}/{size}"

    @contextmanager
    def beside_curl(self, work, size, direction="up"):
        """Measures the body, for which `size` bytes must cross the line."""

        def reading():
            return time.monotonic(), getattr(self.host.router.traffic(), direction)

        def since(before):
            return [now - then for now, then in zip(reading(), before, strict=True)]

        curl = self.curl_command(size, direction)
        before = reading()
        yield
        seconds, moved = since(before)
        for peer in self.lab.peers:
            peer.kill()
        before = reading()
        self.host.run(*curl)
        curl_seconds, curl_moved = since(before)
        figures = f"{seconds / curl_seconds:.2f}, {moved / curl_moved:.2f}"
        self.record("cell", (work, self.name, figures))
        print(f"{work}, {self.name}: {size} bytes in {seconds:.1f} s; curl {curl_seconds:.1f} s")


@pytest.fixture(params=sized(["cable"], list(LINES)))
def cell(lab, request, record_property):
    return Cell(lab, request.param, record_property)


def blameless(peer, *args):
    ran = peer.cli(*args)
    assert not any(it in ran.stderr for it in BLAME), ran.stderr
    return ran.stdout


def empty_job(lab):
    program = wat2wasm('(module (memory (export "memory") 1) (func (export "_start")))')
    folder = write(lab.folder, {"nothing.wasm": program})
    return "run", "--mesh", "--yes", folder / "nothing.wasm"


def rent(owner, keepers):
    for keeper in keepers:
        keeper.cli("keep", "space", "1GiB")
        keeper.cli("keep", "allow", owner.id)
    owner.cli("storage", "init", *(f"--with={it.id}" for it in keepers))


def test_split_input(lab, cell):
    requester, _ = cell.mesh()
    data = cell.noise("data", cell.size())
    split = f"bytes={cell.size() // sized(6, 100)}"
    with cell.beside_curl("a job's split input", cell.size()):
        blameless(requester, *empty_job(lab), "-i", data, "--split", split)


def test_shared_file(lab, cell):
    requester, _ = cell.mesh()
    data = cell.noise("data", cell.size())
    tasks = f"0..{sized(6, 300)}"
    with cell.beside_curl("a job's shared file", cell.size()):
        blameless(requester, *empty_job(lab), "-i", f"{data}:data", "--range", tasks)


def test_large_outputs(cell):
    _, [requester] = cell.mesh(partners=1)
    # With audits, the requester would compute so few outputs itself.
    job = "run", "builtin:textgen", "--mesh", "--yes", "--replicas", 1, "--range", "0..4"
    blameless(requester, *job, "--", "{index}", 10)  # Both compile the program.
    with cell.beside_curl("a worker's outputs", cell.size()):
        text = blameless(requester, *job, "--", "{index}", cell.size() // 4)
    assert len(text) == pytest.approx(cell.size(), rel=0.01)


def test_put(cell):
    owner, keepers = cell.mesh()
    rent(owner, keepers)
    data = cell.noise("data", cell.size())
    with cell.beside_curl("put, three keepers", cell.size()):
        blameless(owner, "storage", "put", data)


def test_get(lab, cell):
    line = cell.host.router
    lab.router(FIBRE).plug(cell.host)
    owner, keepers = cell.mesh()
    rent(owner, keepers)
    data = cell.noise("data", cell.size("down"))
    owner.cli("storage", "put", data)
    owner.stop()
    line.plug(cell.host)
    owner.start().address_with("/")
    with cell.beside_curl("get", cell.size("down"), "down"):
        blameless(owner, "storage", "get", "data", lab.folder / "back")
    assert (lab.folder / "back").read_bytes() == data.read_bytes()


def test_publish(cell):
    owner, edges = cell.mesh()
    for edge in edges:
        open_to_browsers(edge)
    site = Site(owner, edges, {"index.html": "hello"})
    for number in range(20):
        cell.noise(f"{site.label}/{number}.jpg", cell.size() // 20)
    with cell.beside_curl("publish, three edges", cell.size()):
        blameless(owner, "site", "publish", site.folder, "--as", site.label)


def test_download_through_an_exit(lab, cell):
    scene = Scene(lab, cell.host, cell.partner_host())
    scene.open()
    mebibytes = max(cell.size() // MIB, 1)
    with cell.beside_curl("an exit's download", mebibytes * MIB):
        page = scene.curl(f"http://www.example.org/{mebibytes}")
    assert len(page) == mebibytes * MIB
