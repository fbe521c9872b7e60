"""Reads the places in which packages keep their state, and runs none of their Python code.

`_executor/fresh.py` loads this file alone, so it imports nothing of ours.
specs/protocol/executor.md §5.
"""

import functools
import hashlib
import re
import sys
from _thread import _local
from collections import defaultdict, deque
from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum
from types import (
    BuiltinFunctionType,
    FunctionType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    NoneType,
)
from typing import Any

Place = tuple[str, ...]
"""A module, and the steps from it to a value: `("matplotlib", ".rcParams", "['font.size']")`."""

Defaults = dict[Place, tuple[bytes, ...]]
"""For each place, the digests of the values that it has unless somebody sets it."""

ABSENT = ...
"""The value of a place that does not exist."""

SCALARS = (NoneType, bool, int, float, complex, str, bytes)
SEQUENCES = (list, tuple, deque)
CACHED = type(functools.cache(len))

_COLLECTIONS = (*SEQUENCES, set, frozenset)
_CODE = (type, FunctionType, BuiltinFunctionType, MethodType)

# Python's own classes, by their modules, so that no task has to import them. Its other classes are
# those of files, locks, loggers and the like, which differ between any two processes.
_VALUES = {"datetime", "decimal", "fractions", "pathlib", "re", "zoneinfo"}
_CONTAINERS = set(
    "_thread argparse collections configparser functools json string textwrap types".split()
)

_GETTER = re.compile(r"get(?!.*(thread|rng|state))", re.IGNORECASE)
"""The number of threads belongs to the device, and a generator moves on with ordinary use."""

_HIDDEN = "[#"


class Reader:
    """Reads places as they are at one moment."""

    def __init__(self) -> None:
        self._parts: dict[Place, dict[str, object]] = {(): dict(sys.modules)}
        self._hidden: dict[Place, dict[str, object]] = {}
        self._keys: dict[Place, dict[str, object]] = {}

    def value(self, place: Place) -> Any:
        owner, step = place[:-1], place[-1]
        if not step.startswith(_HIDDEN):
            return self.parts(owner).get(step, ABSENT)
        if owner not in self._hidden:
            self._hidden[owner] = {hidden(key): part for key, part in self.parts(owner).items()}
        return self._hidden[owner].get(step, ABSENT)

    def parts(self, place: Place) -> dict[str, object]:
        if place not in self._parts:
            self._parts[place] = parts_of(self.value(place))
        return self._parts[place]

    def keys(self, place: Place) -> dict[str, object]:
        """The keys of a dictionary, by their steps."""
        if place not in self._keys:
            keys = attempt(dict.keys, self.value(place)) or ()
            self._keys[place] = {f"[{name_of(key)}]": key for key in list(keys)}
        return self._keys[place]


def digest(value: object) -> bytes:
    """Is equal for equal values in any process. Of an object with parts, it covers the class."""
    return _hash(attempt(name_of, value) or "", 8)


def hidden(step: str) -> str:
    """Stands for a key that the script has added, and is too short to give a secret away."""
    return f"{_HIDDEN}{_hash(step, 3).hex()}]"


def show(place: Place) -> str:
    return "".join("[...]" if step.startswith(_HIDDEN) else step for step in place)


def _hash(text: str, size: int) -> bytes:
    return hashlib.blake2b(text.encode(errors="replace"), digest_size=size).digest()


def attempt(function: Callable[..., Any], *arguments: object) -> Any:
    """A package's objects may refuse any question."""
    try:
        return function(*arguments)
    except Exception:
        return None


def package_of(code: object) -> str:
    return str(getattr(code, "__module__", "")).partition(".")[0]


def is_immutable(value: object) -> bool:
    """Classes and functions count, since a change to one shows where it is defined."""
    kind = type(value)
    if issubclass(kind, tuple | frozenset):
        return all(map(is_immutable, _items(value)))
    return issubclass(kind, (*SCALARS, *_CODE, Enum, ModuleType)) or package_of(kind) in _VALUES


