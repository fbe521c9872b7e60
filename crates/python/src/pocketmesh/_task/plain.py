"""Writes results as plain data, which a requester can read without trusting it.

specs/protocol/executor.md §4 has the format. `_executor/plain.py` reads it.
"""

import enum
import errno
import functools
import struct
import sys
from collections.abc import Callable
from typing import Any

from . import catalogue, instances
from .site import IS_GUARDED, UNPICKLE_HINT

DEPTH_MAX = 100
"""Far below Python's limit on recursion, so that comparing and printing a result work."""

HEAD = struct.Struct("<cI")
"""The tag of a value, and the number of its bytes or items."""

_CONTAINERS: dict[type, bytes] = {list: b"l", tuple: b"t", set: b"s", frozenset: b"z"}


def _pairs(value: Any) -> tuple[object, ...]:
    return (dict(value),)


def _bounds(value: Any) -> tuple[object, ...]:
    return value.start, value.stop, value.step


def _text(value: Any) -> tuple[object, ...]:
    return (str(value),)


# By name, so that no task pays for importing these modules.
_PARTS: dict[str, Callable[[Any], tuple[object, ...]]] = {
    "builtins.bytearray": lambda value: (bytes(value),),
    "builtins.complex": lambda value: (value.real, value.imag),
    "builtins.range": _bounds,
    "builtins.slice": _bounds,
    "collections.Counter": _pairs,
    "collections.OrderedDict": _pairs,
    "collections.defaultdict": lambda value: (dict(value), repr(value.default_factory)),
    "collections.deque": lambda value: (list(value), value.maxlen),
    "datetime.date": _text,
    "datetime.datetime": _text,
    "datetime.time": _text,
    "datetime.timedelta": lambda value: (value.days, value.seconds, value.microseconds),
    "decimal.Decimal": _text,
    "fractions.Fraction": lambda value: (value.numerator, value.denominator),
    "pathlib.PosixPath": _text,
    "types.SimpleNamespace": lambda value: (vars(value),),
    "uuid.UUID": _text,
}


class _Shared:
    """The objects of a result that keep their identity. Each is written once."""

    def __init__(self) -> None:
        self.numbers: dict[int, int] = {}
        self.links: list[tuple[object, dict[str, object]]] = []
        """Each object, with the attributes that follow the result. So no graph is too deep."""

    def add(self, value: object) -> tuple[object, ...]:
        later = instances.attributes(value)
        # The hash of another object may depend on a name or a number of this one.
        now = {key: later.pop(key) for key in list(later) if type(later[key]) in (str, int, float)}
        self.numbers[id(value)] = len(self.links)
        self.links.append((value, later))
        return "shared", catalogue.label(type(value)), now


def encode(value: object) -> bytes:
    """Raises `TypeError` or `ValueError` if the value is not plain data."""
    out = bytearray()
    shared = _Shared()
    _write(value, out, 0, shared)
    for _, attributes in shared.links:
        _write(attributes, out, 0, shared)
    return bytes(out)


