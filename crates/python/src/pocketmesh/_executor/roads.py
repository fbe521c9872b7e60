"""The two ways to run a call: in the sandbox of any device, or natively on a trusted one."""

import abc
import io
import os
import pickle
import sys
from collections.abc import Collection
from pathlib import Path
from typing import Any

from .. import _task
from .._errors import BadResult, CannotTravel, Error
from .._task.site import PACKAGES_VARIABLE, PICKLES_VARIABLE, PRECOMPILED, UNPICKLE_HINT, ZONE
from ..types import NativeNeeds
from . import forms, installed, modules, plain
from .audience import Audience
from .blocks import Blocks, opened
from .calls import Slots
from .compiler import compile_runtime
from .daemon import Daemon
from .environment import SEND_HINT, Environment
from .modules import Needs, top
from .pickling import NativePickler, SourcePickler, Uses
from .versions import Versions
from .zone import is_utc, refuse_local_time_in_numpy

SITE = "_pocketmesh"
"""The folder, among a job's files, from which its tasks import."""

NATIVE_HINT = "`Executor(native=True)` runs it on your own devices"

_RESIDENT = "from pocketmesh._task import main; main.resident()"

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


def _packages_among_files(needs: Needs) -> str:
    packages = {top(_module_at(path)) for path in needs.files} - set(map(top, needs.own))
    return ",".join(sorted(packages - {""}))


class Road(abc.ABC):
    chunk_seconds: float
    """How long a task should take, by its own clock."""
    can_install_extras = True
    """Until a device fails to. New jobs then lack the optional dependencies."""
    guards_against_lenders = False
    """Whether `decode` must know who has sent a result."""
    fails_after_answers = False
    """Whether a device may fail a task that has answered, because it has missed a file."""

    def __init__(self, daemon: Daemon, audience: Audience) -> None:
        self._daemon = daemon
        self._audience = audience
        self.classes = forms.Classes()

    @abc.abstractmethod
    def slots(self) -> Slots: ...

    @abc.abstractmethod
    def needs_of(self, module: str) -> Needs:
        """What it takes to import a module that is not the user's."""

    def library(self, module: str) -> Needs:
        """The same for a module that calls do import, so that results may have its classes."""
        return self.needs_of(module)

    @abc.abstractmethod
    def prepare(self, needs: Needs) -> dict[str, Any]:
        """Returns the fields of a job that say what runs. It may add to `needs.files`."""

    def check(self, needs: Needs, uses: Uses) -> None:  # noqa: B027
        """Raises `CannotTravel` if the code of some calls would mean something else there."""

    @abc.abstractmethod
    def decode(self, data: bytes | Blocks, is_lent: bool) -> Any:
        """Reads the result of one call, or raises `BadResult`."""

    @abc.abstractmethod
    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler: ...


class Sandbox(Road):
    # Its clock counts a gigafuel as a second, and each task pays for the warm-up's fuel.
    chunk_seconds = 10

    def __init__(
        self,
        daemon: Daemon,
        has_bar: bool = False,
        audience: Audience = Audience.ANYBODY,
        check_trusted: bool = False,
        pins: Collection[str] = (),
    ) -> None:
        super().__init__(daemon, audience)
        self._believes_trusted = audience is not Audience.FLEET and not check_trusted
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
        self._versions = Versions(largest["packages"], pins)
        self._compiled: set[str] = set()

    def slots(self) -> Slots:
        cores = int(self._daemon.settings.get("jobs.cores") or os.cpu_count() or 1)
        trusted = self._daemon.trusted() if self._believes_trusted else []
        present = [device for device in trusted if device["is_connected"]]
        # Guess: a worker that has not named its slots yet has as many as this device.
        unchecked = cores + sum(device["slots"] or cores for device in present)
        others = max(0, self._daemon.client.status()["peers"] - len(present))
        return Slots(total=unchecked + others, unchecked=unchecked)

    def needs_of(self, module: str) -> Needs:
        needs = Needs(libraries={module})
        if top(module) in self._modules:
            return needs
        if top(module) in sys.stdlib_module_names:
            raise CannotTravel(f"the sandbox has no `{top(module)}`: {NATIVE_HINT}")
        packages = installed.packages_for(top(module), leaves=self._packages)
        for package in packages:
            if package.name in self._packages:
                needs.libraries.add(self._packages[package.name])
            elif package.is_pure:
                needs |= Needs(package.files, packages={package.requirement})
                self._versions.read(package)
            else:
                which = "" if package is packages[0] else f" needs `{package.name}`, which"
                raise CannotTravel(
                    f"the package `{packages[0].name}`{which} has compiled code that the sandbox "
                    f"cannot run: {NATIVE_HINT}"
                )
        return needs

    def prepare(self, needs: Needs) -> dict[str, Any]:
        self.classes.own_modules |= set(needs.own)
        self.classes.libraries |= set(map(top, needs.libraries))
        built_in = set(map(top, needs.libraries)) & self._modules
        self._versions.compare(built_in)
        runtime = next(row for row in self._runtimes if built_in <= set(row["python"]["modules"]))
        if "scipy" in runtime["python"]["packages"]:
            # Its warm-up takes up to 14 gigafuel.
            self.chunk_seconds = 60
        if runtime["id"] not in self._compiled:
            compile_runtime(self._daemon, runtime["id"], runtime["name"], self._has_bar)
            self._compiled.add(runtime["id"])
        # Other modules may take the date or random numbers at import, so they are only compiled.
        warm = built_in & sys.modules.keys() | {"pocketmesh._task.warm"}
        loaded = sorted(path for path in needs.files if _module_at(path) in sys.modules)
        needs.files[PRECOMPILED] = pickle.dumps(loaded, 5)
        if ZONE in needs.files:
            warm.add("pocketmesh._task.zone")
        # scipy and scikit-learn do not import their subpackages, which take seconds.
        warm |= {name for name in needs.libraries if top(name) in ("scipy", "sklearn")}
        imports = ",".join(["pocketmesh._task.main", *sorted(warm)])
        return {
            "program": runtime["id"],
            "args": ["-c", "from pocketmesh._task import main; main.sandboxed()"],
            "env": {
                "PYTHONPATH": f"/in/{SITE}",
                "POCKETMESH_IMPORTS": imports,
                PACKAGES_VARIABLE: _packages_among_files(needs),
            },
        }

    def check(self, needs: Needs, uses: Uses) -> None:
        self._versions.refuse_changed_functions(uses.words)
        if ZONE in needs.files and "numpy" in map(top, needs.libraries):
            refuse_local_time_in_numpy(uses)

    def decode(self, data: bytes | Blocks, is_lent: bool) -> Any:
        return plain.decode(data, self.classes)

    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler:
        return SourcePickler(file, uses, self._version)


