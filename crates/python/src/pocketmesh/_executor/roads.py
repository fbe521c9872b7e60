"""The two ways to run a call: in the sandbox of any device, or natively on one's own."""

import abc
import contextlib
import io
import os
import pickle
import sys
from importlib import metadata
from pathlib import Path
from typing import Any

from .. import _task
from .._errors import BadResult, CannotTravel, Error
from .._task.instances import PACKAGES_VARIABLE
from .._task.site import PRECOMPILED, ZONE
from . import forms, installed, modules, plain
from .calls import Slots
from .compiler import compile_runtime
from .daemon import Daemon
from .display import say_once
from .modules import Needs, top
from .pickling import NativePickler, SourcePickler, Uses
from .zone import is_utc

SITE = "_pocketmesh"
"""The folder, among a job's files, from which its tasks import."""

_NATIVE_HINT = "`Executor(native=True)` runs it on your own devices"

# The largest runtime has these for its other packages. They are pure Python, so the user's own
# copies travel, and code that needs no more than them keeps a small runtime.
_TRAVELLING = {"cloudpickle", "dateutil", "joblib", "narwhals"}

_MODULE_OF_PACKAGE = {"python-dateutil": "dateutil", "scikit-learn": "sklearn"}


def task_files() -> dict[str, bytes]:
    """Our own code for tasks, by its paths in `SITE`."""
    paths = Path(_task.__file__).parent.glob("*.py")
    files = {f"pocketmesh/_task/{path.name}": path.read_bytes() for path in paths}
    files["pocketmesh/__init__.py"] = files.pop("pocketmesh/_task/absent.py")
    return files


def _module_at(path: str) -> str:
    is_source = path.endswith(".py")
    return path[:-3].removesuffix("/__init__").replace("/", ".") if is_source else ""


class Road(abc.ABC):
    chunk_seconds: float
    """How long a task should take, by its own clock."""
    with_extras = False
    """Whether new jobs get optional dependencies."""

    def __init__(self, daemon: Daemon) -> None:
        self._daemon = daemon
        self.classes = forms.Classes()

    @abc.abstractmethod
    def slots(self) -> Slots: ...

    @abc.abstractmethod
    def library(self, module: str) -> Needs:
        """What it takes to import a module that is not the user's."""

    @abc.abstractmethod
    def prepare(self, needs: Needs) -> dict[str, Any]:
        """Returns the fields of a job that say what runs. It may add to `needs.files`."""

    @abc.abstractmethod
    def decode(self, data: bytes) -> Any:
        """Reads the result of one call, or raises `BadResult`."""

    @abc.abstractmethod
    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler: ...


