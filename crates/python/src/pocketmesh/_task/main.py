"""Runs the calls of a chunk, and writes their answers. specs/executor.md §3."""

import binascii
import io
import os
import pickle
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any

from . import plain, rebuild

NONCE_BYTES = 15
"""Before the calls. By them, an executor knows its job again. They fill whole digits of base64."""

PRINTED_BYTES_MAX = 64 << 10
"""How much of what a chunk prints comes back, for each stream. The end is kept."""

SITE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
"""The folder with the job's modules and shared values."""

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
    os.chdir("/in")
    _capture()
    output.write(_run(sys.stdin.buffer.read(), plain.encode))
    output.flush()


def resident() -> None:
    """Answers chunks until the daemon closes standard input: specs/native.md."""
    # A library that uses descriptor 0 or 1 directly must not get between the frames.
    requests = os.fdopen(os.dup(0), "rb")
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    _capture()
    while head := requests.read(8):
        os.chdir(os.path.dirname(SITE))
        answer = _run(requests.read(int.from_bytes(head, "little")), _pickle)
        answers.writelines([len(answer).to_bytes(8, "little"), answer])
        answers.flush()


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


def _run(line: bytes, encode: Encode) -> bytes:
    calls = pickle.loads(binascii.a2b_base64(line)[NONCE_BYTES:])
    functions: dict[bytes | str, Any] = {}
    answers: list[object] = []
    seconds = 0.0
    for (function, *pieces), keywords in calls:
        try:
            if function not in functions:
                functions[function] = _load(function)
            values = [_load(piece) for piece in pieces]
            named = dict(zip(keywords, values, strict=False))
            # Loading imports modules, once. That says nothing about further calls.
            began = time.perf_counter()
            try:
                answers.append(encode(functions[function](*values[len(named) :], **named)))
            finally:
                seconds += time.perf_counter() - began
        except BaseException as error:
            answers.append(_raised(error, encode))
    return plain.encode((answers, seconds, _STDOUT.take(), _STDERR.take()))


def _load(piece: bytes | str) -> Any:
    if isinstance(piece, bytes):
        return pickle.loads(piece)
    with open(os.path.join(SITE, piece), "rb") as file:
        return pickle.load(file)


def _raised(error: BaseException, encode: Encode) -> tuple[bytes, str, str]:
    described = traceback.TracebackException.from_exception(error)
    ours = os.path.dirname(__file__)
    described.stack[:] = [frame for frame in described.stack if not frame.filename.startswith(ours)]
    try:
        encoded = encode(error)
    except Exception:
        encoded = encode(None)
    summary = "".join(described.format_exception_only()).strip()
    return encoded, summary, "".join(described.format()).replace(f'"{SITE}/', '"')
