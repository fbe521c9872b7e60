"""Finds and reads the places in which a package keeps its settings.

The requester also runs this file as a program, to learn what they hold after an import. So it
imports nothing of ours. specs/protocol/executor.md §5.
"""

import contextlib
import importlib
import os
import pickle
import re
import sys
from collections.abc import Iterator
from contextvars import ContextVar
from enum import Enum
from types import FunctionType, NoneType
from typing import Any

Place = tuple[str, ...]
"""A module and one of its globals, and perhaps a key or an attribute of that."""

_ABSENT = object()
_CONTAINERS = (dict, list, set, tuple)
_VALUES = {"complex", "Decimal", "Fraction", "timedelta"}
"""By their names, so that no task has to import their modules."""
_SETTER = re.compile(r"set|use|enable|disable|config|register")

_ITEMS_MAX = 256
"""A larger container holds data, and `submit` would be slow to compare it. Guess."""


def is_plain(value: Any, depth: int = 4) -> bool:
    if type(value) in _CONTAINERS:
        items = value.items() if type(value) is dict else value
        is_small = depth > 0 and len(value) <= _ITEMS_MAX
        return is_small and all(is_plain(item, depth - 1) for item in list(items))
    return type(value) in (NoneType, bool, int, float, str, bytes)


def holds(place: Place, value: object) -> bool:
    """False for a place in a module that is not loaded."""
    found = read(place)
    if type(found) is not type(value):
        return False
    # An array among the items refuses to be compared.
    try:
        return found == value or (is_plain(found) and _outline(found) == _outline(value))
    except Exception:
        return False


def _outline(value: Any) -> str:
    """Is the same for each NaN, and for any order: one from a set differs between processes."""
    if type(value) not in _CONTAINERS:
        return repr(value)
    return repr(sorted(map(_outline, value.items() if type(value) is dict else value)))


def read(place: Place) -> object:
    value: object = sys.modules
    for name in place:
        value = _members(value).get(name, _ABSENT)
    return _as_plain(value)


def _as_plain(value: Any) -> object:
    """The content of a context variable, and the text of a value that its text describes whole."""
    if type(value) is ContextVar:
        try:
            value = value.get()
        except LookupError:
            return None
    is_member = issubclass(type(value), Enum)
    if is_member or type(value).__name__ in _VALUES:
        return f"{type(value).__name__}: {value.name if is_member else value}"
    return value


def _members(value: object) -> Any:
    """Runs no code of a lazy module or a proxy."""
    if type(value) is dict:
        return value
    try:
        return object.__getattribute__(value, "__dict__")
    except AttributeError:
        return {}


def _candidates(module: str) -> Iterator[Place]:
    """Private names mostly hold caches. They count only if a function that sets things has them."""
    namespace = dict(_members(sys.modules.get(module)))
    set_names = {
        used
        for name, value in namespace.items()
        if type(value) is FunctionType and _SETTER.match(name)
        for used in value.__code__.co_names
    }

    def counts(name: object) -> bool:
        if type(name) is not str or name.startswith("__") or "cache" in name.lower():
            return False
        return not name.startswith("_") or name in set_names

    package = module.partition(".")[0]
    for name in filter(counts, namespace):
        value = namespace[name]
        kind = value if issubclass(type(value), type) else type(value)
        is_its_own = str(kind.__module__).partition(".")[0] == package
        if is_plain(_as_plain(value)):
            yield module, name
        elif (kind is dict or is_its_own) and len(_members(value)) <= _ITEMS_MAX:
            yield from ((module, name, member) for member in filter(counts, _members(value)))


def _main() -> None:
    answer = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    sys.path[:], modules = pickle.load(sys.stdin.buffer)
    for module in modules:
        # Not every entry of `sys.modules` came from an import.
        with contextlib.suppress(Exception, SystemExit):
            importlib.import_module(module)
    found = {place: read(place) for module in modules for place in _candidates(module)}
    with answer:
        pickle.dump({place: value for place, value in found.items() if is_plain(value)}, answer)
    # A package may have started threads.
    os._exit(0)


if __name__ == "__main__":
    _main()
