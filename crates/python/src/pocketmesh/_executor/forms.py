"""Builds the results that are neither atoms nor containers, from parts that a stranger chose.

Every part has its type checked first: `bytearray(10**12)` would take few bytes to ask for.
"""

import collections
import dataclasses
import datetime
import decimal
import enum
import errno
import fractions
import math
import pathlib
import re
import sys
import types
import uuid
from collections.abc import Callable
from typing import Any

from .._task import rebuild
from .display import printable
from .modules import top

_FRACTION_BITS_MAX = 1 << 16
"""Reducing a fraction takes quadratic time."""

_EMPTY_SHAPE_MAX = 1 << 24
"""An empty array has no bytes to bound its other axes, along which a sum would allocate."""

_DTYPE = re.compile(r"[<>|](b1|[iu][1248]|f[248]|c8|c16|[SU][1-9]\d{0,8}|[mM]8(\[[a-zA-Z]+\])?)")

_FROM_TEXT: dict[str, Callable[[str], object]] = {
    "datetime.date": datetime.date.fromisoformat,
    "datetime.datetime": datetime.datetime.fromisoformat,
    "datetime.time": datetime.time.fromisoformat,
    "decimal.Decimal": decimal.Decimal,
    "pathlib.PosixPath": pathlib.Path,
    "uuid.UUID": uuid.UUID,
}


@dataclasses.dataclass
class Classes:
    """The classes that a result may name: only what the calls took along."""

    sent: dict[str, type] = dataclasses.field(default_factory=dict)
    own_modules: set[str] = dataclasses.field(default_factory=set)
    libraries: set[str] = dataclasses.field(default_factory=set)
    """Top-level modules, of which only exceptions, enums and named tuples come back."""

    def find(self, label: str, base: type) -> Any:
        module, _, path = label.partition(":")
        is_library = base is not object and (module == "builtins" or top(module) in self.libraries)
        found: Any = self.sent.get(label)
        if module in self.own_modules or is_library:
            found = sys.modules.get(module)
            for name in path.split("."):
                # `getattr` could run a module's lazy imports.
                is_scope = isinstance(found, type | types.ModuleType)
                found = vars(found).get(name) if is_scope else None
            # A module's imports are not its own.
            if not isinstance(found, type) or found.__module__ != module:
                found = None
        # A finaliser would run with the stranger's values.
        if found is None or not issubclass(found, base) or hasattr(found, "__del__"):
            raise ValueError(f"the class `{label}` is not one of your code here: return a dict")
        return found


def build(items: list[Any], classes: Classes) -> object:
    match items:
        case ["array", dtype, tuple(shape), bytes(data)]:
            return _array(dtype, shape, data)
        case ["scalar", array] if type(array).__module__ == "numpy" and array.shape == ():
            return array[()]
        case ["pandas", *parts]:
            from . import frames

            return frames.build(parts)
        case [str(form), str(text)] if form in _FROM_TEXT:
            return _FROM_TEXT[form](text)
        case ["builtins.bytearray", bytes(data)]:
            return bytearray(data)
        case ["builtins.complex", float(real), float(imaginary)]:
            return complex(real, imaginary)
        case ["collections.Counter", dict(pairs)]:
            return collections.Counter(pairs)
        case ["collections.OrderedDict", dict(pairs)]:
            return collections.OrderedDict(pairs)
        case ["collections.defaultdict", dict(pairs)]:
            return pairs
        case ["collections.deque", list(values), int() | None as most]:
            return collections.deque(values, most)
        case ["datetime.timedelta", int(days), int(seconds), int(microseconds)]:
            return datetime.timedelta(days, seconds, microseconds)
        case ["fractions.Fraction", int(numerator), int(denominator)]:
            if max(numerator.bit_length(), denominator.bit_length()) > _FRACTION_BITS_MAX:
                raise ValueError("a fraction is too long: return its two integers")
            return fractions.Fraction(numerator, denominator)
        case ["enum", str(label), str(name)]:
            return classes.find(label, enum.Enum).__members__[name]
        case ["enum", str(label), int(bits)] if bits.bit_length() <= 128:
            return classes.find(label, enum.Flag)(bits)
        case ["namedtuple", str(label), tuple(values)]:
            return classes.find(label, tuple)._make(values)
        case ["dataclass", str(label), dict(attributes)]:
            kind = classes.find(label, object)
            fields = dataclasses.fields(kind)
            if any(field.init and field.name not in attributes for field in fields):
                raise ValueError(f"a `{kind.__name__}` lacks a field")
            return _with_attributes(object.__new__(kind), attributes, {it.name for it in fields})
        case ["exception", str(label), tuple(args), dict(attributes)]:
            return _exception(classes.find(label, Exception), args, attributes)
    raise ValueError("it is not plain data")


def _with_attributes(value: object, attributes: dict[Any, Any], fields: set[str]) -> object:
    for name, item in attributes.items():
        # Any other name would hide a method, or call a setter.
        if name in fields or not (hasattr(type(value), name) or name.startswith("__")):
            object.__setattr__(value, name, item)
    return value


def _exception(kind: type[Exception], args: tuple[Any, ...], attributes: dict[Any, Any]) -> object:
    if issubclass(kind, SyntaxError):
        # Its other arguments name a file, which Python would open to print the error.
        args = args[:1]
    if issubclass(kind, OSError) and len(args) > 1 and args[0] in errno.errorcode.values():
        args = (getattr(errno, args[0]), *args[1:])
    args = tuple(printable(arg) if isinstance(arg, str) else arg for arg in args)
    error = _with_attributes(rebuild.exception(kind, args), attributes, set())
    if str(error) != printable(str(error)):
        raise ValueError("an exception has control characters")
    return error


def _array(described: object, shape: tuple[Any, ...], data: bytes) -> object:
    import numpy

    dtype = numpy.dtype(_dtype(described))
    if not dtype.itemsize or _size(shape) * dtype.itemsize != len(data):
        raise ValueError("the shape of an array does not fit its bytes")
    if not data and _size(tuple(filter(None, shape))) * dtype.itemsize > _EMPTY_SHAPE_MAX:
        raise ValueError("an empty array has a huge shape")
    array = numpy.frombuffer(bytearray(data), dtype).reshape(shape)
    _check_text(array)
    return array


def _size(shape: tuple[Any, ...]) -> int:
    if len(shape) > 32 or not all(type(axis) is int and 0 <= axis < 1 << 31 for axis in shape):
        raise ValueError("an array has a huge shape")
    return int(math.prod(shape))


def _dtype(described: object) -> Any:
    import numpy

    match described:
        case str(name) if _DTYPE.fullmatch(name):
            return name
        case (tuple(names), list(formats), list(offsets), int(itemsize)):
            fields = [numpy.dtype((_dtype(base), shape)) for base, shape in formats if _size(shape)]
            sizes = [field.itemsize for field in fields]
            # Fields that overlap or are empty would multiply the values that the bytes stand for.
            if all(sizes) and sum(sizes) <= itemsize:
                return {"names": names, "formats": fields, "offsets": offsets, "itemsize": itemsize}
    raise ValueError("an array has a type that is not plain data")


def _check_text(array: Any) -> None:
    """numpy would make strings of any numbers, which Python assumes to be characters."""
    for name in array.dtype.names or ():
        _check_text(array[name])
    if array.dtype.kind == "U":
        if array.flatten().view(f"{array.dtype.str[0]}u4").max(initial=0) > sys.maxunicode:
            raise ValueError("an array of text has invalid characters")