def name_of(value: Any) -> str:
    kind = type(value)
    if kind in SCALARS or package_of(kind) in _VALUES:
        return repr(value)
    if issubclass(kind, Enum):
        return f"{kind.__name__}.{value._name_}"
    if issubclass(kind, SEQUENCES):
        return f"{kind.__name__}{[*map(name_of, _items(value))]}"
    if issubclass(kind, _COLLECTIONS):
        return f"{kind.__name__}{sorted(map(name_of, _items(value)))}"
    if kind is FunctionType:
        # A wrapper takes the name of the function that it replaces.
        return f"{value.__globals__.get('__name__')}.{value.__qualname__}"
    if issubclass(kind, _CODE):
        return f"{package_of(value)}.{value.__name__}"
    if package_of(kind) == "numpy" and not callable(value):
        return value.tobytes().hex() if hasattr(kind, "tobytes") else repr(value)
    if issubclass(kind, (str, int, float)):
        base: Any = next(base for base in (str, int, float) if issubclass(kind, base))
        return f"{kind.__name__}({base.__repr__(value)})"
    return f"module {vars(value).get('__name__')}" if kind is ModuleType else kind.__qualname__


def _items(collection: Any) -> list[object]:
    """Runs no code of a subclass, which may fill itself on first use."""
    base: Any = next(kind for kind in _COLLECTIONS if issubclass(type(collection), kind))
    return list(base.__iter__(collection))


def parts_of(value: object) -> dict[str, object]:
    """What a value contains, by the steps that lead there."""
    return {} if type(value) in SCALARS else attempt(_parts, value) or {}


def _parts(value: Any) -> dict[str, object]:
    kind = type(value)
    if kind is ContextVar:
        return {".get()": attempt(value.get)}
    parts = {
        f".{name}": part
        for name, part in _attributes(value).items()
        if type(name) is str and not name.startswith("__") and "cache" not in name.lower()
    }
    if issubclass(kind, dict):
        for key, part in list(dict.items(value)):
            if kind is defaultdict and type(part) in (dict, list, set) and not part:
                continue  # A mere look has added it.
            step = f"[{name_of(key)}]"
            # Objects of one class have one name.
            parts[f"{step}[{len(parts)}]" if step in parts else step] = part
    elif issubclass(kind, SEQUENCES):
        # The sequence's own digest covers the scalars.
        items = enumerate(_items(value))
        parts |= {f"[{index}]": item for index, item in items if type(item) not in SCALARS}
    elif issubclass(kind, ModuleType):
        parts |= _compiled_settings(namespace(value))
    elif kind is CACHED and _has_only_result(value):
        parts["()"] = value()
    return parts


def _has_only_result(cached: Any) -> bool:
    """Whether it takes no argument and has run, so that a further call runs nothing."""
    code = cached.__wrapped__.__code__
    takes_any = code.co_argcount or code.co_kwonlyargcount or code.co_flags & 0b1100
    return bool(cached.cache_info().currsize) and not takes_any


def _attributes(value: Any) -> dict[str, object]:
    kind = type(value)
    if issubclass(kind, ModuleType | type):
        return namespace(value)
    if kind is FunctionType:
        cells = zip(value.__code__.co_freevars, value.__closure__ or (), strict=True)
        enclosed = {f"<{name}>": attempt(getattr, cell, "cell_contents") for name, cell in cells}
        return namespace(value) | enclosed
    is_opaque = package_of(kind) in sys.stdlib_module_names and package_of(kind) not in _CONTAINERS
    return {} if is_opaque or issubclass(kind, Enum) else _fields(value)


def namespace(value: object) -> dict[str, Any]:
    base: Any = _local if issubclass(type(value), _local) else object
    return dict(attempt(base.__getattribute__, value, "__dict__") or {})


def _fields(instance: object) -> dict[str, object]:
    fields = namespace(instance)
    for name, member in _slots(type(instance)):  # type: ignore[arg-type]
        fields[name] = attempt(member.__get__, instance)
    return fields


@functools.lru_cache(maxsize=4096)
def _slots(kind: type) -> list[tuple[str, MemberDescriptorType]]:
    members = (member for base in kind.__mro__ for member in list(vars(base).items()))
    return [(name, member) for name, member in members if type(member) is MemberDescriptorType]


def _compiled_settings(names: dict[str, Any]) -> dict[str, object]:
    """Compiled code shows its state only through pairs such as `get_dtype` and `set_dtype`."""
    parts: dict[str, object] = {}
    for name, getter in names.items():
        is_pair = _GETTER.match(name) and f"s{name[1:]}" in names
        if is_pair and type(getter) is BuiltinFunctionType:
            # A call that changes one field of a context must not hide the others.
            fields = repr(attempt(getter)).split(",")
            parts[f".{name}()"] = dict(enumerate(fields))
    return parts
