"""Runs the calls of a chunk, and writes their answers. specs/protocol/executor.md §3."""

import binascii
import functools
import io
import os
import pickle
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any

from . import plain, rebuild, variables
from .folders import Workspace
from .pieces import Loader
from .site import INITIALIZER, IS_GUARDED, SITE, ZONE, load_from_site

NONCE_BYTES = 15
"""Before the calls. By them, an executor knows its job again. They fill whole digits of base64."""

PRINTED_BYTES_MAX = 64 << 10
"""How much of what a chunk prints comes back, for each stream. The end is kept."""

Encode = Callable[[object], bytes]


class _Tail(io.RawIOBase):
    """Keeps the end of a stream. Libraries hold on to streams, so it outlives its chunk."""

    def __init__(self) -> None:
        self._kept = bytearray()

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 2

    def write(self, data: Any) -> int:
        self._kept += data
        del self._kept[:-PRINTED_BYTES_MAX]
        return len(data)

    def take(self) -> str:
        text = self._kept.decode(errors="replace")
        self._kept.clear()
        return text


_STDOUT = _Tail()
_STDERR = _Tail()


def sandboxed() -> None:
    """Answers the one chunk on standard input."""
    output = sys.stdout.buffer
    _capture()
    _set_clock()
    variables.watch()
    workspace = Workspace()
    output.write(_run(sys.stdin.buffer.read(), plain.encode, workspace))
    output.flush()


def _set_clock() -> None:
    # All tasks of a job start at the same time, which calls may take as a seed. Sleeping is free.
    time.sleep(int.from_bytes(os.urandom(4)) / 2**32)
    if os.path.exists(os.path.join(SITE, ZONE)):
        from . import zone

        zone.install()
    if parser := sys.modules.get("dateutil.parser"):
        # pandas imported it in the warm-up, in 1970. So it would read the year `25` as 1925.
        parser.DEFAULTPARSER.info = parser.parserinfo()


def resident() -> None:
    """Answers chunks until the daemon closes standard input: specs/protocol/native.md."""
    # A library that uses descriptor 0 or 1 directly must not get between the frames.
    requests = os.fdopen(os.dup(0), "rb")
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    _capture()
    _set_zone()
    variables.watch()
    workspace = Workspace()
    encode = plain.encode if IS_GUARDED else _pickle
    while head := requests.read(8):
        answer = _run(requests.read(int.from_bytes(head, "little")), encode, workspace)
        answers.writelines([len(answer).to_bytes(8, "little"), answer])
        answers.flush()


def _set_zone() -> None:
    path = os.path.join(SITE, ZONE)
    if "TZ" in os.environ or not os.path.exists(path):
        return
    os.environ["TZ"] = f":{path}"
    if hasattr(sys, "getandroidapilevel"):
        # Its C library reads no such file. The last line has the zone's present rule.
        with open(path, "rb") as file:
            os.environ["TZ"] = file.read().splitlines()[-1].decode()
    time.tzset()


def _pickle(value: object) -> bytes:
    import cloudpickle

    if isinstance(value, BaseException) and type(value).__reduce__ is BaseException.__reduce__:
        value = _Exception(value)
    return bytes(cloudpickle.dumps(value))


class _Exception:
    """Is unpickled as the exception, even if its class has a constructor with other arguments."""

    def __init__(self, error: BaseException) -> None:
        self._error = error

    def __reduce__(self) -> tuple[object, ...]:
        return rebuild.exception, (type(self._error), self._error.args), vars(self._error)


def _capture() -> None:
    def text(tail: Any) -> io.TextIOWrapper:
        return io.TextIOWrapper(tail, "utf-8", "backslashreplace", write_through=True)

    sys.stdout = text(_STDOUT)
    sys.stderr = text(_STDERR)
    # An error outside of all calls ends the task, and the requester then reads the real stream.
    sys.excepthook = lambda _, error, __: traceback.print_exception(error, file=sys.__stderr__)


def _run(line: bytes, encode: Encode, workspace: Workspace) -> bytes:
    calls = pickle.loads(binascii.a2b_base64(line)[NONCE_BYTES:])
    loader = Loader()
    answers: list[object] = []
    seconds = 0.0
    workspace.enter()
    for pieces, keywords in calls:
        try:
            _initialize()
            function, *values = loader.load(pieces)
            named = dict(zip(keywords, values, strict=False))
            # Loading imports modules, once. That says nothing about further calls.
            began = time.perf_counter()
            try:
                answers.append(encode(function(*values[len(named) :], **named)))
            finally:
                seconds += time.perf_counter() - began
        except BaseException as error:
            answers.append(_raised(error, encode))
    report = workspace.leave() | {"variables": variables.take()}
    report = {name: field for name, field in report.items() if field}
    return plain.encode((answers, seconds, _STDOUT.take(), _STDERR.take(), report))


@functools.cache
def _initialize() -> None:
    """Runs the initializer once in a process. If that raises, the next call tries again."""
    if pieces := load_from_site(INITIALIZER):
        with rebuild.keeping_globals():
            initializer, *arguments = Loader().load(pieces)
        initializer(*arguments)


def _raised(error: BaseException, encode: Encode) -> tuple[bytes, str, str]:
    described = traceback.TracebackException.from_exception(error)
    ours = os.path.dirname(__file__)
    described.stack[:] = [frame for frame in described.stack if not frame.filename.startswith(ours)]
    if isinstance(error, MemoryError) and type(error).__module__.startswith("numpy"):
        # numpy's subclass cannot be found by its name.
        error = MemoryError(str(error))
    try:
        encoded = encode(error)
    except Exception:
        encoded = encode(None)
    summary = "".join(described.format_exception_only()).strip()
    return encoded, summary, "".join(described.format()).replace(f'"{SITE}/', '"')
