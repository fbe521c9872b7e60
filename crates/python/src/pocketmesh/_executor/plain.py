"""Reads plain data from strangers, in time and memory that are proportional to its length.

It never unpickles. specs/protocol/executor.md §4 has the format and its bounds.
"""

import struct
import time
from collections.abc import Callable, Iterator
from typing import Any

from .._errors import BadResult
from .._task.instances import has_identity, is_model
from .._task.plain import DEPTH_MAX, HEAD
from . import forms, instances
from .blocks import Blocks, opened
from .display import printable

_INTEGER_BYTES_MAX = 256 << 10
"""Comparing an integer with a `Decimal` takes quadratic time."""

_HASHING_SECONDS = 1.0
"""The processor time for filling the sets and dicts of one result, ..."""
_KEY_SECONDS = 20e-6
"""... and what each key adds to it. An honest key takes about a microsecond."""

_DISTRIBUTIONS_MAX = 1000
"""scipy generates code for each, which takes a millisecond and few bytes to ask for."""

_ATOMS: dict[bytes, Callable[[bytes], object]] = {
    b"n": {b"": None}.__getitem__,
    b"?": {b"\0": False, b"\1": True}.__getitem__,
    b"i": lambda data: int.from_bytes(data, "little", signed=True),
    b"f": lambda data: struct.unpack("<d", data)[0],
    b"F": lambda data: list(struct.unpack(f"<{len(data) // 8}d", data)),
    b"u": lambda data: data.decode(errors="surrogatepass"),
    b"b": bytes,
}


def decode(data: bytes | Blocks, classes: forms.Classes) -> Any:
    """Raises nothing but `BadResult`."""
    try:
        return _Reader(data, classes).whole()
    except Exception as error:
        raise BadResult(f"a result was refused: {printable(str(error)[:300])}") from None


class _Reader:
    def __init__(self, data: bytes | Blocks, classes: forms.Classes) -> None:
        self._len = len(data)
        self._file = opened(data)
        self._at = 0
        self._classes = classes
        self._hashing_seconds = _HASHING_SECONDS
        self._distributions = 0
        self._shared: list[object] = []
        self._last_shared_at = -1

    def whole(self) -> object:
        value = self._value(0)
        if self._shared and isinstance(value, BaseException):
            raise ValueError("an exception would change after its text was checked")
        # The list grows meanwhile. Its objects are linked last, because hashing or printing a
        # graph can take exponential time.
        links: list[Any] = [self._value(0) for _ in self._shared]
        for shared, attributes in zip(self._shared, links, strict=True):
            if type(attributes) is not dict:
                raise ValueError("it is not plain data")
            instances.fill(shared, attributes)
            instances.check_fields(shared)
        if self._at != self._len:
            raise ValueError("bytes follow its end")
        return value

    def _take(self, count: int) -> bytes:
        self._at += count
        if self._at > self._len:
            raise ValueError("it ends early")
        return self._file.read(count)

    def _value(self, depth: int) -> object:
        if depth > DEPTH_MAX:
            raise ValueError(f"it is nested more than {DEPTH_MAX} deep")
        tag, count = HEAD.unpack(self._take(HEAD.size))
        if tag == b"i" and count > _INTEGER_BYTES_MAX:
            raise ValueError("an integer has more than two million bits: return its bytes")
        if tag in _ATOMS:
            return _ATOMS[tag](self._take(count))
        if tag == b"r":
            self._last_shared_at = self._at
            return self._shared[count]
        if tag not in b"ltszdo":
            raise ValueError("it is not plain data")
        start = self._at
        items = [self._value(depth + 1) for _ in range(count)]
        match tag:
            case b"l":
                return items
            case b"t":
                return tuple(items)
            case b"s":
                return set(self._keys(items))
            case b"z":
                return frozenset(self._keys(items))
            case b"d":
                return dict(zip(self._keys(items[: count // 2]), items[count // 2 :], strict=True))
        value = self._form(items)
        if self._last_shared_at > start and is_model(type(value)):
            raise ValueError("a model would change after it was checked")
        return value

    def _form(self, items: list[Any]) -> object:
        # An array would compare each of its items with a name.
        if not items or type(items[0]) is not str:
            raise ValueError("it is not plain data")
        match items:
            case ["shared", str(label), dict(attributes)]:
                if has_identity(kind := self._classes.find(label, object)):
                    self._last_shared_at = self._at
                    self._shared.append(object.__new__(kind))
                    instances.fill(self._shared[-1], attributes)
                    return self._shared[-1]
            case ["scipy", "distribution" | "fit", *_]:
                self._distributions += 1
                if self._distributions > _DISTRIBUTIONS_MAX:
                    raise ValueError("it has too many distributions: return their parameters")
        return forms.build(items, self._classes)

    def _keys(self, keys: list[object]) -> Iterator[object]:
        """The hash of a number is no secret, so a forger can make a table take quadratic time."""
        deadline = time.thread_time() + self._hashing_seconds
        for key in keys:
            yield key
            deadline += _KEY_SECONDS
            self._hashing_seconds = deadline - time.thread_time()
            if self._hashing_seconds < 0:
                raise ValueError("too many of its keys collide")
