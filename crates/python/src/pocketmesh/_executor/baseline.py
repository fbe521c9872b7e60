"""The state that installed modules have in a process that has set nothing.

A new process shows it. A worker's values could differ only because it is another device.
specs/protocol/executor.md §5.
"""

import os
import pickle
import subprocess
import sys
from collections.abc import Iterable
from typing import NamedTuple

from .._errors import CannotTravel
from .._task import places
from .._task.places import Place
from . import fresh
from .fresh import Graph, Node, Use
from .modules import top

_NOTHING: Node = places.digest(places.ABSENT), None


class Cursor(NamedTuple):
    graph: Graph
    node: Node

    @property
    def digest(self) -> bytes:
        return self.node[0]

    @property
    def steps(self) -> dict[str, int] | None:
        return self.node[1]

    def part(self, step: str) -> "Cursor":
        number = (self.steps or {}).get(step)
        return Cursor(self.graph, _NOTHING if number is None else self.graph[number])


class Baseline:
    """Has up to three graphs: after the import, after first uses, and after look-ups of keys."""

    def __init__(self, modules: tuple[str, ...]) -> None:
        self._modules = modules
        self._uses: dict[Use, None] = {}
        self._keys: set[str] = set()
        """The steps of the keys that the script has, and that the new process has looked up."""
        self._graphs = self._import_anew()

    def roots(self) -> list[Cursor]:
        return [Cursor(graph, graph[0]) for graph in self._graphs]

    def add(self, uses: Iterable[Use]) -> bool:
        """Returns whether any of the uses is new."""
        added = dict.fromkeys(use for use in uses if use not in self._uses)
        if added:
            self._uses |= added
            self._keys |= {f"[{places.name_of(key)}]" for *_, keys in added for key in keys or ()}
            self._graphs[1:] = self._import_anew()
        return bool(added)

    def counts(self, graph: Graph, place: Place) -> bool:
        """A look-up explains only its own entry: `activate("de")` may set the language too."""
        is_looked_up = bool(self._keys) and graph is self._graphs[-1]
        return not (is_looked_up and self._keys.isdisjoint(place))

    def digests(self, place: Place) -> tuple[bytes, ...]:
        return tuple(_at(it, place).digest for it in self._graphs if self.counts(it, place))

    def disguise(self, place: Place) -> Place:
        """Hides the keys that only the script knows."""
        graphs = self._graphs[:2]
        return tuple(
            places.hidden(step)
            if step[0] == "[" and all(_at(it, place[:end]).node is _NOTHING for it in graphs)
            else step
            for end, step in enumerate(place, 1)
        )

    def repeat(self, doubtful: Iterable[Place]) -> dict[Place, bool]:
        """Whether a further process has the same in each place."""
        again = self._import_anew()[-1]
        return {at: _outline(again, at) == _outline(self._graphs[-1], at) for at in doubtful}

    def _import_anew(self) -> list[Graph]:
        keyed = dict.fromkeys(
            use for use in self._uses if use[2] or self._keys.intersection(use[0])
        )
        plain = [use for use in self._uses if use not in keyed]
        ran = subprocess.run(
            [sys.executable, "-B", "-P", fresh.__file__],
            input=pickle.dumps((sys.path, self._modules, [plain, [*keyed]] if keyed else [plain])),
            capture_output=True,
            env=os.environ | {"PYTHONHASHSEED": "random"},
        )
        if ran.returncode:
            said = ran.stderr.decode(errors="replace")[-1000:]
            raise CannotTravel(f"a new process cannot import `{top(self._modules[0])}`: {said}")
        graphs: list[Graph] = pickle.loads(ran.stdout)
        return graphs


def _at(graph: Graph, place: Place) -> Cursor:
    cursor = Cursor(graph, graph[0])
    for step in place:
        cursor = cursor.part(step)
    return cursor


def _outline(graph: Graph, place: Place) -> object:
    """For a key that is missing, those beside it count, since all may be ids."""
    found = _at(graph, place)
    is_missing_key = found.node is _NOTHING and place[-1][0] == "["
    return set(_at(graph, place[:-1]).steps or ()) if is_missing_key else found.digest