class Sandbox(Road):
    # Its clock counts a gigafuel as a second, and each task pays for the warm-up's fuel.
    chunk_seconds = 10

    def __init__(self, daemon: Daemon, has_bar: bool = False) -> None:
        super().__init__(daemon)
        self._has_bar = has_bar
        runtimes = [row for row in daemon.client.get("/v1/programs") if row.get("python")]
        if not runtimes:
            raise Error("the daemon has no Python: start the one that came with this package")
        self._runtimes = sorted(runtimes, key=lambda row: row["len"])
        largest = self._runtimes[-1]["python"]
        self._version = largest["version"].rsplit(".", 1)[0]
        self._modules = set(largest["modules"]) - _TRAVELLING
        named = {name: _MODULE_OF_PACKAGE.get(name, name) for name in largest["packages"]}
        self._packages = {name: module for name, module in named.items() if module in self._modules}
        self._compiled: set[str] = set()

    def slots(self) -> Slots:
        cores = int(self._daemon.settings.get("jobs.cores") or os.cpu_count() or 1)
        return Slots(total=cores + self._daemon.client.status()["peers"], unchecked=cores)

    def library(self, module: str) -> Needs:
        needs = Needs(libraries={module})
        if top(module) in self._modules:
            return needs
        if top(module) in sys.stdlib_module_names:
            raise CannotTravel(f"the sandbox has no `{top(module)}`: {_NATIVE_HINT}")
        packages = installed.packages_for(top(module), leaves=self._packages)
        for package in packages:
            if package.name in self._packages:
                needs.libraries.add(self._packages[package.name])
            elif package.is_pure:
                needs |= Needs(package.files, packages={package.requirement})
            else:
                which = "" if package is packages[0] else f" needs `{package.name}`, which"
                raise CannotTravel(
                    f"the package `{packages[0].name}`{which} has compiled code that the sandbox "
                    f"cannot run: {_NATIVE_HINT}"
                )
        return needs

    def prepare(self, needs: Needs) -> dict[str, Any]:
        self.classes.own_modules |= set(needs.own)
        self.classes.libraries |= set(map(top, needs.libraries))
        built_in = set(map(top, needs.libraries)) & self._modules
        runtime = next(row for row in self._runtimes if built_in <= set(row["python"]["modules"]))
        if "scipy" in runtime["python"]["packages"]:
            # Its warm-up takes up to 14 gigafuel.
            self.chunk_seconds = 60
        if runtime["id"] not in self._compiled:
            compile_runtime(self._daemon, runtime["id"], runtime["name"], self._has_bar)
            self._compiled.add(runtime["id"])
        self._compare_versions(runtime["python"]["packages"], built_in)
        # Other modules may take the date or random numbers at import, so they are only compiled.
        warm = built_in & sys.modules.keys() | {"pocketmesh._task.warm"}
        loaded = sorted(path for path in needs.files if _module_at(path) in sys.modules)
        needs.files[PRECOMPILED] = pickle.dumps(loaded, 5)
        if ZONE in needs.files:
            warm.add("pocketmesh._task.zone")
        # scipy and scikit-learn do not import their subpackages, which take seconds.
        warm |= {name for name in needs.libraries if top(name) in ("scipy", "sklearn")}
        imports = ",".join(["pocketmesh._task.main", *sorted(warm)])
        packages = {top(_module_at(path)) for path in needs.files} - set(map(top, needs.own))
        return {
            "program": runtime["id"],
            "args": ["-c", "from pocketmesh._task import main; main.sandboxed()"],
            "env": {
                "PYTHONPATH": f"/in/{SITE}",
                "POCKETMESH_IMPORTS": imports,
                PACKAGES_VARIABLE: ",".join(sorted(packages - {""})),
            },
        }

    def _compare_versions(self, versions: dict[str, str], imported: set[str]) -> None:
        for name, module in self._packages.items():
            with contextlib.suppress(metadata.PackageNotFoundError):
                if module in imported and (own := metadata.version(name)) != versions[name]:
                    say_once(
                        f"the sandbox has {name} {versions[name]}, and you have {own}: results "
                        "may differ. Install that version, or use `Executor(native=True)`"
                    )

    def decode(self, data: bytes) -> Any:
        return plain.decode(data, self.classes)

    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler:
        return SourcePickler(file, uses, self._version)


class Native(Road):
    # A task costs the requester a few milliseconds.
    chunk_seconds = 0.5

    def __init__(self, daemon: Daemon, with_extras: bool = True) -> None:
        super().__init__(daemon)
        self.with_extras = with_extras

    def slots(self) -> Slots:
        slots = max(1, int(self._daemon.client.get("/v1/native")["slots"]))
        return Slots(total=slots, unchecked=slots)

    def library(self, module: str) -> Needs:
        needs = Needs()
        if top(module) in sys.stdlib_module_names:
            return needs
        if self.with_extras:
            needs.optional = set(installed.optional_for(module))
        for package in installed.packages_for(top(module)):
            # With cloudpickle among the files, a call that uses no package needs no download.
            if package.is_published and package.name != "cloudpickle":
                needs.packages.add(package.requirement)
            elif package.is_pure:
                needs.files |= package.files
            else:
                raise CannotTravel(
                    f"the package `{package.name}` has compiled code, and came from a file or URL "
                    "that workers do not know: install it from an index"
                )
        return needs

    def prepare(self, needs: Needs) -> dict[str, Any]:
        python = {"version": modules.VERSION, "requirements": sorted(needs.packages)}
        # Each core has a process of its own, so libraries should not start threads too.
        threads = {f"{name}_NUM_THREADS": "1" for name in ("OMP", "OPENBLAS", "MKL")}
        zone = {"TZ": "UTC"} if ZONE not in needs.files and is_utc() else {}
        return {
            "native": {"python": python, "resident": True},
            "args": ["python", "-P", "-c", "from pocketmesh._task import main; main.resident()"],
            "env": {"PYTHONPATH": SITE, **threads, **zone},
        }

    def decode(self, data: bytes) -> Any:
        # Only this device and the members of its fleet can deliver the result of a native task.
        try:
            return pickle.loads(data)
        except Exception as error:
            raise BadResult(f"a result cannot be unpickled here: {error!r}") from error

    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler:
        uses.imports.add(modules.Import("cloudpickle"))
        return NativePickler(file, uses)
