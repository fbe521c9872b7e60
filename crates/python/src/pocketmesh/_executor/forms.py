"""Builds the results that are neither atoms nor containers, from parts that a stranger chose.

Every part has its type checked first: `bytearray(10**12)` would take few bytes to ask for.
"""

import collections
import datetime
import decimal
import enum
import errno
import fractions
import functools
import importlib
import pathlib
import types
import uuid
from collections.abc import Callable
from typing import Any

from .._task import catalogue, rebuild
from . import instances
from .display import printable
from .instances import Classes as Classes

_FRACTION_BITS_MAX = 1 << 16
"""Reducing a fraction takes quadratic time."""

_RANGE_MAX = 1 << 27
"""A range has no bytes to bound its length. As an array, this one takes 1 GiB."""

# Each is imported when a result needs it, since its library may not be installed.
_BUILDERS = {"numpy": ".arrays", "pandas": ".frames", "scipy": ".science"}

_FACTORIES = {repr(kind): kind for kind in (int, float, str, list, set, dict, collections.Counter)}

_FROM_TEXT: dict[str, Callable[[str], object]] = {
    "datetime.date": datetime.date.fromisoformat,
    "datetime.datetime": datetime.datetime.fromisoformat,
    "datetime.time": datetime.time.fromisoformat,
    "decimal.Decimal": decimal.Decimal,
    "pathlib.PosixPath": pathlib.Path,
    "uuid.UUID": uuid.UUID,
}


def build(items: list[Any], classes: Classes) -> object:
    match items:
        case ["array", dtype, tuple(shape), bytes(data)]:
            from . import arrays

            return arrays.from_bytes(dtype, shape, data)
        case ["scalar", array] if type(array).__module__ == "numpy" and array.shape == ():
            return array[()]
        case [str(library), *parts] if library in _BUILDERS:
            return importlib.import_module(_BUILDERS[library], __package__).build(parts)
        case [str(form), str(text)] if form in _FROM_TEXT:
            return _FROM_TEXT[form](text)
        case ["builtins.bytearray", bytes(data)]:
            return bytearray(data)
        case ["builtins.complex", float(real), float(imaginary)]:
            return complex(real, imaginary)
        case ["builtins.range", int(start), int(stop), int(step)]:
            return bounded_range(start, stop, step)
        case ["builtins.slice", start, stop, step]:
            return slice(start, stop, step)
        case ["types.SimpleNamespace", dict(attributes)]:
            namespace = types.SimpleNamespace()
            instances.fill(namespace, attributes)
            return namespace
        case ["collections.Counter", dict(pairs)]:
            return collections.Counter(pairs)
        case ["collections.OrderedDict", dict(pairs)]:
            return collections.OrderedDict(pairs)
        case ["collections.defaultdict", dict(pairs), str(factory)]:
            is_known = factory in _FACTORIES
            return collections.defaultdict(_FACTORIES[factory], pairs) if is_known else pairs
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
        case ["instance", str(label), contents, dict(attributes)]:
            return instances.build(classes.find(label, object), contents, attributes)
        case ["function", str(name), dict(keywords)] if catalogue.has_function(name):
            if function := instances.look_up(name):
                return functools.partial(function, **keywords) if keywords else function
        case ["exception", str(label), tuple(args), dict(attributes)]:
            return _exception(classes.find(label, Exception), args, attributes)
    raise ValueError("it is not plain data")


def _exception(kind: type[Exception], args: tuple[Any, ...], attributes: dict[Any, Any]) -> object:
    if issubclass(kind, SyntaxError):
        # Its other arguments name a file, which Python would open to print the error.
        args = args[:1]
    if issubclass(kind, OSError) and len(args) > 1 and args[0] in errno.errorcode.values():
        args = (getattr(errno, args[0]), *args[1:])
    args = tuple(printable(arg) if isinstance(arg, str) else arg for arg in args)
    error = rebuild.exception(kind, args)
    for name, item in attributes.items():
        # Any other name would hide a method, or call a setter.
        if not (hasattr(type(error), name) or name.startswith("__")):
            object.__setattr__(error, name, item)
    if str(error) != printable(str(error)):
        raise ValueError("an exception has control characters")
    return error


def bounded_range(start: int, stop: int, step: int) -> range:
    if max(map(int.bit_length, (start, stop, step))) > 64 or range(start, stop, step)[_RANGE_MAX:]:
        raise ValueError("it has a huge range")
    return range(start, stop, step)
