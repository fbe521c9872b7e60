"""Gives the user's modules the globals that they have in the script.

A task imports each module from its file, and then runs the steps that `_executor/state.py` has
written. specs/protocol/executor.md §5.
"""

import contextlib
import functools
import os
import sys
import types
from collections.abc import Iterator, Sequence
from typing import Any, NoReturn

from . import misses, places, variables
from .misses import Refused

Step = tuple[Any, ...]
"""A function, mostly one of this module, and its arguments."""

_ABSENT = object()

_TRAPPED = """abs add and bool bytes call complex contains delitem enter eq exit float floordiv
    format fspath ge get getattribute getitem gt iadd index int invert iter le len lt matmul mod mul
    ne neg next or pos pow radd repr rfloordiv rmatmul rmod rmul round rpow rsub rtruediv setattr
    setitem str sub truediv""".split()

_replaced: list[tuple[object, str, object]] = []
"""Each attribute that the present state has changed, with its earlier value."""
_kept: dict[tuple[int, str], object] = {}
"""The attributes that belong to the initializer, with the values that it found in them."""
_kept_modules: set[str] = set()
_originals: dict[int, object] = {}
"""By `id`: the objects of the initializer that take the place of those in the present state."""
_expected: list[tuple[str, places.Defaults, Sequence[str]]] = []
_setters: dict[tuple[str, str], bool] = {}
"""The setters of packages that the script calls, and whether the code of this state does too."""
_kept_setters: set[tuple[str, str]] = set()


class Withheld:
    """Stands in for a value that stayed with the script. Any use of it fails the call."""

    def __init__(self, reason: str) -> None:
        object.__setattr__(self, "reason", reason)


def _refuse(withheld: Withheld, *_: object, **__: object) -> NoReturn:
    raise Refused(object.__getattribute__(withheld, "reason"))


for _operation in _TRAPPED:
    setattr(Withheld, f"__{_operation}__", _refuse)


class _Guard:
    """An attribute of a module's class. `module.X is None` would not touch a withheld `X`."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, module: object, _: object) -> object:
        if self._name not in vars(module):
            raise AttributeError(self._name)
        if type(value := vars(module)[self._name]) is Withheld:
            _refuse(value)
        return value

    def __set__(self, module: object, value: object) -> None:
        vars(module)[self._name] = value

    def __delete__(self, module: object) -> None:
        del vars(module)[self._name]


def layers(value: Any) -> list[Any]:
    """A value, and the wrappers and functions inside it that decorators have put there."""
    kind = type(value)
    inner: list[object] = []
    if issubclass(kind, staticmethod | classmethod):
        inner = [value.__func__]
    elif issubclass(kind, property):
        inner = [value.fget, value.fset, value.fdel]
    elif issubclass(kind, functools.cached_property):
        inner = [value.func]
    elif issubclass(kind, functools.singledispatchmethod):
        inner = list(value.dispatcher.registry.values())
    elif kind is not Withheld and callable(value) and not issubclass(kind, type):
        inner = [getattr(value, "__dict__", {}).get("__wrapped__")]
    return [value, *(layer for item in inner if item is not None for layer in layers(item))]


def shape(value: object) -> tuple[object, ...]:
    """Tells whether two imports have made the same function, with the same decorators."""
    return tuple(
        layer.__code__.co_firstlineno if _is_innermost(layer) else type(layer).__name__
        for layer in layers(value)
    )


def innermost(value: object) -> list[types.FunctionType]:
    return list(filter(_is_innermost, layers(value)))


def _is_innermost(layer: object) -> bool:
    return type(layer) is types.FunctionType and "__wrapped__" not in vars(layer)


def assign(owner: object, name: str, value: object) -> None:
    if (id(owner), name) not in _kept:
        _replace(owner, name, original(value))


def keep_function(owner: object, name: str, wanted: object, attributes: Sequence[Any]) -> None:
    """Leaves a function as the import has made it, but for its defaults and attributes."""
    if (id(owner), name) in _kept:
        return
    value = vars(owner).get(name)
    if shape(value) != wanted:
        reason = f"the script has another `{name}` than its file makes: define it in the script"
        _replace(owner, name, Withheld(reason))
        return
    _replace(owner, name, value)
    for function, pairs in zip(innermost(value), attributes, strict=True):
        for pair in pairs:
            assign(function, *pair)
    for layer in layers(value):
        if isinstance(layer, places.CACHED):
            layer.cache_clear()


def set_defaults(kind: type, method: str, attributes: Sequence[tuple[str, object]]) -> None:
    """The constructor of a dataclass or a named tuple has its own copy of the fields' defaults."""
    for pair in attributes:
        assign(getattr(kind, method), *pair)


def compare_members(kind: Any, values: Sequence[tuple[str, object]]) -> None:
    """The members of an enum cannot be given other values."""
    if any(getattr(kind.__members__.get(name), "value", None) != value for name, value in values):
        raise Refused(f"the script has another `{kind.__name__}` than its file makes")


