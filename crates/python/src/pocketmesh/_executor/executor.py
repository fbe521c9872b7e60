"""`Executor`, the door for Python functions."""

import concurrent.futures
import functools
import itertools
import os
import pickle
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Sized
from types import TracebackType
from typing import Any, ParamSpec, TypeVar

from .._errors import CannotTravel, WrongResult
from .._job import Data, open_data
from .._sync import Client
from .._task import generators, variables
from .._task.pieces import FUNCTION
from .._task.site import INITIALIZER, ORIGINS, ZONE
from ..types import Limits, NativeNeeds, Verification
from .audience import Audience
from .calls import SHARED_BYTES_MIN, AnyCall, Call, Large, MapCall, Piece, Setup
from .daemon import Daemon
from .dispatcher import Dispatcher
from .display import Progress, disclose, is_watched
from .effects import Effects
from .environment import Environment
from .extras import requirements
from .folders import Folders
from .modules import Import, Needs, follow
from .origins import Origins
from .pickling import Uses
from .pieces import Packer
from .roads import SITE, Native, NativeInEnvironment, Road, Sandbox, task_files
from .versions import pins_among
from .zone import zone_file

P = ParamSpec("P")
T = TypeVar("T")
C = TypeVar("C", bound=AnyCall)

CALL_BYTES_MAX = 256 << 20
"""The function and the arguments of one call. As a line of base64, they must fit a task's input."""


