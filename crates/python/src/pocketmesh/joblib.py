"""A backend for joblib, and so for scikit-learn. Importing this module registers it.

    with joblib.parallel_config(backend="pocketmesh", native=True):
        search.fit(X, y)

Further arguments of `parallel_config` and `Parallel` go to `Executor`.
"""

import contextvars
import functools
import inspect
import itertools
import threading
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future
from typing import Any

from joblib.parallel import ParallelBackendBase, register_parallel_backend

from ._executor.calls import Call
from ._executor.executor import Executor

_CALLS_AHEAD = 10_000
"""In place of joblib's two for each worker. Only with many calls in hand can the executor make
chunks, and the daemon see that it needs help."""
_BATCH_MAX = 100
"""Taking the script's state costs as much as 20 tiny calls, and a batch does so once. Measured."""
_CALLS_PER_STEP = 32
"""Batches grow by one after so many calls, so a short loop has none. Guess."""


class _Executor(Executor):
    def _seeded(self) -> dict[str, bytes]:
        """joblib's own processes do not inherit the script's seeds either."""
        return {}


class Backend(ParallelBackendBase):  # type: ignore[misc]
    default_n_jobs = -1
    supports_retrieve_callback = True

    def __init__(self, nesting_level: int | None = None, **options: Any) -> None:
        super().__init__(nesting_level=nesting_level)
        self._options = options
        self._executor = self._default = _Executor(**options)
        self._pending: set[Future[Any]] = set()
        self._context = contextvars.copy_context()
        self._is_aborted = False
        self._makes_batches = False
        self._jobs = 1
        self._submitted = 0

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("`n_jobs` cannot be 0")
        return n_jobs if n_jobs and n_jobs > 0 else self._executor._max_workers

    def configure(self, n_jobs: int = -1, parallel: Any = None, **given: Any) -> int:
        # `given` has the further arguments of `Parallel`, and joblib's settings for its own pools.
        own = {key: given[key] for key in inspect.signature(Executor).parameters if key in given}
        self._executor = _Executor(**self._options | own) if own else self._default
        self._makes_batches = False
        if parallel is not None:
            if str(parallel.pre_dispatch).replace(" ", "") == "2*n_jobs":
                parallel.pre_dispatch = _CALLS_AHEAD
            # joblib times, yields and reports only whole batches, and our calls may be slow.
            is_watched = parallel.timeout is not None or parallel.return_generator
            self._makes_batches = (
                parallel.batch_size == "auto"
                and parallel.pre_dispatch in (_CALLS_AHEAD, "all")
                and not (is_watched or parallel.verbose)
            )
        self._jobs = self.effective_n_jobs(n_jobs)
        return self._jobs

    def compute_batch_size(self) -> int:
        """joblib's own rule goes by times, which come only after most calls were submitted."""
        if not self._makes_batches:
            return 1
        # joblib takes a batch for each job at once, and replaces a small batch with a large one.
        room = (_CALLS_AHEAD - len(self._pending)) // self._jobs
        return max(1, min(self._submitted // _CALLS_PER_STEP, room, _BATCH_MAX))

    def start_call(self) -> None:
        # joblib also submits from other threads, which lack the settings of `decimal` and numpy.
        self._context = contextvars.copy_context()
        self._is_aborted = False
        self._submitted = 0

    def stop_call(self) -> None:
        if not self._is_aborted:
            self._executor._confirm()

    def submit(self, func: Any, callback: Callable[[object], None]) -> list[Future[Any]]:
        # As single calls, they share large arguments, and tasks need not import joblib.
        futures: list[Future[Any]] = []
        for _, alike in itertools.groupby(func.items, lambda item: (id(item[0]), *item[2])):
            futures += self._submit(list(alike))
        self._submitted += len(futures)
        done = itertools.count(1)
        first = threading.Lock()

        def on_done(future: Future[Any]) -> None:
            self._pending.discard(future)
            # The user has not asked for this batch, so an exception must not wait for the rest.
            has_failed = self._makes_batches and (
                future.cancelled() or future.exception() is not None
            )
            if (next(done) == len(futures) or has_failed) and first.acquire(blocking=False):
                callback([future] if has_failed else futures)

        self._pending.update(futures)
        for future in futures:
            future.add_done_callback(on_done)
        return futures

    def _submit(self, items: Sequence[Any]) -> Iterable[Future[Any]]:
        """The items have the same function and the same keywords."""
        function, _, keywords = items[0]
        rows = ((*kwargs.values(), *args) for _, args, kwargs in items)
        schedule = functools.partial(self._executor._schedule, Call, gather=True)
        try:
            return self._context.copy().run(schedule, function, rows, (*keywords,))
        except Exception as error:
            # joblib also submits from callbacks, where nobody would see an exception.
            failed: Future[Any] = Future()
            failed.set_exception(error)
            return [failed]

    def retrieve_result_callback(self, out: list[Future[Any]]) -> list[Any]:
        return [future.result() for future in out]

    def abort_everything(self, ensure_ready: bool = True) -> None:
        self._is_aborted = True
        for future in self._pending.copy():
            future.cancel()


register_parallel_backend("pocketmesh", Backend)
