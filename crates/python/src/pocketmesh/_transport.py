"""Finds the daemon and decodes its answers, for the blocking and the asyncio client alike."""

import json
import os
import shlex
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

import httpx

from ._errors import ApiError, DaemonUnavailable, Error

TIMEOUT = httpx.Timeout(None, connect=20)
"""Only connecting is limited: compiling takes minutes, and a job may wait for days."""

_VERSION = "0.7.0"
"""Not read from the package's metadata, which a copy of the sources lacks."""


@dataclass(frozen=True)
class Endpoint:
    """Where a daemon listens: on a Unix socket, or on a port."""

    url: str
    advice: str
    """What to do if it does not answer."""
    socket: str | None = None
    headers: dict[str, str] = field(default_factory=dict, repr=False)

    @classmethod
    def find(
        cls, data_dir: str | os.PathLike[str] | None, url: str | None, token: str | None
    ) -> Self:
        if url and token and data_dir is None:
            headers = {"Authorization": f"Bearer {token.strip()}"}
            return cls(url.strip(), "compare the URL with the daemon's api.url", headers=headers)
        if url is not None or token is not None:
            raise ValueError("give either `data_dir`, or both `url` and `token`")
        folder = Path(data_dir or _default_folder()).expanduser().absolute()
        try:
            # The daemon writes this file if the folder's path is too long for a socket.
            socket = os.fsdecode((folder / "api.path").read_bytes())
            # After a reboot, another user may have made a folder with the recorded name.
            if Path(socket).parent.lstat().st_uid != folder.stat().st_uid:
                raise PermissionError(socket)
        except OSError:
            socket = str(folder / "api.sock")
        advice = f"start it with `pocketmesh daemon --data-dir {shlex.quote(str(folder))}`"
        return cls("http://pocketmesh", advice, socket)

    def unavailable(self, why: object) -> DaemonUnavailable:
        return DaemonUnavailable(f"the daemon does not answer ({why}): {self.advice}")


def _default_folder() -> str:
    base = os.environ.get("XDG_DATA_HOME", "")
    if not os.path.isabs(base):
        base = "~/.local/share"
    return os.environ.get("POCKETMESH_HOME") or f"{base}/pocketmesh"


def prefixed(path: str) -> str:
    """Returns a path that only a daemon of this release knows. specs/protocol/api.md §1."""
    return path if path == "/v1/stop" else f"/{_VERSION}/{path.lstrip('/')}"


def refusal(status: int, headers: httpx.Headers, body: bytes) -> Error:
    """Returns the exception that an unsuccessful response describes."""
    try:
        failure = json.loads(body)["error"]
        if status == httpx.codes.NOT_FOUND and "pocketmesh-version" not in headers:
            return Error(
                "the daemon is of another release than this package: upgrade the older one, and "
                "restart the daemon"
            )
        return ApiError(failure["code"], failure["message"])
    except (ValueError, KeyError, TypeError):
        return Error(f"HTTP status {status}: is this the address of a pocketmesh daemon?")


class JsonLines:
    """Decodes one value per line. httpx would also split at U+2028, which JSON leaves as it is."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, chunk: bytes) -> list[Any]:
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        return [json.loads(line) for line in lines]
