"""Finds and reads the places in which packages keep their settings.

The requester also runs this file as a program, to learn what they hold after an import. So it
imports nothing of ours. specs/protocol/executor.md §5.
"""

import contextlib
import functools
import hashlib
import importlib
import os
import pickle
import re
import sys
from _thread import _local
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from enum import Enum
from types import BuiltinFunctionType, FunctionType, MemberDescriptorType, ModuleType, NoneType
from typing import Any

Place = tuple[str, ...]
"""A module, and the steps from it to a value: `("matplotlib", ".rcParams", "['font.size']")`."""

SEQUENCES = (list, tuple, deque)

_ABSENT = object()
_SCALARS = (NoneType, bool, int, float, complex, str, bytes)
_COLLECTIONS = (*SEQUENCES, set, frozenset)
_CODE = (type, FunctionType, BuiltinFunctionType)

# Python's own classes, by their modules, so that no task has to import them. Its other classes are
# those of files, locks, loggers and the like, which differ between any two processes.
_VALUES = {"datetime", "decimal", "fractions", "pathlib", "re", "zoneinfo"}
_CONTAINERS = {"_thread", "argparse", "collections", "configparser", "functools", "types"}

_SETTER = re.compile(r"_*(set|use|enable|disable|config|register)")
_GETTER = re.compile(r"get(?!.*(thread|rng|state))", re.IGNORECASE)
"""The number of threads belongs to the device, and a generator moves on with ordinary use."""

_STEPS_MAX = 12
"""Deeper values are data. Guess."""


class Reader:
    """Reads places as they are at one moment."""

    def __init__(self) -> None:
        self._parts: dict[Place, dict[str, object]] = {(): dict(sys.modules)}

    def value(self, place: Place) -> object:
        return self._parts_of(place[:-1]).get(place[-1], _ABSENT)

    def digest(self, place: Place) -> bytes:
        """Is equal for equal values in any process. An import may have read a secret."""
        text = _attempt(self._describe, place) or ""
        return hashlib.blake2b(text.encode(errors="replace"), digest_size=8).digest()

    def find(self, modules: Iterable[str]) -> Iterator[Place]:
        """Yields all places below the modules. It enters each object once, by the shortest way."""
        queue: list[Place] = [(module,) for module in modules]
        entered = set()
        for place in queue:
            value = self.value(place)
            if len(place) > 1:
                yield place
                if id(value) in entered or len(place) > _STEPS_MAX or _is_foreign(value, place):
                    continue
            entered.add(id(value))
            queue += ((*place, step) for step in self._parts_of(place))

    def _parts_of(self, place: Place) -> dict[str, object]:
        if place not in self._parts:
            self._parts[place] = _attempt(_parts, self.value(place)) or {}
        return self._parts[place]

    def _describe(self, place: Place) -> str:
        """Of an object it says only which parts it has, since those are places too."""
        value = self.value(place)
        if _is_foreign(value, place) or issubclass(type(value), _SCALARS + _COLLECTIONS):
            return _name(value)
        # A package may give its objects and classes further attributes on first use.
        steps = (
            step
            for step, part in self._parts_of(place).items()
            if step[0] == "[" or (step[1] != "_" and part is not None and _is_plain(part))
        )
        return f"{_name(value)}{sorted(steps)}"


def is_setting(value: object, place: Place) -> bool:
    """Of a value in a place that was empty. A package makes clients and pools on first use."""
    return _is_plain(value) or place[-1][1:] in _set_by(sys.modules.get(place[0]))


def _is_plain(value: object) -> bool:
    is_built_in = issubclass(type(value), (*_SCALARS, *_COLLECTIONS, *_CODE, dict, Enum))
    return is_built_in or _package_of(type(value)) in _VALUES


def _attempt(function: Callable[..., Any], *arguments: object) -> Any:
    """A package's objects may refuse any question."""
    try:
        return function(*arguments)
    except Exception:
        return None


def _package_of(code: object) -> str:
    return str(getattr(code, "__module__", "")).partition(".")[0]


def _is_foreign(value: object, place: Place) -> bool:
    if issubclass(type(value), type):
        return _package_of(value) != place[0].partition(".")[0]
    return issubclass(type(value), ModuleType)


