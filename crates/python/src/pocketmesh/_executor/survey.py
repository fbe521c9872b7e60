"""Compares the state of installed modules with what a new process has after importing them.

specs/protocol/executor.md §5.
"""

import gc
import operator
import sys
import threading
from collections.abc import Iterator
from types import FunctionType

from .._task import places
from .._task.places import ABSENT, Defaults, Place, Reader
from .baseline import Baseline, Cursor
from .differences import Difference
from .fresh import ANY

_FURTHER_IMPORTS_MAX = 12
"""A list that was made from a set of two items has one order in so many, once in 4,096 times."""

_ROUNDS_MAX = 4
"""An object that is built on first use may hold a further one. Deeper ones count as changed."""


class Survey:
    """The places of some modules. Each `submit` asks it, so it is quick while they stay alike."""

    def __init__(self, modules: tuple[str, ...]) -> None:
        self._modules = modules
        self._baseline = Baseline(modules)
        self._is_constant: dict[Place, bool] = {}
        self._lock = threading.Lock()
        self._changed: Defaults = {}
        self._watch: _Watch | None = None

    def changed(self) -> Defaults:
        """The places that the script has changed."""
        with self._lock:
            if not (self._watch and self._watch.is_as_before()):
                self._changed, self._watch = self._compare()
            return self._changed

    def _compare(self) -> tuple[Defaults, "_Watch"]:
        baseline = self._baseline
        for rounds_left in reversed(range(_ROUNDS_MAX + 1)):
            watch = _Watch(self._modules)
            found = [it for it in self._differences(watch) if it.may_be_setting()]
            watch.begin()
            if not (rounds_left and baseline.add(use for it in found for use in it.first_uses())):
                break
        found = [difference for difference in found if difference.counts_if_unexplained()]
        self._import_again([it for it in found if it.place not in self._is_constant])
        changed = sorted(it.place for it in found if self._is_constant[it.place])
        return {baseline.disguise(place): baseline.digests(place) for place in changed}, watch

    def _differences(self, watch: "_Watch") -> Iterator[Difference]:
        """Walks the script's values beside those of the new process."""
        reader = Reader()
        seen = set()
        queue: list[tuple[Place, list[Cursor], bool]] = [((), self._baseline.roots(), False)]
        for owner, cursors, is_owner_unseen in queue:
            parts = reader.parts(owner)
            steps = {step: None for cursor in cursors for step in cursor.steps or ()}
            for step in steps | parts if owner else steps:
                place, value = (*owner, step), parts.get(step, ABSENT)
                expected = [cursor.part(step) for cursor in cursors]
                if (pair := (id(value), id(expected[-1].node))) in seen:
                    continue
                is_unseen = watch.add(place, value, is_owner_unseen)
                digests = places.digest(value), ANY
                alike = [cursor for cursor in expected if cursor.digest in digests]
                if not any(self._baseline.counts(cursor.graph, place) for cursor in alike):
                    yield Difference(place, reader, expected[0].digest)
                elif type(value) not in places.SCALARS and value is not ABSENT:
                    seen.add(pair)
                    if inner := [cursor for cursor in alike if cursor.steps is not None]:
                        queue.append((place, inner, is_unseen))

    def _import_again(self, doubtful: list[Difference]) -> None:
        """Finds the places that differ between any two processes, as a time or an id does."""
        is_constant = {difference.place: True for difference in doubtful}
        for _ in range(_FURTHER_IMPORTS_MAX):
            if not doubtful:
                break
            is_constant |= self._baseline.repeat([it.place for it in doubtful])
            doubtful = [it for it in doubtful if is_constant[it.place] and it.may_be_reordered()]
        self._is_constant |= is_constant


class _Watch:
    """The collector lists the contents of containers a hundred times as fast as a reader."""

    def __init__(self, modules: tuple[str, ...]) -> None:
        self._modules = modules
        self._containers: list[object] = []
        self._unseen: list[Place] = []
        self._contents: list[object] = []
        self._readings: list[object] = []

    def add(self, place: Place, value: object, is_owner_unseen: bool) -> bool:
        """Returns whether the value can change although no container gets other contents."""
        kind = type(value)
        is_array = kind.__module__ == "numpy" and kind.__name__ == "ndarray"
        is_unseen = is_owner_unseen or place[-1].endswith("()") or is_array
        if is_unseen := is_unseen or issubclass(kind, threading.local):
            self._unseen.append(place)
        elif type(value) is FunctionType:
            self._containers += (vars(value), *(value.__closure__ or ()))
        elif kind not in places.SCALARS:
            self._containers.append(value)
        return is_unseen

    def begin(self) -> None:
        inner = gc.get_referents(*self._containers)
        containers = [*self._containers, *(value for value in inner if type(value) is dict)]
        self._containers = list({id(value): value for value in containers}.values())
        self._contents, self._readings = self._present_contents(), self._present_readings()

    def is_as_before(self) -> bool:
        contents = self._present_contents()
        return (
            len(contents) == len(self._contents)
            and all(map(operator.is_, contents, self._contents))
            and self._readings == self._present_readings()
        )

    def _present_contents(self) -> list[object]:
        # A module that is imported anew leaves the containers of the old one as they were.
        return [*map(sys.modules.get, self._modules), *gc.get_referents(*self._containers)]

    def _present_readings(self) -> list[object]:
        reader = Reader()
        return [(places.digest(reader.value(at)), [*reader.parts(at)]) for at in self._unseen]
