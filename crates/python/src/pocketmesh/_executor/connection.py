"""A connection to the daemon's socket that serves many requests.

Unlike httpx, it reads an answer without blocking, so one thread can follow several jobs.
"""

import json
import select
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

import h11  # The parser of httpx, which installs it.
import httpx

from .._transport import TIMEOUT, Endpoint, JsonLines, prefixed, refusal

_READ_BYTES = 64 << 10
_HEADERS = [
    ("Host", "pocketmesh"),
    ("Pocketmesh-Keep-Alive", "1"),
    ("Content-Type", "application/json"),
]


class Connection:
    """It never repeats a request. After an exception, it is closed."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._http = h11.Connection(h11.CLIENT)
        self._lines = JsonLines()
        self._socket = socket.socket(socket.AF_UNIX)
        with self._closing_on_error():
            self._socket.settimeout(TIMEOUT.connect)
            self._socket.connect(str(endpoint.socket))
            self._socket.settimeout(None)

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()

    def is_busy(self) -> bool:
        """Whether more of an answer will come."""
        return self.fileno() >= 0 and self._http.their_state is h11.SEND_BODY

    def is_reusable(self) -> bool:
        # An idle socket is readable only if the daemon has closed it.
        is_idle = self.fileno() >= 0 and self._http.their_state is h11.DONE
        return is_idle and not wait_for_any([self], 0)

    def post(self, path: str, body: object) -> list[Any]:
        """Waits for the first lines of the answer. `read` returns the others."""
        with self._closing_on_error():
            self._send(path, json.dumps(body).encode())
            head = self._next_event(blocks=True)
            if head.status_code >= 300:
                headers = httpx.Headers(list(head.headers))
                raise refusal(head.status_code, headers, b"".join(self._body(blocks=True)))
            for data in self._body(blocks=True):
                if lines := self._lines.feed(data):
                    return lines
            raise ConnectionError("its answer is empty")

    def read(self) -> list[Any]:
        """Returns the lines that have arrived, without waiting."""
        with self._closing_on_error():
            return self._lines.feed(b"".join(self._body(blocks=False)))

    def _send(self, path: str, data: bytes) -> None:
        if self._http.their_state is h11.DONE:
            self._http.start_next_cycle()
        headers = [*_HEADERS, ("Content-Length", str(len(data)))]
        head = h11.Request(method="POST", target=prefixed(path), headers=headers)
        events = (head, h11.Data(data), h11.EndOfMessage())
        self._socket.sendall(b"".join(self._http.send(event) or b"" for event in events))

    def _body(self, *, blocks: bool) -> Iterator[bytes]:
        while self.is_busy() and isinstance(event := self._next_event(blocks=blocks), h11.Data):
            yield event.data

    def _next_event(self, *, blocks: bool) -> Any:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            if not (blocks or wait_for_any([self], 0)):
                break
            data = self._socket.recv(_READ_BYTES)
            if not data:
                raise ConnectionError("it closed the connection")
            self._http.receive_data(data)
        return event

    @contextmanager
    def _closing_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            self.close()
            if isinstance(error, OSError | h11.RemoteProtocolError):
                raise self._endpoint.unavailable(error) from None
            raise


def wait_for_any(connections: Iterable[Connection], seconds: float) -> bool:
    """Returns whether one of the connections has become readable."""
    # `select.select` fails in a process with more than 1,024 open files.
    poller = select.poll()
    for connection in connections:
        poller.register(connection, select.POLLIN)
    return bool(poller.poll(1000 * seconds))