def _name(value: Any) -> str:
    kind = type(value)
    if issubclass(kind, Enum):
        return f"{kind.__name__}.{value._name_}"
    if kind in _SCALARS or _package_of(kind) in _VALUES:
        return repr(value)
    if issubclass(kind, SEQUENCES):
        return f"{kind.__name__}{[*map(_name, _items(value))]}"
    if issubclass(kind, _COLLECTIONS):
        return f"{kind.__name__}{sorted(map(_name, _items(value)))}"
    if issubclass(kind, _CODE):
        return f"{_package_of(value)}.{value.__name__}"
    if _package_of(kind) == "numpy" and not callable(value):
        return value.tobytes().hex() if hasattr(kind, "tobytes") else repr(value)
    # A package may replace a lazy module by the real one.
    return "module" if issubclass(kind, ModuleType) else kind.__qualname__


def _items(collection: Any) -> list[object]:
    """Runs no code of a subclass, which may fill itself on first use."""
    base: Any = next(kind for kind in _COLLECTIONS if issubclass(type(collection), kind))
    return list(base.__iter__(collection))


def _parts(value: Any) -> dict[str, object]:
    """What a value contains, by the steps that lead there. Runs no code of a proxy."""
    kind = type(value)
    if kind in _SCALARS or issubclass(kind, Enum):
        return {}
    if kind is ContextVar:
        return {".get()": _attempt(value.get)}
    parts = {f".{name}": part for name, part in _attributes(value).items()}
    if issubclass(kind, dict):
        parts |= {f"[{_name(key)}]": part for key, part in list(dict.items(value))}
    elif issubclass(kind, SEQUENCES):
        # The sequence's own digest covers the scalars.
        items = enumerate(_items(value))
        parts |= {f"[{index}]": item for index, item in items if type(item) not in _SCALARS}
    elif issubclass(kind, ModuleType):
        parts |= _compiled_settings(_namespace(value))
    return parts


def _attributes(value: Any) -> dict[str, object]:
    """Private names mostly hold caches. They count only if a function that sets things has them."""
    kind = type(value)
    if issubclass(kind, ModuleType):
        found, owners = _namespace(value), [value]
    elif issubclass(kind, type):
        found, owners = _namespace(value), [value, sys.modules.get(value.__module__)]
    elif _package_of(kind) in sys.stdlib_module_names and _package_of(kind) not in _CONTAINERS:
        return {}
    else:
        found, owners = _fields(value), [*kind.__mro__, sys.modules.get(kind.__module__)]
    return {
        name: part
        for name, part in found.items()
        if type(name) is str and not name.startswith("__") and "cache" not in name.lower()
        if not name.startswith("_") or any(name in _set_by(owner) for owner in owners)
    }


def _namespace(value: object) -> dict[str, Any]:
    base: Any = _local if issubclass(type(value), _local) else object
    return dict(_attempt(base.__getattribute__, value, "__dict__") or {})


def _fields(instance: object) -> dict[str, object]:
    fields = _namespace(instance)
    for base in type(instance).__mro__:
        for name, member in list(vars(base).items()):
            if type(member) is MemberDescriptorType:
                fields[name] = _attempt(member.__get__, instance)
            elif name in fields and "cache" in type(member).__name__.lower():
                del fields[name]  # As that of a `cached_property`.
    return fields


@functools.cache
def _set_by(owner: object) -> frozenset[str]:
    """The names in those functions and properties of a module or a class that change a setting."""
    setters = []
    for name, value in _namespace(owner).items():
        if type(value) is property:
            setters.append(value.fset)
        elif _SETTER.match(str(name)):
            setters.append(value.__func__ if type(value) in (classmethod, staticmethod) else value)
    codes = (setter.__code__ for setter in setters if type(setter) is FunctionType)
    words = (word for code in codes for word in code.co_names + code.co_consts)
    return frozenset(word for word in words if type(word) is str)


def _compiled_settings(namespace: dict[str, Any]) -> dict[str, object]:
    """Compiled code shows its state only through pairs such as `get_dtype` and `set_dtype`."""
    parts: dict[str, object] = {}
    for name, getter in namespace.items():
        is_pair = _GETTER.match(name) and f"s{name[1:]}" in namespace
        if is_pair and type(getter) is BuiltinFunctionType:
            # A call that changes one field of a context must not hide the others.
            fields = repr(_attempt(getter)).split(",")
            parts[f".{name}()"] = dict(enumerate(fields))
    return parts


def _main() -> None:
    answer = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    sys.path[:], modules = pickle.load(sys.stdin.buffer)
    for module in modules:
        # Not every entry of `sys.modules` came from an import.
        with contextlib.suppress(Exception, SystemExit):
            importlib.import_module(module)
    reader = Reader()
    defaults = {place: reader.digest(place) for place in reader.find(modules)}
    empty = {place for place in defaults if type(reader.value(place)) in (NoneType, object)}
    with answer:
        pickle.dump((defaults, empty), answer)
    # A package may have started threads.
    os._exit(0)


if __name__ == "__main__":
    _main()
