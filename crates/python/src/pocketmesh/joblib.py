"""A backend for joblib, and so for scikit-learn. Importing this module registers it.

    with joblib.parallel_config(backend="pocketmesh", native=True):
        search.fit(X, y)

Further arguments of `parallel_config` and `Parallel` go to `Executor`.
"""

import contextvars
import inspect
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from joblib.parallel import ParallelBackendBase, register_parallel_backend

from ._executor.executor import Executor

_CALLS_AHEAD = 10_000
"""In place of joblib's two for each worker. Only with many calls in hand can the executor make
chunks, and the daemon see that it needs help."""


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

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("`n_jobs` cannot be 0")
        return n_jobs if n_jobs and n_jobs > 0 else self._executor._max_workers

    def configure(self, n_jobs: int = -1, parallel: Any = None, **given: Any) -> int:
        # `given` has the further arguments of `Parallel`, and joblib's settings for its own pools.
        own = {key: given[key] for key in inspect.signature(Executor).parameters if key in given}
        self._executor = _Executor(**self._options | own) if own else self._default
        if parallel is not None and str(parallel.pre_dispatch).replace(" ", "") == "2*n_jobs":
            parallel.pre_dispatch = _CALLS_AHEAD
        return self.effective_n_jobs(n_jobs)

    def start_call(self) -> None:
        # joblib also submits from other threads, which lack the settings of `decimal` and numpy.
        self._context = contextvars.copy_context()
        self._is_aborted = False

    def stop_call(self) -> None:
        if not self._is_aborted:
            self._executor._confirm()

    def submit(self, func: Any, callback: Callable[[object], None]) -> list[Future[Any]]:
        # As single calls, they share large arguments, and tasks need not import joblib.
        futures = [self._submit(*item) for item in func.items]
        others = threading.Semaphore(len(futures) - 1)

        def on_done(future: Future[Any]) -> None:
            self._pending.discard(future)
            if not others.acquire(blocking=False):
                callback(futures)

        self._pending.update(futures)
        for future in futures:
            future.add_done_callback(on_done)
        return futures

    def _submit(self, function: Any, args: Any, kwargs: Any) -> Future[Any]:
        try:
            return self._context.copy().run(self._executor.submit, function, *args, **kwargs)
        except Exception as error:
            # joblib also submits from callbacks, where nobody would see an exception.
            failed: Future[Any] = Future()
            failed.set_exception(error)
            return failed

    def retrieve_result_callback(self, out: list[Future[Any]]) -> list[Any]:
        return [future.result() for future in out]

    def abort_everything(self, ensure_ready: bool = True) -> None:
        self._is_aborted = True
        for future in self._pending.copy():
            future.cancel()


register_parallel_backend("pocketmesh", Backend)
