"""llama.cpp's server on a holder's loopback, and a proxy that records what reaches it."""

import json
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple

from lab import get, until
from lab.hosts import Host
from openai import OpenAI

KEY = "key-of-the-owner"
# SmolLM2's own template has no tools, so llama.cpp would ignore them.
TEMPLATE = """\
{% if tools %}<|im_start|>system
Answer with a call of one of these functions: {{ tools | tojson }}<|im_end|>
{% endif %}
{% for message in messages %}<|im_start|>{{ message.role }}
{{ message.content or '' }}{% for call in message.tool_calls or [] %}<tool_call>
{"name": "{{ call.function.name }}", "arguments": {{ call.function.arguments | tojson }}}
</tool_call>{% endfor %}<|im_end|>
{% endfor %}
{% if add_generation_prompt %}<|im_start|>assistant
{% endif %}"""


class Llama:
    def __init__(self, host: Host, port: int, model: Path, *flags: object) -> None:
        self.host, self.port, self.model, self.flags = host, port, model, flags
        self.url = f"http://127.0.0.1:{port}"
        self.start()

    def start(self) -> None:
        command = ["llama-server", "--model", self.model, "--port", self.port, "--api-key", KEY]
        # With its cache of prompts, two equal requests can get different texts.
        command += ["--no-cache-prompt", "--parallel", 1, "--threads", 1, *self.flags]
        with (self.host.lab.folder / f"llama{self.port}.log").open("a") as log:
            self.process = self.host.lab.spawn(self.host, *command, stderr=log)
        until(self.is_ready)

    def is_ready(self) -> bool:
        assert self.process.poll() is None, "llama-server has ended"
        with self.host.inside(), suppress(ConnectionError):
            return get(f"{self.url}/health").status == 200
        return False

    @contextmanager
    def killed(self) -> Iterator[None]:
        self.process.kill()
        self.process.wait()
        try:
            yield
        finally:
            self.start()

    def slot(self) -> dict:
        with self.host.inside():
            return json.loads(get(f"{self.url}/slots", Authorization=f"Bearer {KEY}").body)[0]

    @contextmanager
    def openai(self) -> Iterator[OpenAI]:
        with self.host.inside(), OpenAI(base_url=f"{self.url}/v1", api_key=KEY) as client:
            yield client


class Request(NamedTuple):
    route: str
    headers: dict[str, str]
    body: str


class Recorder(ThreadingHTTPServer):
    """Passes each request on to a port of its host. Without one, it answers 404."""

    def __init__(self, onward_port: int | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Recording)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.onward_port = onward_port
        self.requests: list[Request] = []


class Recording(BaseHTTPRequestHandler):
    def handle(self) -> None:
        """Takes every method."""
        self.raw_requestline = self.rfile.readline()
        if not self.parse_request():
            return
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = self.rfile.read(int(headers.get("content-length", 0)))
        self.server.requests.append(Request(f"{self.command} {self.path}", headers, body.decode()))
        if self.server.onward_port is None:
            self.send_response_only(404)
            self.end_headers()
            return
        head = [self.requestline, "connection: close", *map(": ".join, headers.items()), "", ""]
        address = "127.0.0.1", self.server.onward_port
        with suppress(ConnectionError), socket.create_connection(address) as onward:
            onward.sendall("\r\n".join(head).encode() + body)
            while piece := onward.recv(1 << 16):
                self.wfile.write(piece)
