"""The executor's connection to its daemon, which it starts if the user wants that."""

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any, TypeVar

from .._binary import find_binary
from .._errors import ApiError, DaemonUnavailable
from .._sync import Client
from ..types import TrustedDevice
from .display import is_notebook, say

T = TypeVar("T")

RETRY_SECONDS = 0.25


class Daemon:
    """A client that knows its daemon's settings, and what it has uploaded."""

    def __init__(self, place: Client | str | os.PathLike[str] | None, start: bool | None) -> None:
        self.client = place if isinstance(place, Client) else Client(place)
        try:
            self.client.status()
        except DaemonUnavailable as error:
            if isinstance(place, Client):
                raise
            if not (_user_agrees() if start is None else start):
                raise DaemonUnavailable(f"{error}, or use `Executor(start_daemon=True)`") from None
            _start(place)
            # Only now does the folder say where the socket is.
            self.client = Client(place)
        settings = self.client.get("/v1/config")["settings"]
        self.settings = {row["key"]: row["value"] or row["default"] for row in settings}
        self._blobs: dict[str, tuple[bytes, dict[str, Any]]] = {}
        self._hashed: dict[str, dict[str, Any]] = {}
        self._is_away = False

    def trusted(self) -> list[TrustedDevice]:
        """The devices that the user trusts."""
        devices = self.client.get("/v1/trust")["trusted"]
        return [device for device in devices if not device["suspended"]]

    def files(self, files: dict[str, bytes], hashed: dict[str, bytes]) -> list[dict[str, Any]]:
        """Uploads the files that the last job did not have, and lists all for a job.

        Each path of `hashed` has the hash of its file, so those bytes need not be kept.
        """
        self._blobs = {path: old for path, old in self._blobs.items() if files.get(path) == old[0]}
        for path, data in files.items():
            if path not in self._blobs:
                self._blobs[path] = data, self.client._file(data, path=path)
        self._hashed = {
            path: self._hashed.get(path) or self.client._file(data, path=path)
            for path, data in hashed.items()
        }
        return [*(entry for _, entry in self._blobs.values()), *self._hashed.values()]

    def forget_uploads(self) -> None:
        self._blobs = {}
        self._hashed = {}

    def will_pass(self, error: Exception) -> bool:
        """Whether to try again later. Says once that the daemon is away."""
        if isinstance(error, DaemonUnavailable):
            if not self._is_away:
                say(f"{error}. The calls go on when it is back")
            self._is_away = True
            return True
        return isinstance(error, ApiError) and error.code == "busy"

    def has_answered(self) -> None:
        self._is_away = False

    def patiently(self, request: Callable[[Client], T]) -> T:
        """Repeats a request until the daemon answers it."""
        while True:
            try:
                return request(self.client)
            except Exception as error:
                if not self.will_pass(error):
                    raise
                time.sleep(RETRY_SECONDS)


def _user_agrees() -> bool:
    if answer := os.environ.get("POCKETMESH_AUTOSTART"):
        return answer == "1"
    on_terminal = all(stream and stream.isatty() for stream in (sys.stdin, sys.stdout))
    if not (on_terminal or is_notebook()):
        return False
    try:
        answer = input("No pocketmesh daemon runs. Start one that works only for you? [Y/n] ")
    except (EOFError, NotImplementedError):
        return False
    return answer.strip().lower() in ("", "y", "yes")


def _start(folder: str | os.PathLike[str] | None) -> None:
    binary = find_binary()
    if binary is None:
        raise DaemonUnavailable("cannot start a daemon: put the binary `pocketmesh` on the PATH")
    where = ["--data-dir", os.fspath(folder)] if folder else []
    command = [binary, *where, "daemon", "--detach", "--private"]
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if ended.returncode:
        raise DaemonUnavailable(f"cannot start a daemon: {ended.stderr.strip()}")
    stop = shlex.join(["pocketmesh", *where, "stop"])
    say(f"started a daemon that works only for you and your fleet. `{stop}` ends it")
