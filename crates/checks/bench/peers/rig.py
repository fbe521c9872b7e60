"""Daemons, clocks and the table of `interfaces.py`. It knows none of the works."""

import contextlib
import functools
import importlib.util
import math
import os
import resource
import shutil
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Executor, ProcessPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import psutil  # type: ignore[import-untyped]
from daemons import PATIENCE_S, Daemon, until

import pocketmesh

CORES = len(os.sched_getaffinity(0))
WALL, CPU, MEMORY = "s", "processor s", "MiB"

_NOISE = {WALL: 0.05, CPU: 0.05, MEMORY: 0}
"""Smaller figures say nothing about growth. Guess."""
_GROWTH_MAX = 1.5
"""A figure may grow so much faster than its input before it is named. Guess."""
_FLAT_MAX = 2
"""The same for one that should not grow at all."""


class Row(NamedTuple):
    name: str
    beside: Sequence[str] = ()
    """The names of earlier figures in the same unit. Those that were left out are skipped."""
    unit: str = WALL
    is_flat: bool = False
    """Whether the size should not matter."""


class Command(NamedTuple):
    """`$N` is the size, and `$JOB` the job of the last `run` that had `--name main`."""

    name: str
    line: str
    check: str = "cmp out expected"
    """Must succeed afterwards. The file `out` has the line's standard output."""
    beside: Sequence[str] = ()
    unit: str = WALL
    rounds: int = 1


def processor_seconds() -> float:
    """Of the processes that this one has started and that still run, with their ended children."""
    seconds = 0.0
    for process in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.NoSuchProcess, OSError):
            times = process.cpu_times()
            # The id of a process's clock, as in `clock_getcpuclockid`. It is finer than a tick.
            own = time.clock_gettime(~process.pid << 3 | 2)
            seconds += own + times.children_user + times.children_system
    return seconds


def _all_processor_seconds() -> float:
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + ended.ru_utime + ended.ru_stime + processor_seconds()


