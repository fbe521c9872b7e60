"""Unpickles calls, and gives the process their state. `_executor/pieces.py` pickles them."""

import contextlib
import functools
import importlib
import io
import pickle
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any, BinaryIO, NamedTuple

from . import generators, rebuild, settings, state
from .site import open_in_site

Piece = bytes | str
"""A pickle, or the name of the job's file that has it."""

Reference = tuple[int, int]
"""An object of another piece: that piece's position in the call, and an index into its memo."""

# The positions of a call's pieces. Its arguments follow.
HEAD, STATE, FUNCTION = range(3)


class Head(NamedTuple):
    """What a task must know before it runs any code of the user's."""

    nonce: bytes
    """With a new one, a resident process takes on the state again, even if it is the same."""
    modules: list[str]
    """The user's modules whose globals are in the state."""
    settings: bytes
    generators: dict[str, bytes]


def _open(piece: Piece) -> BinaryIO:
    return io.BytesIO(piece) if isinstance(piece, bytes) else open_in_site(piece)


class _Unpickled(pickle.Unpickler):
    def __init__(self, piece: Piece, position: int, other: Callable[[int], "_Unpickled"]) -> None:
        self._other = other
        self.refers_to_arguments = False
        with _open(piece) as file:
            super().__init__(file)
            # The state is a pickle for each step.
            self.value = list(iter(self.load, None)) if position == STATE else self.load()

    @functools.cached_property
    def objects(self) -> dict[int, Any]:
        return self.memo.copy()

    def persistent_load(self, reference: Reference) -> Any:
        position, index = reference
        self.refers_to_arguments |= position > FUNCTION
        return state.original(self._other(position).objects[index])


class Loader:
    """Calls in a row that have the same function or state share it, with its caches."""

    def __init__(self, importing: Callable[[], AbstractContextManager[None]]) -> None:
        """The user's modules are imported inside of `importing`."""
        self._importing = importing
        self._pieces: Sequence[Piece] = ()
        self._loaded: dict[int, _Unpickled] = {}
        self._state: tuple[bytes, Piece] | None = None
        self._copies: dict[str, list[generators.Copy]] = {}

    def begin_chunk(self, pieces: Sequence[Piece]) -> bool:
        """Returns whether its first call finds modules as earlier calls have left them."""
        self._loaded.pop(FUNCTION, None)
        head = _head(pieces[HEAD])
        return bool(head.modules) and self._state == (head.nonce, pieces[STATE])

    def load(self, pieces: Sequence[Piece]) -> list[Any]:
        """Returns the function and its arguments."""
        earlier, self._pieces = self._pieces, pieces
        function = self._loaded.pop(FUNCTION, None)
        is_same = pieces[: FUNCTION + 1] == earlier[: FUNCTION + 1]
        try:
            if function and is_same and not function.refers_to_arguments:
                self._loaded[FUNCTION] = function
            else:
                self._restore(_head(pieces[HEAD]))
            return [self._piece(position).value for position in range(FUNCTION, len(pieces))]
        finally:
            # A memo also holds temporary objects, such as the bytes of an array.
            self._loaded = {at: piece for at, piece in self._loaded.items() if at <= FUNCTION}

    def drawn_from(self) -> list[generators.Label]:
        """The generators of the script that the last call has used."""
        copies = (copy for group in self._copies.values() for copy in group)
        return [copy.label for copy in copies if copy.was_drawn_from()]

    @contextlib.contextmanager
    def initializing(self) -> Iterator[None]:
        """What the initializer sets stays, whatever state later calls bring."""
        with state.keeping(), settings.keeping(), generators.keeping(), rebuild.keeping_globals():
            yield
        self.drawn_from()
        self._copies["initializer"] = [*self._copies.pop("state"), *self._copies.pop("function")]
        self._state = None
        self._loaded = {}

    def _restore(self, head: Head) -> None:
        generators.take_arrived()
        if self._state != (head.nonce, self._pieces[STATE]):
            self._state = None
            self._loaded = {}
            state.undo()
            with self._importing():
                rebuild.bind(map(importlib.import_module, head.modules))
            state.restore(self._piece(STATE).value)
            self._copies["state"] = generators.take_arrived()
            self._state = head.nonce, self._pieces[STATE]
        settings.restore(pickle.loads(head.settings))
        self._copies["modules"] = generators.restore(head.generators)
        self._piece(FUNCTION)
        self._copies["function"] = generators.take_arrived()

    def _piece(self, position: int) -> _Unpickled:
        if position not in self._loaded:
            self._loaded[position] = _Unpickled(self._pieces[position], position, self._piece)
        return self._loaded[position]


def _head(piece: Piece) -> Head:
    with _open(piece) as file:
        return Head(*pickle.load(file))
