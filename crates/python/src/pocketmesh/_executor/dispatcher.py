"""The thread of an executor. It turns calls into jobs, and follows those until they end.

It polls the daemon, and holds a stream only for the first second of a small job. So any number of
jobs need few connections, and a restart of the daemon only makes some requests fail.
"""

import atexit
import contextlib
import gc
import io
import itertools
import logging
import os
import sys
import threading
import time
import weakref

from .._errors import WrongResult
from .calls import AnyCall, Batch, Chunk, Setup, Slots
from .daemon import RETRY_SECONDS, Daemon
from .display import Progress, say, say_unchecked
from .effects import Effects
from .job import Job
from .roads import Road
from .runs import Runs

_GATHER_SECONDS = 0.005
"""Calls of `submit` become a batch after a pause of this length, ..."""
_GATHER_SECONDS_MAX = 0.5
"""... or when the first has waited this long."""
_LINGER_SECONDS = 0.5
"""The idle thread keeps its connection for this long, in case a further call comes."""
_SLOTS_SECONDS = 1
"""For so long, further batches go by the same count of slots."""
_LISTEN_SECONDS = 0.002
"""While the thread waits on connections, it looks for new calls this often."""

_THREAD = "pocketmesh"
# httpx logs each request as INFO, and this thread makes many each second.
logging.getLogger("httpx").addFilter(lambda record: record.threadName != _THREAD)

_running: "weakref.WeakSet[Dispatcher]" = weakref.WeakSet()
_unraised: "set[Dispatcher]" = set()
"""These have returned wrong results, and the program has not learnt of it."""


