"""Writes results as plain data, which a requester can read without trusting it.

specs/executor.md §4 has the format. `_executor/plain.py` reads it.
"""

import enum
import errno
import struct
import sys
from collections.abc import Callable
from typing import Any

DEPTH_MAX = 100
"""Far below Python's limit on recursion, so that comparing and printing a result work."""

HEAD = struct.Struct("<cI")
"""The tag of a value, and the number of its bytes or items."""

_CONTAINERS: dict[type, bytes] = {list: b"l", tuple: b"t", set: b"s", frozenset: b"z"}


def _pairs(value: Any) -> tuple[object, ...]:
    return (dict(value),)


def _text(value: Any) -> tuple[object, ...]:
    return (str(value),)


# By name, so that no task pays for importing these modules.
_PARTS: dict[str, Callable[[Any], tuple[object, ...]]] = {
    "builtins.bytearray": lambda value: (bytes(value),),
    "builtins.complex": lambda value: (value.real, value.imag),
    "collections.Counter": _pairs,
    "collections.OrderedDict": _pairs,
    "collections.defaultdict": _pairs,
    "collections.deque": lambda value: (list(value), value.maxlen),
    "datetime.date": _text,
    "datetime.datetime": _text,
    "datetime.time": _text,
    "datetime.timedelta": lambda value: (value.days, value.seconds, value.microseconds),
    "decimal.Decimal": _text,
    "fractions.Fraction": lambda value: (value.numerator, value.denominator),
    "pathlib.PosixPath": _text,
    "uuid.UUID": _text,
}


def encode(value: object) -> bytes:
    """Raises `TypeError` or `ValueError` if the value is not plain data."""
    out = bytearray()
    _write(value, out, 0)
    return bytes(out)


def _write(value: Any, out: bytearray, depth: int) -> None:
    if depth > DEPTH_MAX:
        raise ValueError(f"the result is nested more than {DEPTH_MAX} deep, or contains itself")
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
    else:
        if kind in _CONTAINERS:
            tag, items = _CONTAINERS[kind], value
        elif kind is dict:
            tag, items = b"d", (*value, *value.values())
        else:
            tag, items = b"o", _take_apart(value)
        out += HEAD.pack(tag, len(items))
        for item in items:
            _write(item, out, depth + 1)
        return
    out += HEAD.pack(tag, len(data))
    out += data


def _take_apart(value: Any) -> tuple[object, ...]:
    """Returns the name of a form, and the parts from which the reader builds it."""
    kind = type(value)
    name = f"{kind.__module__.partition('.')[0]}.{kind.__name__}"
    if name in _PARTS:
        return name, *_PARTS[name](value)
    numpy = sys.modules.get("numpy")
    if name == "numpy.ndarray":
        return "array", _dtype(value.dtype), value.shape, value.tobytes()
    if numpy and isinstance(value, numpy.generic):
        return "scalar", numpy.asarray(value)
    if name.startswith("pandas."):
        from . import frames

        if parts := frames.take_apart(value):
            return "pandas", *parts
    label = vars(kind).get("__pocketmesh__", f"{kind.__module__}:{kind.__qualname__}")
    if isinstance(value, enum.Enum):
        return "enum", label, value.value if isinstance(value, enum.Flag) else value.name
    if isinstance(value, tuple) and hasattr(kind, "_fields"):
        return "namedtuple", label, tuple(value)
    if isinstance(value, BaseException):
        # Only `__reduce__` has the file name of an `OSError`.
        args = value.__reduce__()[1] if kind.__module__ == "builtins" else value.args
        if isinstance(value, OSError) and value.errno and value.errno in errno.errorcode:
            # WASI has its own numbers.
            args = (errno.errorcode[value.errno], *args[1:])
        attributes = {key: _or_repr(item) for key, item in vars(value).items()}
        return "exception", label, tuple(map(_or_repr, args)), attributes
    if hasattr(kind, "__dataclass_fields__"):
        slots = [slot for base in kind.__mro__ for slot in vars(base).get("__slots__", ())]
        held = {key: getattr(value, key) for key in slots if key in kind.__dataclass_fields__}
        return "dataclass", label, held | getattr(value, "__dict__", {})
    raise not_plain(f"a value of the type `{kind.__name__}`")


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
    if isinstance(value, BaseException):
        return repr(value)
    try:
        encode(value)
    except (TypeError, ValueError):
        return repr(value)
    return value


def not_plain(what: str) -> TypeError:
    return TypeError(
        f"{what} cannot come back from the sandbox: return numbers, text, containers, `ndarray`, "
        "`DataFrame` or dataclasses, or use `Executor(native=True)`"
    )
