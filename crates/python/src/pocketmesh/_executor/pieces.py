"""Pickles the function and the arguments of calls, so that a common object stays one object.

Each is a pickle of its own, because many calls have the same function or the same large argument.
specs/protocol/executor.md §5.
"""

import functools
import io
import itertools
import pickle
import pickletools
import types
from collections.abc import Sequence
from typing import Any

from .._errors import CannotTravel
from .._task.pieces import Reference
from .calls import SHARED_BYTES_MIN
from .pickling import Uses, is_importable, short_texts
from .roads import Road

# A copy of these is as good as the original. The items of a tuple count on their own.
_WITHOUT_IDENTITY = (str, bytes, tuple, types.BuiltinFunctionType, types.ModuleType)
_ATOMS = (int, float, str, bytes)

_PROBE_BYTES = 200
"""A probe takes about as long as a copy of the memo for this much of a pickle. Guess."""

_CHEAP_BYTES = 16 << 10
"""Up to this size, pickling a function again for each call costs little. Guess."""

Memo = dict[int, tuple[int, Any]]
"""For the `id` of each object in a pickle: its index, and the object."""


class _Piece:
    def __init__(self, pickler: pickle.Pickler, file: io.BytesIO) -> None:
        self.data = file.getvalue()
        self._pickler = pickler
        self._file = file

    @functools.cached_property
    def memo(self) -> Memo:
        return self._pickler.memo.copy()

    def probe(self, candidates: Memo) -> Memo:
        """Returns the part of the memo that has these objects, and spoils the rest.

        For many small objects, a copy of the memo takes five times as long as pickling them.
        """
        marker: list[None] = []
        self._pickler.dump(marker)
        end = self._index(marker) or 0
        found = {}
        for key, (_, value) in candidates.items():
            index = self._index(value) if _has_identity(value) else None
            if index is not None and index < end:
                found[key] = index, value
        return found

    def _index(self, value: object) -> int | None:
        """A pickler writes nothing but the index of an object that it has already written."""
        start = self._file.seek(0, io.SEEK_END)
        self._pickler.dump(value)
        self._file.seek(start)
        steps = itertools.islice(pickletools.genops(self._file), 4)
        match [(operation.name, argument) for operation, argument, _ in steps]:
            case [*_, ("BINGET" | "LONG_BINGET", int(index)), ("STOP", _)]:
                return index
        return None


class Packer:
    """Packs calls of one function, or raises `CannotTravel`."""

    def __init__(self, road: Road, function: object, *, is_lazy: bool = False) -> None:
        """With `is_lazy`, a generator makes the arguments, and may change objects between calls."""
        if not callable(function):
            kind = type(function).__name__
            raise TypeError(f"a `{kind}` is not callable: pass the function itself")
        self.uses = Uses()
        self._road = road
        self._function = function
        self._first = self._pickle(function, {})
        self._is_lazy = is_lazy
        self._has_changed = False
        self._sharing_calls = 0

    def pack(self, arguments: Sequence[object]) -> list[bytes]:
        self.uses.words |= short_texts(arguments)
        values = [self._function, *arguments]
        pieces = {0: self._first}
        for position, value in enumerate(arguments, 1):
            if type(value) not in _ATOMS:
                pieces[position] = self._pickle(value, {})
        if len(pieces) > 1:
            if self._is_lazy:
                pieces[0] = self._current_function(pieces)
            self._link(values, pieces)
        return [
            pieces[position].data if position in pieces else pickle.dumps(value, 5)
            for position, value in enumerate(values)
        ]

    def _current_function(self, pieces: dict[int, _Piece]) -> _Piece:
        """An argument must not refer to an earlier state of itself in the function's pickle."""
        known = self._first.memo
        common = (key for at in pieces if at for key in pieces[at].memo.keys() & known.keys())
        if any(_has_identity(known[key][1]) for key in common):
            self._sharing_calls += 1
            # While a large function stays the same, the checks become rarer.
            is_due = self._has_changed or self._sharing_calls.bit_count() == 1
            if is_due or len(self._first.data) < _CHEAP_BYTES:
                current = self._pickle(self._function, {})
                self._has_changed |= current.data != self._first.data
                self._first = current
        return self._first

    def _link(self, values: list[object], pieces: dict[int, _Piece]) -> None:
        """Leaves each common object in one piece, and lets the others refer to it."""
        # A large piece keeps its objects, or else the function. So these stay alike in all calls.
        first, *others = sorted(pieces, key=lambda at: -max(len(pieces[at].data), SHARED_BYTES_MIN))
        # The function's memo serves all calls. That of a large argument is rarely worth a copy.
        if first > 0:
            candidates = {key: item for at in others for key, item in pieces[at].memo.items()}
            cost = sum(len(pieces[at].data) for at in others) + len(candidates) * _PROBE_BYTES
            if cost < len(pieces[first].data):
                pieces[first].memo = pieces[first].probe(candidates)
        owners: dict[int, int] = {}
        for position in others:
            keys = pieces[position].memo.keys()
            common: dict[int, Reference] = {}
            for key in (keys & pieces[first].memo.keys()) | (keys & owners.keys()):
                owner = owners.get(key, first)
                index, value = pieces[owner].memo[key]
                if _has_identity(value):
                    common[key] = owner, index
            if common:
                pieces[position] = self._pickle(values[position], common)
            owners |= dict.fromkeys(pieces[position].memo, position)

    def _pickle(self, value: object, common: dict[int, Reference]) -> _Piece:
        file = io.BytesIO()
        pickler: Any = self._road.pickler(file, self.uses)
        if common:
            pickler.persistent_id = lambda inner: common.get(id(inner))
        try:
            pickler.dump(value)
        except CannotTravel:
            raise
        except Exception as error:
            raise CannotTravel(
                f"{self._culprit()} cannot be sent ({error}): make it inside the function"
            ) from None
        return _Piece(pickler, file)

    def _culprit(self) -> str:
        for name, value in reversed(self.uses.variables.items()):
            try:
                self._road.pickler(io.BytesIO(), Uses()).dump(value)
            except Exception:
                return f"the variable `{name}`"
        return "a value"


def _has_identity(value: object) -> bool:
    if isinstance(value, type | types.FunctionType):
        return not is_importable(value)
    return type(value) not in _WITHOUT_IDENTITY and type(value).__module__ != "numpy.dtypes"