def limit_class(kind: type, present: Sequence[str]) -> None:
    """Python and libraries may give a class further private attributes."""
    for name in vars(kind).keys() - present:
        if not name.startswith("_"):
            assign(kind, name, _ABSENT)


def limit_module(module: types.ModuleType, sent: Sequence[str], withheld: Sequence[str]) -> None:
    for name, value in vars(module).copy().items():
        # A call may have imported a submodule.
        if not (name in sent or name.startswith("__") or issubclass(type(value), types.ModuleType)):
            assign(module, name, _ABSENT)
    for name in withheld:
        reason = (
            f"a call reached `{module.__name__}.{name}` by a computed name, so it was not sent: "
            "write that name in the function, or pass the value as an argument"
        )
        assign(module, name, Withheld(reason))


def forget_module(name: str) -> None:
    """The script has not imported it yet. So it must run again, under the present state."""
    if name not in _kept_modules and sys.modules.pop(name, None) is not None:
        parent, _, last = name.rpartition(".")
        if parent in sys.modules:
            _set(sys.modules[parent], last, _ABSENT)


def expect(library: str, defaults: places.Defaults, names: Sequence[str]) -> None:
    """The script has changed these places and variables of a library. Calls must set them too."""
    _expected.append((library, defaults, names))


def expect_setter(package: str, name: str, is_named: bool) -> None:
    """Nothing shows the effect of this function. So the call or the initializer must name it."""
    _setters[package, name] = is_named


def note_unset() -> None:
    """Is due after each call, since the call may set what is expected."""
    for library, defaults, names in _expected:
        reader = places.Reader()
        for place, digests in defaults.items():
            if places.digest(reader.value(place)) in digests:
                reason = (
                    f"the script has changed `{places.show(place)}`, but the state of installed "
                    "packages is not sent: change it in the function too, or in `initializer=`"
                )
                misses.note("refusal", reason)
        for name in names if library in sys.modules else ():
            if os.fsencode(name) not in variables.present():
                misses.note("variable", name)
    for (package, name), is_named in _setters.items():
        if not (is_named or (package, name) in _kept_setters):
            reason = (
                f"the script calls `{name}` of `{package}`, whose effect is not sent: "
                "call it in the function too, or in `initializer=`"
            )
            misses.note("refusal", reason)


def _replace(owner: object, name: str, value: object) -> None:
    is_function = type(owner) is types.FunctionType
    before = getattr(owner, name, _ABSENT) if is_function else vars(owner).get(name, _ABSENT)
    _replaced.append((owner, name, before))
    _set(owner, name, value)
    if type(value) is Withheld and isinstance(owner, types.ModuleType):
        if type(owner) is types.ModuleType:
            owner.__class__ = type("module", (types.ModuleType,), {})
        setattr(type(owner), name, _Guard(name))


def _set(owner: object, name: str, value: object) -> None:
    """Runs no `__setattr__` of the user's."""
    base: Any = type if isinstance(owner, type) else object
    if value is not _ABSENT:
        base.__setattr__(owner, name, value)
    elif name in vars(owner):
        base.__delattr__(owner, name)


def undo() -> None:
    """Further imports and pickles must find the modules as their files made them."""
    while _replaced:
        _set(*_replaced.pop())
    _originals.clear()
    _expected.clear()
    _setters.clear()


def restore(steps: Sequence[Step]) -> None:
    for step, *arguments in steps:
        if step is assign and type(arguments[2]) not in (bool, int, float, str, types.NoneType):
            owner, name, value = arguments
            kept = _kept.get((id(owner), name), _ABSENT)
            if kept is not _ABSENT and type(kept) is type(value):
                _originals[id(value)] = kept
    for step, *arguments in steps:
        step(*arguments)


def original(value: object) -> object:
    """The initializer may have filled an object that calls know by another name."""
    return _originals.get(id(value), value)


@contextlib.contextmanager
def keeping() -> Iterator[None]:
    """The globals that the initializer brings or sets stay as it leaves them."""
    owners = {id(owner): owner for owner, _, _ in _replaced}
    before = {key: dict(vars(owner)) for key, owner in owners.items()}
    yield
    for owner, name, _ in _replaced:
        if type(found := before[id(owner)].get(name, _ABSENT)) is not Withheld:
            _kept[id(owner), name] = found
    for key, owner in owners.items():
        for name, value in vars(owner).items():
            if value is not before[key].get(name, _ABSENT):
                _kept.setdefault((key, name), _ABSENT)
    _replaced[:] = [entry for entry in _replaced if (id(entry[0]), entry[1]) not in _kept]
    _kept_modules.update(sys.modules)
    _kept_setters.update(setter for setter, is_named in _setters.items() if is_named)