class Dispatcher:
    """The thread runs only while there are calls, and for a moment after the last."""

    def __init__(self, daemon: Daemon, road: Road, effects: Effects, progress: Progress) -> None:
        self._daemon = daemon
        self._road = road
        self._effects = effects
        self._progress = progress
        self._is_closing = False
        self._numbers = itertools.count()
        self._reset()

    def _reset(self) -> None:
        self._lock = threading.Condition()
        self._thread: threading.Thread | None = None
        self._calls: weakref.WeakSet[AnyCall] = weakref.WeakSet()
        self._arrived: list[tuple[str, Setup, Chunk]] = []
        self._gathered: list[tuple[str, Setup, AnyCall]] = []
        self._first_gathered = self._last_gathered = 0.0
        self._is_awaited = False
        self._wrong: list[int] = []

        # Only the thread uses these.
        self._runs = Runs(self._daemon.client)
        self._batches: list[Batch] = []
        self._jobs: list[Job] = []
        self._slots: Slots | None = None
        self._slots_counted = 0.0
        self._unchecked: set[str] = set()
        self._unchecked_said = 0

    def add(self, name: str, setup: Setup, calls: Chunk, *, gather: bool = False) -> None:
        """A single call waits for further ones. With `gather`, several do too."""
        with self._lock:
            if self._is_closing:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._calls.update(calls)
            for call in calls:
                call.number = next(self._numbers)
            if len(calls) > 1 and not gather:
                self._arrived.append((name, setup, calls))
                self._lock.notify_all()
            else:
                self._last_gathered = time.monotonic()
                if not self._gathered:
                    self._first_gathered = self._last_gathered
                    self._lock.notify_all()
                for call in calls:
                    self._gathered.append((name, setup, call))
                    call.hold_back(self._hurry)
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name=_THREAD, daemon=True)
                self._thread.start()
                _running.add(self)

    def close(self, *, wait: bool, cancel: bool) -> None:
        with self._lock:
            self._is_closing = True
            self._lock.notify_all()
            calls = list(self._calls) if cancel else []
        # Their callbacks are the user's code, which must not run under the lock.
        for call in calls:
            call.cancel()
        with self._lock:
            if wait and self._thread is not threading.current_thread():
                self._lock.wait_for(lambda: self._thread is None)

    def wait_for_jobs(self) -> None:
        """Waits until the jobs of all calls so far have ended."""
        with self._lock:
            self._lock.wait_for(lambda: self._thread is None or not self._has_calls())

    def take_wrong(self) -> list[int]:
        """The numbers of the calls whose results have proved wrong, each only once."""
        with self._lock:
            wrong, self._wrong = self._wrong, []
            _unraised.discard(self)
        return sorted(wrong)

    def leave_to_parent(self) -> None:
        """A forked process lacks the thread. It must not use the parent's calls or connections."""
        self._runs.close()
        self._reset()

    def end_gathering(self) -> None:
        with self._lock:
            if not self._gathered:
                return
            # Each setup of an executor includes those before it.
            name, setup, _ = self._gathered[-1]
            calls = [call for _, _, call in self._gathered]
            for call in calls:
                call.on_wait = None
            self._arrived.append((name, setup, calls))
            self._gathered = []
            self._is_awaited = False
            self._lock.notify_all()

    def _hurry(self) -> None:
        """Calls that other threads add until ours is free still join the batch."""
        with self._lock:
            if self._gathered and not self._is_awaited:
                self._is_awaited = True
                self._lock.notify_all()

    def _run(self) -> None:
        try:
            self._dispatch()
        except BaseException as error:
            # Such as a `SystemExit` from a callback. Without this, waiters would hang.
            with self._lock:
                self._is_closing = True
            for call in list(self._calls):
                call.settle(error=error)
            self._end_thread()

    def _end_thread(self) -> None:
        with self._lock:
            self._runs.close()
            self._thread = None
            self._lock.notify_all()

    def _dispatch(self) -> None:
        pause = 0.0
        while self._wait(pause):
            try:
                for batch in self._batches:
                    self._cut(batch)
                # A new job goes first, so that the daemon runs it while we see to the others.
                for job in sorted(self._jobs, key=lambda job: bool(job.id)):
                    if job.due <= time.monotonic():
                        self._step(job)
                pause = min((job.due for job in self._jobs), default=0) - time.monotonic()
            except _Later:
                self._abandon_unwanted()
                pause = RETRY_SECONDS
            self._progress.advance(0)
            self._unchecked.update(*(job.unchecked for job in self._jobs))
            for job in self._jobs:
                if job.is_over and job.wrong:
                    self._retract(job.wrong)
            self._jobs = [job for job in self._jobs if not job.is_over]
            # A chunk that fails goes back to its batch.
            busy = {job.batch for job in self._jobs}
            self._batches = [it for it in self._batches if it in busy or not it.is_empty()]
            # A loop of single calls would otherwise get this line after each.
            if not self._batches and len(self._unchecked) > self._unchecked_said:
                self._unchecked_said = len(self._unchecked)
                say_unchecked(self._unchecked)

    def _retract(self, calls: list[int]) -> None:
        with self._lock:
            self._wrong += calls
            _unraised.add(self)
        say(str(WrongResult(calls)))

    def _wait(self, pause: float) -> bool:
        """Takes new calls. Returns false if the thread has nothing left to do."""
        if not self._has_calls():
            self._linger()
        is_listening = self._runs.is_active() and pause < RETRY_SECONDS
        if is_listening and not (self._arrived or self._is_awaited):
            self._runs.wait(_LISTEN_SECONDS)
        with self._lock:
            if not self._has_calls():
                self._end_thread()
                return False
            if not (self._arrived or self._is_awaited or is_listening):
                self._lock.wait(_GATHER_SECONDS if self._gathered else max(pause, 0.001))
            now = time.monotonic()
            if (
                self._is_awaited
                or now - self._last_gathered >= _GATHER_SECONDS
                or now - self._first_gathered >= _GATHER_SECONDS_MAX
            ):
                self.end_gathering()
            for name, setup, calls in self._arrived:
                self._batches.append(Batch(name, setup, calls, now))
                self._progress.expect(name, len(calls))
                if now - self._slots_counted > _SLOTS_SECONDS:
                    self._slots = None
            self._arrived = []
            return True

    def _has_calls(self) -> bool:
        return bool(self._batches or self._arrived or self._gathered)

    def _linger(self) -> None:
        self._progress.close()
        with self._lock:
            self._lock.notify_all()
            self._lock.wait_for(lambda: self._has_calls() or self._is_closing, _LINGER_SECONDS)
        if not self._has_calls():
            self._runs.flush()

    def _cut(self, batch: Batch) -> None:
        if batch.is_empty():
            return
        try:
            if not (self._slots or batch.is_small()):
                self._slots = self._road.slots()
                self._slots_counted = time.monotonic()
        except Exception as error:
            self._raise_if_passing(error)
            batch.fail(error)
        slots = self._slots or Slots(total=1, unchecked=1)
        if chunks := batch.take(slots, self._road.chunk_seconds, time.monotonic()):
            job = Job(self._daemon, self._runs, self._road, self._effects, batch, chunks)
            self._jobs.append(job)

    def _step(self, job: Job) -> None:
        try:
            job.step(self._progress.advance)
            self._daemon.has_answered()
        except Exception as error:
            self._raise_if_passing(error)
            if job.is_wanted():
                # Its next step stops it.
                job.fail(error)
                job.batch.fail(error)
            else:
                job.is_over = True

    def _raise_if_passing(self, error: Exception) -> None:
        if self._daemon.will_pass(error):
            raise _Later from error

    def _abandon_unwanted(self) -> None:
        """A program that ends must not wait for the daemon only to stop its jobs."""
        for job in self._jobs:
            if self._is_closing and not (job.is_wanted() or job.is_over):
                job.is_over = True
                if job.id:
                    say(f"when the daemon is back, run `pocketmesh job stop {job.id[:8]}`")


class _Later(Exception):
    """The daemon is away or busy."""


def _after_fork() -> None:
    _unraised.clear()
    for dispatcher in _running:
        dispatcher.leave_to_parent()


os.register_at_fork(after_in_child=_after_fork)


@atexit.register
def _finish() -> None:
    """Like other executors, wait for the calls. But nobody should pay for a program that failed."""
    for dispatcher in list(_running):
        dispatcher.close(wait=True, cancel=hasattr(sys, "last_value"))
    if _unraised:
        _fail_program()


def _fail_program() -> None:
    """An exception at exit leaves the exit code at 0, and `os._exit` flushes no file."""
    say("the program fails, because it has used results that proved wrong")
    for value in gc.get_objects():
        if issubclass(type(value), io.IOBase):
            with contextlib.suppress(OSError, ValueError):
                value.flush()
    os._exit(1)
