"""Runs the calls of a chunk, and writes their answers. specs/protocol/executor.md §3."""

import binascii
import io
import os
import pickle
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any, BinaryIO

from . import imports, misses, plain, rebuild, state, variables
from .folders import Workspace
from .pieces import Loader
from .site import INITIALIZER, IS_GUARDED, SITE, ZONE, load_from_site

NONCE_BYTES = 15
"""Before the calls. By them, an executor knows its job again. They fill whole digits of base64."""

STDERR_BYTES_MAX = 64 << 10
"""How much of a chunk's standard error comes back. The end is kept."""

Encode = Callable[[object], bytes]


class _Tail(io.RawIOBase):
    """Keeps the end of a stream. Libraries hold on to streams, so it outlives its chunk."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._kept = bytearray()

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 2

    def write(self, data: Any) -> int:
        self._kept += data
        del self._kept[: -self._bytes_max]
        return len(data)

    def take(self) -> str:
        text = self._kept.decode(errors="replace")
        self._kept.clear()
        return text


# What calls print may be their result, so only the limit on output bounds it.
_STDOUT = _Tail(sys.maxsize)
_STDERR = _Tail(STDERR_BYTES_MAX)


def sandboxed() -> None:
    """Answers the one chunk on standard input."""
    output = sys.stdout.buffer
    _capture()
    _set_clock()
    variables.watch()
    output.writelines(_Process(plain.encode).run(sys.stdin.buffer.read()))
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
    process = _Process(plain.encode if IS_GUARDED else _pickle)
    while head := requests.read(8):
        _send(answers, process.run(requests.read(int.from_bytes(head, "little"))))


def _send(file: BinaryIO, parts: list[bytes]) -> None:
    file.writelines([sum(map(len, parts)).to_bytes(8, "little"), *parts])
    file.flush()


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


class _Process:
    """What lasts from one chunk to the next."""

    def __init__(self, encode: Encode) -> None:
        self._encode = encode
        self._workspace = Workspace()
        imports.watch()
        self._loader = Loader(self._workspace.importing)
        self._initializer = load_from_site(INITIALIZER)

    def run(self, line: bytes) -> list[bytes]:
        """Returns the parts of the task's output."""
        calls = pickle.loads(memoryview(binascii.a2b_base64(line))[NONCE_BYTES:])
        answers: list[object] = []
        drawn: list[object] = []
        seconds = 0.0
        if not self._loader.begin_chunk(calls[0][0]):
            misses.clear()
        self._workspace.enter()
        for pieces, keywords in calls:
            try:
                with imports.calling():
                    self._initialize()
                    function, *values = self._loader.load(pieces)
                    named = dict(zip(keywords, values, strict=False))
                    # Loading imports modules, once. That says nothing about further calls.
                    began = time.perf_counter()
                    try:
                        answers.append(self._encode(function(*values[len(named) :], **named)))
                    finally:
                        seconds += time.perf_counter() - began
                        drawn += self._loader.drawn_from()
                        state.note_unset()
            except BaseException as error:
                answers.append(_raised(error, self._encode))
        report = self._workspace.leave() | {
            "variables": variables.read(),
            "lists_variables": bool(misses.of("listing")),
            "modules": imports.missed(),
            "refusals": misses.of("refusal")[:1],
            "drawn": drawn,
        }
        report = {name: field for name, field in report.items() if field}
        return _output(answers, seconds, _STDOUT.take(), _STDERR.take(), report)

    def _initialize(self) -> None:
        """Runs the initializer once. If that raises, the next call tries again."""
        if self._initializer:
            initializer, *arguments = self._loader.load(self._initializer)
            with self._loader.initializing(), imports.calling():
                initializer(*arguments)
            misses.make_lasting()
            self._initializer = None


def _output(answers: list[object], *rest: object) -> list[bytes]:
    """The parts of `plain.encode((answers, *rest))`, which would copy each result twice."""
    parts = [plain.HEAD.pack(b"t", 1 + len(rest)), plain.HEAD.pack(b"l", len(answers))]
    for answer in answers:
        if isinstance(answer, bytes):
            parts += plain.HEAD.pack(b"b", len(answer)), answer
        else:
            parts.append(plain.encode(answer))
    return [*parts, *map(plain.encode, rest)]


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
