"""Pickles the state, function and arguments of calls, so that a common object stays one object.

Each is a pickle of its own, because many calls have the same function or the same large argument.
specs/protocol/executor.md §5.
"""

import functools
import io
import itertools
import pickle
import pickletools
import types
from collections.abc import Iterable, Sequence
from typing import Any

from .._errors import CannotTravel
from .._task import settings
from .._task.pieces import FUNCTION, STATE, Head, Reference
from .calls import SHARED_BYTES_MIN
from .origins import Origins
from .pickling import Uses, is_importable, short_texts
from .roads import Road
from .state import Snapshot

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
    def __init__(
        self, pickler: pickle.Pickler, file: io.BytesIO, common: dict[int, Reference]
    ) -> None:
        self.data = file.getvalue()
        # The file shares these bytes, and would copy them before a probe's first write.
        file.seek(0)
        file.truncate()
        self.common = common
        """The objects that it takes from other pieces."""
        self._pickler = pickler
        self._file = file
        self._end: int | None = None
        """The size of the memo before the first probe."""
        self._probed_bytes = 0

    @functools.cached_property
    def memo(self) -> Memo:
        memo: Memo = self._pickler.memo.copy()
        if self._end is None:
            return memo
        return {key: item for key, item in memo.items() if item[0] < self._end}

    def shared_with(self, other: "_Piece") -> Memo:
        """The part of the memo whose objects have an identity, and are in the other piece too.

        For many small objects, a copy of the memo takes five times as long as pickling them. So
        a large piece looks up a few objects one by one.
        """
        self._probed_bytes += len(other.data) + len(other.memo) * _PROBE_BYTES
        if "memo" in vars(self) or self._probed_bytes >= len(self.data):
            keys = self.memo.keys() & other.memo.keys()
            return {key: self.memo[key] for key in keys if _has_identity(self.memo[key][1])}
        if self._end is None:
            marker: list[None] = []
            self._pickler.dump(marker)
            self._end = self._index(marker) or 0
        found = {}
        for key, (_, value) in other.memo.items():
            index = self._index(value) if _has_identity(value) else None
            if index is not None and index < self._end:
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

    def __init__(
        self,
        road: Road,
        origins: Origins,
        nonce: bytes,
        function: object,
        seeded: dict[str, bytes],
        *,
        is_lazy: bool = False,
    ) -> None:
        """With `is_lazy`, a generator makes the arguments, and may change objects between calls."""
        if not callable(function):
            kind = type(function).__name__
            raise TypeError(f"a `{kind}` is not callable: pass the function itself")
        self.uses = Uses()
        self.globals: dict[str, set[str]] = {}
        """The globals of the user's modules that go along, by module."""
        self._road = road
        self._origins = origins
        self._nonce = nonce
        self._function = function
        self._seeded = seeded
        self._is_lazy = is_lazy
        self._has_changed = False
        self._sharing_calls = 0
        self._first = self._pickle(function, FUNCTION, {})
        self._settings = self._pickle(settings.changed(), STATE, {}).data
        self._head = b""
        self._state = self._first
        self._extent: tuple[int, int] | None = None

    def pack(self, arguments: Sequence[object]) -> list[bytes]:
        self.uses.words |= short_texts(arguments)
        values = dict(enumerate([self._function, *arguments], FUNCTION))
        pieces = {
            position: self._pickle(value, position, {})
            for position, value in values.items()
            if position > FUNCTION and type(value) not in _ATOMS
        }
        if self._extent != (len(self.uses.met), len(self.uses.imports)):
            self._take_state()
        elif self._is_lazy and pieces:
            self._refresh(pieces.values())
        pieces = {at: self._refer_to_state(values[at], at, pieces[at]) for at in pieces}
        pieces = {FUNCTION: self._first} | pieces
        if len(pieces) > 1:
            self._link(values, pieces)
        own = [pieces[at].data if at in pieces else pickle.dumps(values[at], 5) for at in values]
        return [self._head, self._state.data, *own]

    def _take_state(self) -> None:
        """Is due for the first call, and whenever an argument brings further code."""
        if self._extent:
            self._first = self._pickle(self._function, FUNCTION, {})
        self.uses.is_shared = True
        snapshot = Snapshot(self._road, self._origins, self.uses)
        self.globals = snapshot.take()
        self._state = _Piece(snapshot.pickler, snapshot.file, {})
        head = Head(self._nonce, sorted(self.globals), self._settings, self._seeded)
        self._head = pickle.dumps(tuple(head), 5)
        self._first = self._refer_to_state(self._function, FUNCTION, self._first)
        self._extent = len(self.uses.met), len(self.uses.imports)

    def _refer_to_state(self, value: object, position: int, piece: _Piece) -> _Piece:
        """After `from model import OPTIONS`, the script and the module have one object."""
        if not self.globals:
            return piece
        common = {key: (STATE, index) for key, (index, _) in self._state.shared_with(piece).items()}
        return self._pickle(value, position, common) if common else piece

    def _refresh(self, arguments: Iterable[_Piece]) -> None:
        """An argument must not refer to an earlier state of itself in another pickle."""
        if any(
            known.shared_with(piece) for piece in arguments for known in (self._first, self._state)
        ):
            self._sharing_calls += 1
            before = self._first.data, self._state.data
            # While large pickles stay the same, the checks become rarer.
            is_due = self._has_changed or self._sharing_calls.bit_count() == 1
            if is_due or sum(map(len, before)) < _CHEAP_BYTES:
                self._take_state()
                self._has_changed |= before != (self._first.data, self._state.data)

    def _link(self, values: dict[int, object], pieces: dict[int, _Piece]) -> None:
        """Leaves each common object in one piece, and lets the others refer to it."""
        # A large piece keeps its objects, or else the function. So these stay alike in all calls.
        first, *others = sorted(pieces, key=lambda at: -max(len(pieces[at].data), SHARED_BYTES_MIN))
        owners: dict[int, int] = {}
        for position in others:
            shared = pieces[first].shared_with(pieces[position])
            common = {key: (first, index) for key, (index, _) in shared.items()}
            for key in pieces[position].memo.keys() & owners.keys():
                index, value = pieces[owners[key]].memo[key]
                if _has_identity(value):
                    common[key] = owners[key], index
            if common:
                pieces[position] = self._pickle(
                    values[position], position, pieces[position].common | common
                )
            owners |= dict.fromkeys(pieces[position].memo, position)

    def _pickle(self, value: object, position: int, common: dict[int, Reference]) -> _Piece:
        self.uses.is_shared = position <= FUNCTION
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
        return _Piece(pickler, file, common)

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
