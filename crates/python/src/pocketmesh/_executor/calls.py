"""Calls, and how they are divided into chunks, each of which is one task.

specs/protocol/executor.md §2.
"""

import contextlib
import functools
import hashlib
import math
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Mapping
from concurrent.futures import CancelledError, Future, InvalidStateError
from dataclasses import dataclass
from typing import Any

CHUNK_BYTES = 2 << 20
"""The arguments or the results of a chunk. An eighth of the default limit on output."""
CHUNK_CALLS_MAX = 10_000
JOB_BYTES = 128 << 20
JOB_TASKS_MAX = 100_000
"""As many as one request for a job's grid shows."""
SHARED_BYTES_MIN = 256 << 10
"""From this size, a value that all calls have is a file of the job. That costs a new warm-up."""

_UNTIMED_PER_SLOT = 8
"""A batch with no more calls for each slot is one job of single calls."""
_PROBE_SECONDS = 30
"""If no call has returned by then, calls are long, and the other devices should wait no longer."""
_TASKS_WANTED = 10_000
"""With so many tasks, few results of a job are checked: specs/protocol/cross-checks.md §2."""
_CHUNKS_SHARED_MIN = 20
"""A batch with fewer chunks of the usual size ends before strangers are hired."""
_SHRINK_MAX = 4
"""With chunks that are smaller still, their warm-ups would cost more than the checks."""

_cancelling = threading.Lock()


class Large:
    """A pickle of `SHARED_BYTES_MIN` or more. Only calls hold it, so it is freed with the last."""

    def __init__(self, data: bytes) -> None:
        self.data = data

    def __len__(self) -> int:
        return len(self.data)

    @functools.cached_property
    def name(self) -> str:
        """Its name among the files of a job."""
        return f"{hashlib.sha256(self.data).hexdigest()}.pickle"


Piece = bytes | Large


class _Waiters(list[Any]):
    """`wait` and `as_completed` call no method of a future. They add themselves to this list."""

    def __init__(self, on_wait: Callable[[], None]) -> None:
        self._on_wait = on_wait

    def append(self, waiter: Any) -> None:
        super().append(waiter)
        self._on_wait()


class Call(Future[Any]):
    """It stays pending until its answer is here, so it can be cancelled until then."""

    def __init__(
        self,
        pieces: tuple[Piece, ...],
        keywords: tuple[str, ...],
        environment: Mapping[bytes, bytes],
    ) -> None:
        super().__init__()
        self.pieces = pieces
        """Pickles of the state, the function, the values of the keywords, and other arguments."""
        self.keywords = keywords
        self.environment = environment
        """The variables that a local call would have seen. They are never sent."""
        self.submitted = time.monotonic()
        self.number = 0
        """Its place among all calls of its executor."""
        self.on_wait: Callable[[], None] | None = None
        """Set while the call is held back for further ones. A caller that waits adds none."""
        self._has_notified = False

    def hold_back(self, on_wait: Callable[[], None]) -> None:
        self.on_wait = on_wait
        self._waiters = _Waiters(on_wait)

    def result(self, timeout: float | None = None) -> Any:
        if (on_wait := self.on_wait) and timeout != 0:
            on_wait()
        return super().result(timeout)

    def cancel(self) -> bool:
        if not super().cancel():
            return False
        with _cancelling:
            # Otherwise `wait` and `as_completed` would not learn of it.
            if not self._has_notified:
                self._has_notified = True
                self.set_running_or_notify_cancel()
        return True

    def settle(self, value: object = None, error: BaseException | None = None) -> None:
        """Does nothing if the call was cancelled."""
        self.pieces = ()
        with contextlib.suppress(InvalidStateError):
            if error is None:
                self.set_result(value)
            else:
                self.set_exception(error)


class MapCall:
    """A `Call` that only its `map` waits for.

    A future has a lock and lists, which cost as much as all else in a tiny call, mostly in the
    garbage collector.
    """

    def __init__(
        self,
        pieces: tuple[Piece, ...],
        keywords: tuple[str, ...],
        environment: Mapping[bytes, bytes],
    ) -> None:
        self.pieces = pieces
        self.keywords = keywords
        self.environment = environment
        self.submitted = time.monotonic()
        self.number = 0
        self.on_wait: Callable[[], None] | None = None
        self._outcomes: list[tuple[object, BaseException | None] | None] = []
        """The first one counts, so threads need no lock. `None` means cancelled."""
        self._awaited: threading.Event | None = None

    def hold_back(self, on_wait: Callable[[], None]) -> None:
        self.on_wait = on_wait

    def done(self) -> bool:
        return bool(self._outcomes)

    def cancelled(self) -> bool:
        return self.done() and self._outcomes[0] is None

    def result(self, timeout: float | None = None) -> Any:
        if not self._outcomes:
            if (on_wait := self.on_wait) and timeout != 0:
                on_wait()
            self._awaited = threading.Event()
            # An outcome that has come meanwhile found no event to set.
            if not (self._outcomes or self._awaited.wait(timeout)):
                raise TimeoutError
        if self._outcomes[0] is None:
            raise CancelledError
        value, error = self._outcomes[0]
        if error is not None:
            raise error
        return value

    def cancel(self) -> None:
        self._end(None)

    def settle(self, value: object = None, error: BaseException | None = None) -> None:
        self.pieces = ()
        self._end((value, error))

    def _end(self, outcome: tuple[object, BaseException | None] | None) -> None:
        self._outcomes.append(outcome)
        del self._outcomes[1:]
        if self._awaited:
            self._awaited.set()


