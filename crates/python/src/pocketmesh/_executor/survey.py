"""Compares the state of installed modules with what a new process has after importing them.

specs/protocol/executor.md §5.
"""

import ast
import functools
import gc
import inspect
import operator
import os
import pickle
import subprocess
import sys
import threading
from collections.abc import Iterable
from types import ModuleType
from typing import Any

from .._errors import CannotTravel
from .._task import places
from .._task.places import Place, Reader
from .modules import top

_FURTHER_IMPORTS_MAX = 12
"""A list that was made from a set of two items has one order in so many, once in 4,096 times."""

# matplotlib looks for the device's display at its first plot.
_CHOSEN_BY_DEVICE = {("matplotlib", "['backend']")}


class Survey:
    """The places of some modules. Each `submit` asks it, so it is quick while they stay alike."""

    def __init__(self, modules: tuple[str, ...]) -> None:
        self._modules = modules
        self._defaults, self._empty = _import_anew(modules)
        self._is_constant: dict[Place, bool] = {}
        self._lock = threading.Lock()
        self._changed: set[Place] = set()
        self._containers: list[object] = []
        self._contents: list[object] | None = None
        self._unwatched: list[Place] = []

    def changed(self) -> dict[Place, bytes]:
        """The places that the script has changed, with the digests of their defaults."""
        reader = Reader()
        with self._lock:
            if self._is_as_before():
                self._changed.difference_update(self._unwatched)
                self._changed |= self._changed_among(self._unwatched, reader)
            else:
                self._changed = self._changed_among(self._defaults, reader)
                self._watch(reader)
            return {place: self._defaults[place] for place in sorted(self._changed)}

    def _is_as_before(self) -> bool:
        contents = self._present_contents()
        if self._contents is None or len(contents) != len(self._contents):
            return False
        return all(map(operator.is_, contents, self._contents))

    def _present_contents(self) -> list[object]:
        # A module that is imported anew leaves the containers of the old one as they were.
        return [*map(sys.modules.get, self._modules), *gc.get_referents(*self._containers)]

    def _watch(self, reader: Reader) -> None:
        """The collector lists the contents of containers a hundred times as fast as a reader."""
        owners = [(module,) for module in self._modules]
        values = {id(value): value for value in map(reader.value, [*owners, *self._defaults])}
        objects = [value for value in values.values() if not inspect.isfunction(value)]
        namespaces = [inner for inner in gc.get_referents(*objects) if type(inner) is dict]
        self._containers = objects + namespaces
        self._contents = self._present_contents()
        unwatched: dict[Place, None] = {}
        for place in self._defaults:
            if place[:-1] in unwatched or _changes_unseen(place, reader.value(place)):
                unwatched[place] = None
        self._unwatched = list(unwatched)

    def _changed_among(self, candidates: Iterable[Place], reader: Reader) -> set[Place]:
        changed = {
            place
            for place in candidates
            if reader.digest(place) != self._defaults[place] and self._may_be_setting(place, reader)
        }
        self._import_again(changed - self._is_constant.keys(), reader)
        return {place for place in changed if self._is_constant[place]}

    def _may_be_setting(self, place: Place, reader: Reader) -> bool:
        value = reader.value(place)
        if _is_import(value, place):
            return False
        if place in self._empty and not places.is_setting(value, place):
            return False
        is_left_over = place[1][1:] in _left_by_loops(place[0])
        return not (is_left_over or (top(place[0]), place[-1]) in _CHOSEN_BY_DEVICE)

    def _import_again(self, doubtful: set[Place], reader: Reader) -> None:
        """Finds the places that differ between any two processes, as a time or an id does."""
        is_constant = dict.fromkeys(doubtful, True)
        for _ in range(_FURTHER_IMPORTS_MAX):
            if not doubtful:
                break
            again, _empty = _import_anew(self._modules)
            is_constant |= {place: again.get(place) == self._defaults[place] for place in doubtful}
            doubtful = {
                place for place in doubtful if is_constant[place] and _is_in_sequence(place, reader)
            }
        self._is_constant |= is_constant


def _is_import(value: Any, place: Place) -> bool:
    """A package may import a module or a class on first use, in the place of a proxy."""
    if issubclass(type(value), type):
        return value.__module__ != place[0] and place[1:] == (f".{value.__name__}",)
    return issubclass(type(value), ModuleType)


def _changes_unseen(place: Place, value: object) -> bool:
    """Whether it can change although no container gets other contents."""
    kind = type(value)
    is_array = kind.__module__ == "numpy" and kind.__name__ == "ndarray"
    return place[-1].endswith("()") or is_array or issubclass(kind, threading.local)


def _is_in_sequence(place: Place, reader: Reader) -> bool:
    values = (reader.value(place[: end + 1]) for end in range(len(place)))
    return any(issubclass(type(value), places.SEQUENCES) for value in values)


@functools.cache
def _left_by_loops(module: str) -> set[str]:
    """After a loop over a set, these globals differ between processes."""
    try:
        body = ast.parse(inspect.getsource(sys.modules[module])).body
    except (OSError, TypeError):
        return set()
    nodes = (node for loop in body if isinstance(loop, ast.For) for node in ast.walk(loop))
    return {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)}


def _import_anew(modules: tuple[str, ...]) -> tuple[dict[Place, bytes], set[Place]]:
    """Returns the digest of each place, and the places that hold `None` or a sentinel.

    It asks a new process. A worker's values could differ only because it is another device.
    """
    ran = subprocess.run(
        [sys.executable, "-B", "-P", places.__file__],
        input=pickle.dumps((sys.path, modules)),
        capture_output=True,
        env=os.environ | {"PYTHONHASHSEED": "random"},
    )
    if ran.returncode:
        said = ran.stderr.decode(errors="replace")[-1000:]
        raise CannotTravel(f"a new process cannot import `{top(modules[0])}`: {said}")
    answer: tuple[dict[Place, bytes], set[Place]] = pickle.loads(ran.stdout)
    return answer
