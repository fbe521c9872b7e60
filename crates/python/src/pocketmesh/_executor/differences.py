"""Decides whether a value that a new process lacks is a setting, or comes from ordinary use.

specs/protocol/executor.md §5.
"""

import functools
import re
import sys
from collections.abc import Iterator
from types import FunctionType, ModuleType
from typing import Any

from .._task import places
from .._task.places import ABSENT, Place, Reader
from .fresh import Use
from .modules import is_own, top
from .pickling import is_importable
from .source_trees import source_of
from .writers import Writers, left_by_loops, writers_of

# matplotlib looks for the device's display at its first plot.
_CHOSEN_BY_DEVICE = {("matplotlib", step) for step in ("['backend']", ".backend", "._backend_mod")}

_EMPTY = [places.digest(value) for value in (ABSENT, None, object())]

_ANY_ATTRIBUTE = "first_use"
"""A proxy builds its object before it finds that this is missing."""


class Difference:
    """A place whose value in the script is not that of the new process."""

    def __init__(self, place: Place, reader: Reader, default: bytes) -> None:
        self.place = place
        self._reader = reader
        self._value = reader.value(place)
        self._default = default
        self._was_empty = default in _EMPTY
        # The variable is the last name on the way. Only keys and calls follow it.
        names = (at for at, step in enumerate(place) if step[0] == "." and step[-1] != ")")
        at = max(names, default=len(place) - 1)
        self._owner = place[:at]
        self._name = place[at][1:]
        self._keys = place[at + 1 :]

    def may_be_setting(self) -> bool:
        place = self.place
        if len(place) == 1 or self._is_import() or (top(place[0]), place[-1]) in _CHOSEN_BY_DEVICE:
            return False
        if place[1][1:] in left_by_loops(place[0]) or self._repeats_owner() or self._is_generated():
            return False
        # The script may have changed an object after the package has built it.
        is_built = not places.is_immutable(self._value) and self._was_empty
        return not self._is_packages_own or (is_built and bool(self._writers.getters))

    def counts_if_unexplained(self) -> bool:
        """Is asked once the new process has failed to get such a value by `first_uses`."""
        if not self._is_packages_own:
            return True
        is_returned = self._writers.returned.get(len(self._keys), False)
        return is_returned and bool(self._reader.parts(self.place))

    def first_uses(self) -> Iterator[Use]:
        """The readings by which the package may have got this value."""
        if self.place[-1] == "()":
            yield self.place[:-1], "", ()
        for place in filter(None, (self._owner, self.place)):
            if self._is_proxy(place):
                yield place, _ANY_ATTRIBUTE, None
        if self._was_empty and not self._keys:
            yield self._owner, self._name, None
        if self._is_private() or (self._was_empty and not self._keys):
            yield from self._calls_of_getters()
        if self._was_empty and self._keys:
            # A descriptor may store its default under its name, also in a new section.
            yield from (((), word, None) for word in self._words(self.place, 3))

    def _calls_of_getters(self) -> Iterator[Use]:
        """Further keys might be taken for options, such as `reload`."""
        key = self._key_at(len(self.place) - 1) if len(self._keys) == 1 else ABSENT
        arguments = (key,) if _can_be_passed(key) else ()
        is_enclosed = type(self._reader.value(self._owner)) is FunctionType
        for module, getter in sorted(self._writers.getters):
            if getter == "__new__" or is_enclosed:
                yield self._owner, "", arguments
            elif getter in places.namespace(sys.modules[module]):
                yield (module,), getter, arguments
            else:
                yield self._owner, getter, arguments

    def may_be_reordered(self) -> bool:
        values = (self._reader.value(self.place[: end + 1]) for end in range(len(self.place)))
        return any(issubclass(type(value), places.SEQUENCES) for value in values)

    @functools.cached_property
    def _is_packages_own(self) -> bool:
        """Whether the package has stored it there, and nothing of the script's has gone into it."""
        if _is_users(type(self._value)) or (self._value is ABSENT and not self._keys):
            return False
        if self._is_private():
            return self._is_kept_result() or self._writers.fill(len(self._keys))
        # The script can assign to a public name. But it hardly does so to make a pool or a client.
        is_object = not places.is_immutable(self._value) and type(self._value) not in (dict, list)
        return is_object and self._was_empty and not self._keys and self._writers.fill(0)

    @functools.cached_property
    def _writers(self) -> Writers:
        owner = self._reader.value(self._owner)
        kind = type(owner)
        is_attribute = not (issubclass(kind, ModuleType) or self._name[0] == "<")
        if issubclass(kind, ModuleType):
            homes = {self._owner[0]}
        elif kind is FunctionType:
            homes = {owner.__globals__.get("__name__"), owner.__module__}
        else:
            bases = (*kind.__mro__, *(owner.__mro__ if issubclass(kind, type) else ()))
            homes = {self._owner[0], *(base.__module__ for base in bases)}
        # In its class, `_Counter__next` is written `__next`.
        written = re.sub(r"^_[^_]\w*?(?=__)", "", self._name.strip("<>"))
        return writers_of(written, frozenset(map(str, homes)), is_attribute)

    def _is_private(self) -> bool:
        owner = self._reader.value(self._owner)
        return self._name[0] in "_<" or (issubclass(type(owner), type) and owner.__name__[0] == "_")

    def _is_kept_result(self) -> bool:
        """As that of a `cached_property`, which has the name of its class's descriptor."""
        kind = type(self._reader.value(self._owner))
        members = (type(vars(base).get(self._name)) for base in kind.__mro__)
        is_cached = any("cache" in member.__name__.lower() for member in members)
        return is_cached and not self._keys

    def _is_generated(self) -> bool:
        """A package may compile a function on first use, and give what it calls new names."""
        owner = self._reader.value(self._owner)
        if self._default != _EMPTY[0] or self._keys:
            return False
        if type(owner) is FunctionType:
            return self._is_private()
        is_unnamed = len(self.place) == 2 and self._name not in source_of(self.place[0])
        return is_unnamed and callable(self._value) and not _is_users(self._value)

    def _is_import(self) -> bool:
        """A package may import a module or a class on first use, in the place of a proxy."""
        value, (module, *steps) = self._value, self.place
        if issubclass(type(value), type):
            is_foreign = value.__module__ != module and not _is_users(value)
            return bool(is_foreign and steps == [f".{value.__name__}"])
        if issubclass(type(value), ModuleType):
            return self._default not in map(places.digest, list(sys.modules.values()))
        return False

    def _repeats_owner(self) -> bool:
        """A dictionary may list its keys, or have for a class what it has for the class's base."""
        owner, value = self._reader.value(self.place[:-1]), self._value
        if not issubclass(type(owner), dict):
            return False
        if self.place[-1][0] == ".":
            names = self._reader.parts(self.place[:-1])
            listed = {f"[{places.name_of(it)}]" for it in value} if type(value) is list else None
            return bool(listed and listed <= names.keys())
        key = self._key_at(len(self.place) - 1)
        bases = key.__mro__[1:] if issubclass(type(key), type) and self._was_empty else ()
        inherited = [dict.get(owner, base) for base in bases if dict.__contains__(owner, base)]
        return bool(inherited) and inherited[0] is value

    def _key_at(self, at: int) -> Any:
        return self._reader.keys(self.place[:at]).get(self.place[at], ABSENT)

    def _is_proxy(self, place: Place) -> bool:
        """Of the value itself we cannot tell, since a proxy may have changed its class."""
        kind = type(self._reader.value(place))
        if place == self.place:
            return not self._was_empty and not places.is_immutable(self._value)
        return any("__getattr__" in vars(base) for base in kind.__mro__)

    def _words(self, place: Place, depth: int) -> Iterator[str]:
        if (word := place[-1][2:-2]).isidentifier():
            yield word
        for step in self._reader.parts(place) if depth else ():
            if step[0] == "[":
                yield from self._words((*place, step), depth - 1)


def _can_be_passed(key: Any) -> bool:
    """The new process must not import the user's modules, which may set what we look for."""
    if issubclass(type(key), type):
        return not _is_users(key) and is_importable(key)
    return type(key) in places.SCALARS


def _is_users(code: object) -> bool:
    package = places.package_of(code)
    return package == "__main__" or (package in sys.modules and _is_own(package))


_is_own = functools.cache(is_own)