def _write(value: Any, out: bytearray, depth: int, shared: _Shared | None) -> None:
    if depth > DEPTH_MAX:
        reason = f"the result is nested more than {DEPTH_MAX} deep, or contains itself"
        raise ValueError(f"{reason}. {UNPICKLE_HINT}" if IS_GUARDED else reason)
    kind = type(value)
    if kind is float:
        tag, data = b"f", struct.pack("<d", value)
    elif kind is int:
        tag, data = b"i", value.to_bytes(value.bit_length() // 8 + 1, "little", signed=True)
    elif kind is bytes:
        tag, data = b"b", value
    elif kind is str:
        tag, data = b"u", value.encode(errors="surrogatepass")
    elif kind is bool:
        tag, data = b"?", bytes([value])
    elif value is None:
        tag, data = b"n", b""
    elif kind is list and set(map(type, value)) == {float}:
        tag, data = b"F", struct.pack(f"<{len(value)}d", *value)
    elif shared and id(value) in shared.numbers:
        out += HEAD.pack(b"r", shared.numbers[id(value)])
        return
    else:
        if kind in _CONTAINERS:
            tag, items = _CONTAINERS[kind], value
        elif kind is dict:
            tag, items = b"d", (*value, *value.values())
        else:
            tag, items = b"o", _take_apart(value, shared)
            # The reader checks these at once, so their parts cannot follow later.
            if items[0] == "exception" or (items[0] == "instance" and instances.is_model(kind)):
                shared = None
        out += HEAD.pack(tag, len(items))
        for item in items:
            _write(item, out, depth + 1, shared)
        return
    out += HEAD.pack(tag, len(data))
    out += data


def _take_apart(value: Any, shared: _Shared | None) -> tuple[object, ...]:
    """Returns the name of a form, and the parts from which the reader builds it."""
    kind = type(value)
    name = f"{kind.__module__.partition('.')[0]}.{kind.__name__}"
    if name in _PARTS:
        return name, *_PARTS[name](value)
    numpy = sys.modules.get("numpy")
    if numpy and name == "numpy.ndarray" and value.dtype != object:
        if (wide := _widened(numpy, value.dtype)) is not value.dtype:
            value = value.astype(wide)
        return "array", _dtype(value.dtype), value.shape, value.tobytes()
    if numpy and isinstance(value, numpy.generic):
        return "scalar", numpy.asarray(value)
    if name.startswith("pandas."):
        from . import frames

        if parts := frames.take_apart(value):
            return "pandas", *parts
    if name.startswith(("numpy.", "scipy.")):
        from . import science

        library = name.partition(".")[0]
        if parts := (science.of_numpy if library == "numpy" else science.of_scipy)(value):
            return library, *parts
    label = catalogue.label(kind)
    if isinstance(value, enum.Enum):
        return "enum", label, value.value if isinstance(value, enum.Flag) else value.name
    if isinstance(value, tuple) and hasattr(kind, "_make"):
        return "namedtuple", label, tuple(value)
    if isinstance(value, BaseException):
        # Only `__reduce__` has the file name of an `OSError`.
        args = value.__reduce__()[1] if kind.__module__ == "builtins" else value.args
        if isinstance(value, OSError) and value.errno and value.errno in errno.errorcode:
            # WASI has its own numbers.
            args = (errno.errorcode[value.errno], *args[1:])
        attributes = {key: _or_repr(item) for key, item in vars(value).items()}
        return "exception", label, tuple(map(_or_repr, args)), attributes
    if instances.is_plain(kind):
        if shared and instances.has_identity(kind):
            return shared.add(value)
        return "instance", label, instances.contents(value), instances.attributes(value)
    if kind is functools.partial and not value.args:
        return "function", _function(value.func), value.keywords
    return "function", _function(value), {}


def _function(value: Any) -> str:
    """Models have functions and types as parameters."""
    if not (callable(value) and hasattr(value, "__name__")):
        raise not_plain(f"a value of the type `{type(value).__name__}`")
    name = f"{getattr(value, '__module__', '')}:{value.__name__}"
    if not catalogue.has_function(name):
        raise not_plain(f"the function or class `{value.__name__}`")
    return name


def _widened(numpy: Any, dtype: Any) -> Any:
    """Indices and counts have 64 bits at the requester. Older runtimes take them for `int32`."""
    if dtype.names:
        fields = [(name, dtype[name]) for name in dtype.names]
        wide = [(name, _widened(numpy, kind.base), kind.shape) for name, kind in fields]
        is_same = all(new is dtype[name].base for name, new, _ in wide)
        return dtype if is_same else numpy.dtype(wide)
    is_narrow = dtype.type is numpy.intp is not numpy.int32 and dtype.itemsize < 8
    return numpy.dtype(numpy.int64) if is_narrow else dtype


def _dtype(dtype: Any) -> object:
    if dtype.names:
        # `descr` would list padding as fields.
        fields = [dtype.fields[name] for name in dtype.names]
        formats = [(_dtype(field[0].base), field[0].shape) for field in fields]
        return dtype.names, formats, [field[1] for field in fields], dtype.itemsize
    # The long double of WebAssembly is not that of x86-64.
    if dtype.kind not in "biufcSUmM" or dtype.char in "gG":
        raise not_plain(f"an array of `{dtype}`")
    return dtype.str


def _or_repr(value: object) -> object:
    """An exception should keep its type even if it holds something that is not plain data."""
    # The requester may refuse a model, and the exception with it.
    if isinstance(value, BaseException) or instances.is_model(type(value)):
        return repr(value)
    try:
        _write(value, bytearray(), 0, None)
    except (TypeError, ValueError):
        return repr(value)
    return value


def not_plain(what: str) -> TypeError:
    advice = (
        "return numbers, text, containers, `ndarray`, `DataFrame` or objects of your own classes"
    )
    if IS_GUARDED:
        return TypeError(f"{what} cannot come back from a lent device: {advice}. {UNPICKLE_HINT}")
    return TypeError(
        f"{what} cannot come back from the sandbox: {advice}, or use `Executor(native=True)`"
    )