AnyCall = Call | MapCall
Chunk = list[AnyCall]


@dataclass(frozen=True)
class Setup:
    """All of a job but its name and its input."""

    fields: dict[str, Any]
    files: dict[str, bytes]
    extras: tuple[str, ...] = ()
    """Further requirements, until a device fails to install them."""


@dataclass(frozen=True)
class Slots:
    """About how many tasks can run at once."""

    total: int
    unchecked: int
    """Those whose results need no check."""


class Batch:
    """The calls of one `map`, or of several `submit` in a row. They are assumed to be alike."""

    def __init__(self, name: str, setup: Setup, calls: Chunk, now: float) -> None:
        self.name = name
        self.setup = setup
        large = (piece for piece in calls[0].pieces if isinstance(piece, Large))
        self.shared = weakref.WeakSet(
            piece for piece in large if all(piece in call.pieces for call in calls)
        )
        self._waiting = deque(calls)
        self._again: deque[Chunk] = deque()
        self._total = len(calls)
        self._began = now
        self._probes = 0
        self._answered = 0
        self._seconds = 0.0
        self._bytes = 0

    def is_empty(self) -> bool:
        while self._waiting and self._waiting[0].done():
            self._waiting.popleft()
        return not (self._waiting or self._again)

    def is_small(self) -> bool:
        """Whether it becomes a job of single calls, however many slots there are."""
        return self._total <= _UNTIMED_PER_SLOT

    def sent(self, call: AnyCall) -> list[bytes | str]:
        """The pieces of a call as its task gets them: the shared ones by their names."""
        return [
            it if isinstance(it, bytes) else it.name if it in self.shared else it.data
            for it in call.pieces
        ]

    def learn(self, calls: int, seconds: float, answer_bytes: int) -> None:
        self._answered += calls
        self._seconds += seconds
        self._bytes += answer_bytes

    def divide(self, chunk: Chunk) -> None:
        """Runs a failed chunk again in parts, so that in the end only the guilty calls fail."""
        size = math.ceil(len(chunk) / 8)
        self._again.extend(chunk[at : at + size] for at in range(0, len(chunk), size))

    def put_back(self, chunk: Chunk) -> None:
        """Takes back a chunk whose task never began."""
        self._again.append(chunk)
        self._probes -= 1

    def fail(self, error: BaseException) -> None:
        for chunk in (self._waiting, *self._again):
            for call in chunk:
                call.settle(error=error)
        self._again.clear()

    def take(self, slots: Slots, chunk_seconds: float, now: float) -> list[Chunk]:
        """Returns the chunks of the next job. There are none while the first calls are timed."""
        most = JOB_TASKS_MAX
        is_checked = slots.unchecked < slots.total
        is_timing = not self._answered and now - self._began < _PROBE_SECONDS
        if is_timing and self._total > _UNTIMED_PER_SLOT * slots.total:
            # Strangers get none of these, because a small job has the dearest checks.
            most = (slots.unchecked if is_checked else 2 * slots.total) - self._probes
        work = self._total * self._seconds / max(self._answered, 1)
        if is_checked and work > _CHUNKS_SHARED_MIN * chunk_seconds:
            wanted = max(work / _TASKS_WANTED, chunk_seconds / _SHRINK_MAX)
            chunk_seconds = min(chunk_seconds, wanted)
        chunks: list[Chunk] = []
        room = JOB_BYTES
        while len(chunks) < most and room > 0 and not self.is_empty():
            size = 1 if is_timing else self._size(slots.total, chunk_seconds)
            chunks.append(self._again.popleft() if self._again else self._cut(size))
            room -= sum(map(self._weight, chunks[-1]))
        self._probes += len(chunks)
        return chunks

    def _size(self, slots: int, chunk_seconds: float) -> float:
        if not self._answered:
            return self._total / _TASKS_WANTED
        return min(
            self._answered * chunk_seconds / max(self._seconds, 1e-9),
            self._answered * CHUNK_BYTES / max(self._bytes, 1),
            # Chunks shrink towards the end, so that all slots finish together.
            max(len(self._waiting) / 4, self._total / 64) / slots,
            CHUNK_CALLS_MAX,
        )

    def _cut(self, size: float) -> Chunk:
        chunk = [self._waiting.popleft()]
        room = CHUNK_BYTES - self._weight(chunk[0])
        while len(chunk) + 1 <= size and room > 0 and not self.is_empty():
            chunk.append(self._waiting.popleft())
            room -= self._weight(chunk[-1])
        return chunk

    def _weight(self, call: AnyCall) -> int:
        return sum(map(len, self.sent(call) if self.shared else call.pieces))