class Executor(concurrent.futures.Executor):
    """Runs functions on a pocketmesh.

        with pocketmesh.Executor() as ex:
            results = list(ex.map(simulate, parameters))

    Args:
        daemon: A data folder or a `Client`. The default is the daemon of the command line.
        native: Runs calls outside the sandbox, on those of your own devices that allow it, and on
            trusted devices that are lent to you. Any package works, and no result is checked.
        fleet_only: Keeps calls on your own devices. The default is the setting `jobs.fleet_only`.
        trusted_only: Keeps calls on your own devices and those that you trust, whatever that
            setting says.
        check_trusted: Checks the results of trusted devices like those of strangers.
        needs: The `cores`, `memory` in bytes, `labels` and `commands` that each native call needs.
        unpickle_lenders: Lets native calls return any object from a lent device. Its owner can
            then run any code here, as you.
        mesh: Leaves all calls to other devices.
        name: The name of the jobs. The default is that of the function.
        files: What calls find in their working directory: bytes or a path, for each name.
        reads: Folders and files of which calls get a copy, under the same paths.
        writes: The folder from which the files that calls write come back. It is created.
        initializer: Runs with `initargs` before the first call of each process.
        env: Environment variables of the calls.
        modules: Modules that calls need, but import only by a computed name. An entry such as
            `"scipy==1.18"` accepts the sandbox's version of that library in place of yours.
        extras: Whether native calls get the optional dependencies that you have installed.
        send_environment: Sends the script's whole virtual or conda environment with native calls,
            so that workers install nothing.
        limits: The `memory`, `fuel`, `output` and `wall_ms` of each task.
        verification: How the results of strangers are checked.
        answer_risk: Runs every result of another person's device at least twice, so that one cheat
            changes nothing. Colluders change any result of a job with at most this chance.
        max_price: In nano-credits per gigafuel.
        budget: The most that each job may cost: atto-credits, in decimal digits.
        progress: Whether to show a bar. The default is to do so on a terminal and in a notebook.
        start_daemon: Whether to start a daemon if none runs. The default is to ask, if possible.
    """

    def __init__(
        self,
        daemon: Client | str | os.PathLike[str] | None = None,
        *,
        native: bool = False,
        fleet_only: bool | None = None,
        trusted_only: bool = False,
        check_trusted: bool = False,
        needs: NativeNeeds | None = None,
        unpickle_lenders: bool = False,
        mesh: bool = False,
        name: str | None = None,
        files: Mapping[str, Data] | None = None,
        reads: Sequence[str | os.PathLike[str]] = (),
        writes: str | os.PathLike[str] | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[object] = (),
        env: Mapping[str, str] | None = None,
        modules: Sequence[str] = (),
        extras: bool = True,
        send_environment: bool = False,
        limits: Limits | None = None,
        verification: Verification | None = None,
        answer_risk: float | None = None,
        max_price: int | None = None,
        budget: str | None = None,
        progress: bool | None = None,
        start_daemon: bool | None = None,
    ) -> None:
        if isinstance(daemon, int):
            raise TypeError("the mesh decides on the number of workers: call `Executor()`")
        if isinstance(modules, str):
            raise TypeError("`modules` is a list: put a single name in brackets")
        if isinstance(reads, str | os.PathLike):
            raise TypeError("`reads` is a list: put a single path in brackets")
        if native and check_trusted:
            raise ValueError("only the sandbox's results can be checked: leave out `check_trusted`")
        if answer_risk is not None:
            if not 0 <= answer_risk <= 1:
                raise ValueError("`answer_risk` is a chance from 0 to 1, such as 0.01")
            if native or "replicas" in (verification or {}):
                raise ValueError("`answer_risk` needs audits: leave out `native` and replicas")
            check_trusted = True
        if not native and (needs or unpickle_lenders or send_environment):
            raise ValueError(
                "`needs`, `send_environment` and `unpickle_lenders` need `native=True`"
            )
        pins = pins_among(modules)
        if native and pins:
            raise ValueError(f"native calls get your own versions: leave out `{min(pins)}`")
        modules = [name for name in modules if name not in pins]
        contents = {path: _read(data) for path, data in (files or {}).items()}
        self._folders = Folders(reads, writes, contents)
        environment = Environment(self._folders.named) if send_environment else None
        self._software = [environment.folder] if environment else []
        self._daemon = Daemon(daemon, start_daemon)
        has_bar = is_watched() if progress is None else progress
        self._audience = audience = Audience.choose(
            self._daemon, native=native, fleet_only=fleet_only, trusted_only=trusted_only, mesh=mesh
        )
        self._road: Road
        if environment:
            self._road = NativeInEnvironment(
                self._daemon, environment, audience, needs, unpickle_lenders
            )
        elif native:
            self._road = Native(self._daemon, extras, audience, needs, unpickle_lenders)
        else:
            self._road = Sandbox(self._daemon, has_bar, audience, check_trusted, pins)
        self._effects = Effects(self._folders, env or {})
        self._dispatcher = Dispatcher(self._daemon, self._road, self._effects, Progress(has_bar))
        if audience is not Audience.FLEET and not unpickle_lenders:
            self._folders.refuse_code_in_output()
        self._name = name
        self._env = dict(env or {})
        options = {
            "fleet_only": audience is Audience.FLEET or fleet_only,
            "trusted_only": audience is Audience.TRUSTED,
            "check_trusted": check_trusted,
            "mesh": mesh,
            "limits": limits,
            "verification": verification,
            "answer_risk": answer_risk,
            "max_price": max_price,
            "budget": budget,
        }
        self._options = {key: value for key, value in options.items() if value is not None}

        self._lock = threading.Lock()
        self._imports = set(map(Import, modules))
        self._setup: Setup | None = None
        self._needs = Needs()
        # Calls often have the same function or the same large argument. They share its bytes.
        self._small = functools.lru_cache(maxsize=32)(lambda piece: piece)
        self._large: weakref.WeakValueDictionary[bytes, Large] = weakref.WeakValueDictionary()

        self._origins = Origins(self._road.needs_of, modules)
        self._environment: dict[bytes, bytes] = {}
        self._initializer = initializer
        self._initargs = tuple(initargs)
        self._surroundings: dict[str, bytes] = {}

    @property
    def _max_workers(self) -> int:
        """Dask keeps this many tasks under way."""
        return 2 * self._daemon.patiently(lambda _: self._road.slots()).total

    def submit(
        self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> concurrent.futures.Future[T]:
        """Copies the function and its arguments now, and returns the future of their result.

        Raises `CannotTravel` if they cannot run on workers.
        """
        return self._schedule(Call, fn, [(*kwargs.values(), *args)], tuple(kwargs))[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Yields results in order, as they become final. Closing it cancels the other calls.

        `chunksize` has no effect: the executor times the first calls, and chooses. With
        `buffersize`, it takes arguments only for that many results that were not yet yielded.
        """
        if buffersize is not None and buffersize < 1:
            raise ValueError("`buffersize` must be at least 1")
        deadline = None if timeout is None else time.monotonic() + timeout
        rows = zip(*iterables, strict=False)
        is_lazy = not all(isinstance(iterable, Sized) for iterable in iterables)
        first = itertools.islice(rows, buffersize)
        calls = deque(self._schedule(MapCall, fn, first, is_lazy=is_lazy))

        def results() -> Iterator[T]:
            try:
                while calls:
                    yield calls[0].result(deadline and deadline - time.monotonic())
                    calls.popleft()
                    if buffersize and len(calls) <= buffersize // 2:
                        more = itertools.islice(rows, buffersize - len(calls))
                        calls.extend(self._schedule(MapCall, fn, more, is_lazy=is_lazy))
            finally:
                for call in calls:
                    call.cancel()

        return results()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Accepts no further calls. `cancel_futures` also stops those that run.

        Raises `WrongResult` if a result that a call has returned has proved wrong since.
        """
        self._close(wait=wait, cancel_futures=cancel_futures)
        self._raise_wrong()

    def _confirm(self) -> None:
        """Waits until no result can be taken back any more, and raises `WrongResult` if one was."""
        self._dispatcher.wait_for_jobs()
        self._raise_wrong()

    def _raise_wrong(self) -> None:
        if calls := self._dispatcher.take_wrong():
            raise WrongResult(calls)

    def _close(self, *, wait: bool, cancel_futures: bool) -> None:
        try:
            self._dispatcher.close(wait=wait, cancel=cancel_futures)
        except KeyboardInterrupt:
            self._dispatcher.close(wait=True, cancel=True)
            raise

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Waits for all calls. After an exception it cancels them, since they may cost credit."""
        if kind is None:
            self.shutdown()
        else:
            self._close(wait=True, cancel_futures=True)

    def _schedule(
        self,
        kind: Callable[..., C],
        fn: Callable[..., Any],
        rows: Iterable[Sequence[Any]],
        keywords: tuple[str, ...] = (),
        *,
        is_lazy: bool = False,
        gather: bool = False,
    ) -> list[C]:
        with self._lock:
            self._follow_script()
        packer = self._packer(fn, is_lazy=is_lazy)
        calls = []
        for row in rows:
            packed = packer.pack(row)
            common = map(self._common, packed[: FUNCTION + 1])
            pieces = (*common, *map(self._argument, packed[FUNCTION + 1 :]))
            if sum(map(len, pieces)) > CALL_BYTES_MAX:
                raise CannotTravel(
                    "a call and the globals that it uses have more than 256 MiB: "
                    "load large data inside the function, from `files=` or `reads=`"
                )
            calls.append(kind(pieces, keywords, self._environment))
        if calls:
            with self._lock:
                setup = self._prepare(packer.uses)
                self._dispatcher.add(self._name or _name_of(fn), setup, [*calls], gather=gather)
        return calls

    def _packer(self, fn: Callable[..., Any], *, is_lazy: bool = False) -> Packer:
        nonce = self._effects.nonce
        return Packer(self._road, self._origins, nonce, fn, self._seeded(), is_lazy=is_lazy)

    def _seeded(self) -> dict[str, bytes]:
        """The states with which calls find `random` and `numpy.random`. The others are random."""
        return generators.seeded()

    def _follow_script(self) -> None:
        """Takes on what the script has changed in its process since the last submission."""
        self._folders.follow_working_directory()
        if self._environment != variables.present():
            self._environment = variables.present().copy()
        zone = zone_file(self._env.get("TZ", os.environ.get("TZ")))
        if zone != self._surroundings.get(ZONE):
            self._dispatcher.end_gathering()
            self._surroundings.pop(ZONE, None)
            self._surroundings |= {ZONE: zone} if zone else {}
            self._setup = None
        # Like a process pool, it runs under the state that the script has at the first call.
        if self._initializer and INITIALIZER not in self._surroundings:
            packer = Packer(self._road, self._origins, b"", self._initializer, self._seeded())
            pickled = pickle.dumps(packer.pack(self._initargs), 5)
            self._prepare(packer.uses)
            self._origins.initialized = packer.globals
            self._surroundings[INITIALIZER] = pickled
            self._setup = None

    def _common(self, piece: bytes) -> Piece:
        return self._small(piece) if len(piece) < SHARED_BYTES_MIN else self._argument(piece)

    def _argument(self, piece: bytes) -> Piece:
        return (
            piece if len(piece) < SHARED_BYTES_MIN else self._large.setdefault(piece, Large(piece))
        )

    def _prepare(self, uses: Uses) -> Setup:
        """The setup only grows. So later jobs have the same, and find warm workers."""
        if self._setup is None or not uses.imports <= self._imports or self._needs.is_stale():
            needs = follow(self._imports | uses.imports, self._road.library)
            needs.files |= self._surroundings
            if self._folders.named:
                origins = {module: path for module, (path, _) in needs.own.items()}
                needs.files[ORIGINS] = pickle.dumps(origins, 5)
            fields = self._road.prepare(needs)
            fields["env"] = list((fields["env"] | self._env).items())
            code = {f"{SITE}/{path}": data for path, data in (needs.files | task_files()).items()}
            self._setup = Setup(fields | self._options, code, requirements(needs))
            self._imports |= uses.imports
            self._needs = needs
        self._road.check(self._needs, uses)
        self._road.classes.sent.update(uses.classes)
        has_paths = self._folders.named or self._software
        leaving: dict[str, Iterable[str]] = {
            "data": ["all arguments and results", "your time zone"],
            "code": uses.code,
            "variables": [*uses.variables, *self._env],
            "modules": self._needs.own,
            "packages": self._needs.packages | {it.requirement for it in self._needs.optional},
            "software": self._software,
            "files": [*self._folders.files, *self._folders.reads],
            "paths": {self._folders.cwd, *self._folders.named} if has_paths else (),
        }
        disclose(self._audience.value, leaving)
        return self._setup


def _read(data: Data) -> bytes:
    with open_data(data) as file:
        return file.read()


def _name_of(function: object) -> str:
    while isinstance(function, functools.partial):
        function = function.func
    return str(getattr(function, "__name__", type(function).__name__)).strip("<>")