class Rig(contextlib.ExitStack):
    """What one group of rows needs. Each system starts at its first use, and ends with this."""

    def __init__(
        self, root: Path, wrapper: list[str], without: Collection[str], sizes: tuple[int, int]
    ) -> None:
        """`root` and `wrapper` are those of `unprivileged`."""
        super().__init__()
        self.sizes = sizes
        self.binary = root / "pocketmesh"
        self._root = root
        self._wrapper = wrapper
        self._without = {*without, *([] if importlib.util.find_spec("ray") else ["Ray"])}
        self._top = self._make(root / "rig")
        self.callback(shutil.rmtree, self._top)
        self._executors: dict[str, Executor] = {}
        self._rows: dict[str, Row] = {}
        self._figures: dict[int, dict[tuple[str, str], float]] = {}

    def begin(self, size: int) -> None:
        """Later figures belong to this size, and later files to a new working folder."""
        self.size = size
        self._figures[size] = {}
        self.folder = self._make(self._top / str(size))
        self.enter_context(contextlib.chdir(self.folder))

    def _make(self, folder: Path) -> Path:
        subprocess.run([*self._wrapper, "mkdir", folder], check=True)
        return folder

    def peer(self, name: str) -> Daemon:
        return Daemon(self, self.binary, self._top / name, self._wrapper).init("bench")

    @functools.cached_property
    def daemon(self) -> Daemon:
        # Linux may share the cores by session, and a user's daemon has its own.
        daemon = self.peer("own").launch_on_loopback("-q", start_new_session=True)
        daemon.cli("native", "allow", "self", "--yes")
        return daemon

    @functools.cached_property
    def client(self) -> pocketmesh.Client:
        return pocketmesh.Client(self.daemon.home)

    @functools.cached_property
    def others(self) -> list[Daemon]:
        """Three further peers, which work for the daemon and keep its storage."""
        flags = "-q", "--dedicated"
        peers = [self.peer(name).launch_on_loopback(*flags, near=self.daemon) for name in "abc"]
        until(lambda: self.client.status()["peers"] == len(peers))
        return peers

    @functools.cached_property
    def ray(self) -> Any:
        import local_ray

        local_ray.start(CORES, log_to_driver=False)
        self.callback(local_ray.ray.shutdown)
        return local_ray.ray

    @functools.cached_property
    def _sandbox(self) -> Daemon:
        """It runs as the caller, whose cache has the machine code of Python."""
        daemon = Daemon(self, self.binary, self._top / "sandbox").init("bench")
        return daemon.launch_on_loopback("-q", start_new_session=True)

    def has(self, system: str) -> bool:
        return system not in self._without

    def systems(self) -> list[str]:
        return list(filter(self.has, ["pool", "native", "sandbox"]))

    def options(self, system: str) -> dict[str, Any]:
        """The arguments of `pocketmesh.Executor`."""
        daemon = self.daemon if system == "native" else self._sandbox
        return {"daemon": daemon.home, "native": system == "native", "progress": False}

    def executor(self, system: str) -> Executor:
        if system not in self._executors:
            self._executors[system] = self.enter_context(
                ProcessPoolExecutor(CORES)
                if system == "pool"
                else pocketmesh.Executor(**self.options(system))
            )
        return self._executors[system]

    def rounds(self, count: int) -> range:
        """At a tiny size, times mean nothing."""
        return range(count if self.sizes[-1] > 10 else 1)

    def note(self, row: Row, figure: float) -> None:
        """Keeps the best of several rounds."""
        self._rows[row.name] = row
        figures = self._figures[self.size]
        figures[row.name, row.unit] = min(figure, figures.get((row.name, row.unit), math.inf))

    @contextlib.contextmanager
    def timed(self, row: Row) -> Iterator[None]:
        clock: Callable[[], float] = time.perf_counter
        if row.unit == CPU:
            clock = _all_processor_seconds
        began = clock()
        yield
        self.note(row, clock() - began)

    def _shell(self, **variables: object) -> list[str]:
        variables |= {"N": self.size, "CORES": CORES, "POCKETMESH_HOME": self.daemon.home}
        variables["PATH"] = f"{self._root}:/usr/bin:/bin"
        settings = (f"{name}={value}" for name, value in variables.items())
        return [*self._wrapper, "env", f"--chdir={self.folder}", *settings, "sh", "-ec"]

    def sh(self, line: str) -> None:
        _run([*self._shell(), line])

    def run(self, *commands: Command) -> None:
        for command in commands:
            jobs = self.client.jobs() if "$JOB" in command.line else []
            shell = self._shell(JOB=next((it["id"] for it in jobs if it["name"] == "main"), ""))
            for _ in self.rounds(command.rounds):
                # Otherwise a sync would also wait for the files of the step before.
                self.sh("rm -rf result; sync -f .")
                with self.timed(Row(command.name, command.beside, command.unit)):
                    _run([*shell, f"exec > out; {command.line}"])
                _run([*shell, command.check], command.name)

    def table(self) -> Iterator[str]:
        """One line for each figure that no other stands beside, or that has an alternative."""
        (few, usual), (many, large) = self._figures.items()
        alternatives = {name for row in self._rows.values() for name in row.beside}
        for name, row in self._rows.items():
            if name in alternatives and not row.beside:
                continue
            key = name, row.unit
            others = [(it, row.unit) for it in row.beside if (it, row.unit) in large]
            beside = [
                f"{other[0]}: {_ratio(usual[key], usual[other])}; "
                + _ratio(large[key], large[other])
                for other in others
            ]
            growth = _ratio(large[key], usual[key])
            allowed = _FLAT_MAX if row.is_flat else _GROWTH_MAX * many / few
            if large[key] > max(allowed * usual[key], _NOISE[row.unit]):
                growth = f"**{growth}: too fast**"
            figures = f"{usual[key]:.3g}; {large[key]:.3g} {row.unit}"
            cells = name, figures, "<br>".join(beside), growth
            yield f"| {' | '.join(cells)} |"


def _ratio(ours: float, theirs: float) -> str:
    ratio = ours / max(theirs, 1e-6)
    return f"{ratio:.2g}" if ratio < 10 else f"{ratio:.0f}"


def _run(args: list[str], name: str = "") -> None:
    ran = subprocess.run(args, input="", capture_output=True, text=True, timeout=PATIENCE_S)
    assert ran.returncode == 0, f"{name} `{args[-1]}`: {ran.stdout[-2000:]}{ran.stderr[-2000:]}"
