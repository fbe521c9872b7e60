"""The tests' own web and name servers, and what the tests of exits do again and again."""

import http.server
import json
import os
import pty
import socketserver
import ssl
from contextlib import suppress

import dnslib
import trustme
from lab import MIB, until, write

NAMES = ["www.example.org", "other.example.org"]
ZEROS = bytes(MIB)


class Page(http.server.BaseHTTPRequestHandler):
    """`/` has the visitor's address, and `/N` has N MiB. It echoes a PUT, and refuses a POST."""

    disable_nagle_algorithm = True

    def do_GET(self):
        size = self.path[1:]
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        with suppress(OSError):
            for piece in (
                [ZEROS] * int(size) if size.isdigit() else [self.client_address[0].encode()]
            ):
                self.wfile.write(piece)

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.send_error(413)

    def log_message(self, *_):
        pass


class Web(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, port, tls=None):
        super().__init__(("", port), Page)
        self.tls = tls
        self.visitors = []

    def finish_request(self, request, address):
        self.visitors.append(address[0])
        with suppress(OSError):
            if self.tls:
                request = self.tls.wrap_socket(request, server_side=True)
            super().finish_request(request, address)
            if self.tls:
                request.unwrap()


class Names(socketserver.UDPServer):
    """Each name has a list of answers, of which the last one stays. `ipv6` never changes."""

    def __init__(self, answers):
        super().__init__(("127.0.0.1", 53), None)
        self.answers = answers
        self.ipv6 = {}
        self.asked = []

    def finish_request(self, request, address):
        query = dnslib.DNSRecord.parse(request[0])
        name = str(query.q.qname).rstrip(".")
        self.asked.append(name)
        reply = query.reply()
        if query.q.qtype == dnslib.QTYPE.A and (answers := self.answers.get(name)):
            for ip in (answers.pop(0) if answers[1:] else answers[0]).split():
                reply.add_answer(dnslib.RR(name, rdata=dnslib.A(ip)))
        if query.q.qtype == dnslib.QTYPE.AAAA:
            for ip in self.ipv6.get(name, []):
                reply.add_answer(dnslib.RR(name, dnslib.QTYPE.AAAA, rdata=dnslib.AAAA(ip)))
        request[1].sendto(reply.pack(), address)


class Scene:
    """A relay, a web server, and an exit and its client, each with its own name server."""

    def __init__(self, lab, exit_host, client_host):
        self.lab = lab
        write(lab.folder, {"resolv.conf": "nameserver 127.0.0.1\n"})
        lab.mount("--bind", lab.folder / "resolv.conf", "/etc/resolv.conf")
        authority = trustme.CA()
        authority.cert_pem.write_to_path(lab.folder / "root.pem")
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        authority.issue_cert(*NAMES).configure_cert(tls)
        self.site = lab.server()
        self.web = lab.serve(self.site, lambda: Web(80))
        self.secure = lab.serve(self.site, lambda: Web(443, tls))
        self.answers = {name: [self.site.ip] for name in NAMES}
        self.names = [lab.serve(it, lambda: Names(self.answers)) for it in (exit_host, client_host)]
        lab.peer()
        self.exit = lab.peer(exit_host)
        self.client = lab.peer(client_host)
        until(lambda: self.exit.json("status")["reach"]["nat"] != "unknown")

    def open(self, *flags, allow=None):
        enable(self.exit)
        self.exit.cli("exit", "allow", allow or self.client.id)
        return proxy(self.client, "--via", self.exit.id, *flags)

    def command(self, url, *flags, via="socks5h://127.0.0.1:1080"):
        return ["curl", "-sS", "--cacert", self.lab.folder / "root.pem", "-x", via, *flags, url]

    def curl(self, *args, **options):
        """The page, or None."""
        ran = self.client.host.run(*self.command(*args, **options), code=None)
        return None if ran.returncode else ran.stdout


def enable(peer, answer=b"y\n", code=0):
    """Types the command and the answer in a terminal."""
    keyboard, terminal = pty.openpty()
    os.write(keyboard, answer)
    command = peer.command("exit", "enable")
    options = {"stdin": terminal, "stderr": terminal}
    assert peer.lab.spawn(peer.host, "setsid", "--ctty", *command, **options).wait() == code
    screen = os.read(keyboard, 65536).decode()
    os.close(keyboard)
    os.close(terminal)
    return screen


def proxy(peer, *flags):
    process = peer.lab.spawn(peer.host, *peer.command("proxy", *flags, "--json"))
    process.terms = json.loads(process.stdout.readline())["listening"]
    return process