class Native(Road):
    # A task costs the requester a few milliseconds.
    chunk_seconds = 0.5

    def __init__(
        self,
        daemon: Daemon,
        with_extras: bool = True,
        audience: Audience = Audience.FLEET,
        device_needs: NativeNeeds | None = None,
        unpickle_lenders: bool = False,
    ) -> None:
        super().__init__(daemon, audience)
        self._with_extras = with_extras
        self.guards_against_lenders = audience is Audience.TRUSTED and not unpickle_lenders
        self._device_needs = {"needs": dict(device_needs)} if device_needs else {}
        self._cores = (device_needs or {}).get("cores") or 1

    def slots(self) -> Slots:
        status = self._daemon.client.get("/v1/native")
        lent = status.get("lent_slots", 0) if self._audience is Audience.TRUSTED else 0
        slots = max(1, (status["slots"] + lent) // self._cores)
        return Slots(total=slots, unchecked=slots)

    def library(self, module: str) -> Needs:
        self.classes.libraries.add(top(module))
        return self.needs_of(module)

    def needs_of(self, module: str) -> Needs:
        needs = Needs()
        if top(module) in sys.stdlib_module_names:
            return needs
        if self._with_extras:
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
                    f"that workers do not know: install it from an index, or {SEND_HINT}"
                )
        return needs

    def prepare(self, needs: Needs) -> dict[str, Any]:
        self.classes.own_modules |= set(needs.own)
        python = {"version": modules.VERSION, "requirements": sorted(needs.packages)}
        # The other cores have processes of their own, so libraries should start no threads there.
        threads = {f"{name}_NUM_THREADS": str(self._cores) for name in ("OMP", "OPENBLAS", "MKL")}
        zone = {"TZ": "UTC"} if ZONE not in needs.files and is_utc() else {}
        packages = {PACKAGES_VARIABLE: _packages_among_files(needs)}
        encoding = {} if self.guards_against_lenders else {PICKLES_VARIABLE: "1"}
        return {
            "native": {"python": python, "resident": True, **self._device_needs},
            "args": ["python", "-P", "-c", _RESIDENT],
            "env": {"PYTHONPATH": SITE, **threads, **zone, **packages, **encoding},
        }

    def decode(self, data: bytes | Blocks, is_lent: bool) -> Any:
        if is_lent:
            return self._decode_plain(data)
        try:
            return pickle.load(opened(data))
        except Exception as error:
            raise BadResult(f"a result cannot be unpickled here: {error!r}") from error

    def _decode_plain(self, data: bytes | Blocks) -> Any:
        if data.startswith(pickle.PROTO):
            # No honest task does this, so the message must not suggest unpickling.
            raise BadResult("a result was refused: a lent device has sent a pickle, unasked")
        try:
            return plain.decode(data, self.classes)
        except BadResult as refusal:
            reason = str(refusal).removesuffix(", or use `Executor(native=True)`")
            raise BadResult(f"{reason}. {UNPICKLE_HINT}") from None

    def pickler(self, file: io.BytesIO, uses: Uses) -> pickle.Pickler:
        uses.imports.add(modules.Import("cloudpickle"))
        return NativePickler(file, uses)


class NativeInEnvironment(Native):
    """Workers install nothing: they get the script's own environment."""

    fails_after_answers = True

    def __init__(
        self,
        daemon: Daemon,
        environment: Environment,
        audience: Audience,
        device_needs: NativeNeeds | None,
        unpickle_lenders: bool,
    ) -> None:
        super().__init__(daemon, False, audience, device_needs, unpickle_lenders)
        self._environment = environment

    def needs_of(self, module: str) -> Needs:
        needs = Needs()
        if top(module) in sys.stdlib_module_names:
            return needs
        for package in installed.packages_for(top(module)):
            if self._environment.holds(package.site):
                continue
            if not package.is_pure:
                raise CannotTravel(
                    f"the package `{package.name}` has compiled code, and lies outside of your "
                    f"environment, in `{package.site}`: install it in the environment"
                )
            needs |= Needs(package.files, packages={package.requirement})
        return needs

    def prepare(self, needs: Needs) -> dict[str, Any]:
        fields = super().prepare(needs)
        del fields["native"]["python"]
        return {
            "native": fields["native"] | self._environment.native(),
            "args": self._environment.command(_RESIDENT),
            "env": self._environment.variables() | fields["env"],
        }
