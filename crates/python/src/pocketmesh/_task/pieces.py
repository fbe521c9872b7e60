"""Unpickles the function and the arguments of calls. `_executor/pieces.py` pickles them."""

import functools
import io
import pickle
from collections.abc import Callable, Sequence
from typing import Any

from .site import open_in_site

Piece = bytes | str
"""A pickle, or the name of the job's file that has it."""

Reference = tuple[int, int]
"""An object of another piece: that piece's position in the call, and an index into its memo."""


class _Unpickled(pickle.Unpickler):
    def __init__(self, piece: Piece, other: Callable[[int], "_Unpickled"]) -> None:
        self._other = other
        self.has_references = False
        with io.BytesIO(piece) if isinstance(piece, bytes) else open_in_site(piece) as file:
            super().__init__(file)
            self.value = self.load()

    @functools.cached_property
    def objects(self) -> dict[int, Any]:
        return self.memo.copy()

    def persistent_load(self, reference: Reference) -> Any:
        self.has_references = True
        position, index = reference
        return self._other(position).objects[index]


class Loader:
    """Calls in a row that have the same function share it, with its globals and caches."""

    def __init__(self) -> None:
        self._pieces: Sequence[Piece] = ()
        self._loaded: dict[int, _Unpickled] = {}

    def load(self, pieces: Sequence[Piece]) -> list[Any]:
        function = self._loaded.get(0)
        self._loaded = {}
        if function and not function.has_references and pieces[0] == self._pieces[0]:
            self._loaded[0] = function
        self._pieces = pieces
        values = [self._piece(position).value for position in range(len(pieces))]
        # A memo also holds temporary objects, such as the bytes of an array.
        self._loaded = {0: self._loaded[0]}
        return values

    def _piece(self, position: int) -> _Unpickled:
        if position not in self._loaded:
            self._loaded[position] = _Unpickled(self._pieces[position], self._piece)
        return self._loaded[position]
