"""The packages that are installed in this Python: their versions, dependencies and files."""

import functools
import json
import os
import re
import sys
import sysconfig
from collections.abc import Collection, Iterable
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name
from packaging.version import InvalidVersion

from .._errors import CannotTravel

# These fall back to Python where their compiled part is missing.
_OPTIONAL_SPEED_UPS = {"charset-normalizer", "markupsafe", "msgpack", "pyyaml", "simplejson"}

# Packages find their version and their plug-ins in these. Others contain paths of this device.
_SENT_RECORDS = ("METADATA", "entry_points.txt")

_DEVELOPMENT_EXTRAS = re.compile(
    r"test|lint|bench|example|maint|mypy|typing|\b(dev|develop\w*|docs?|documentation|build|ci)\b"
)


class Package:
    """One installed distribution."""

    def __init__(self, name: str, distribution: metadata.Distribution | None = None) -> None:
        self._distribution = distribution or metadata.distribution(name)
        self.name: str = canonicalize_name(name)
        self._origin = json.loads(self._distribution.read_text("direct_url.json") or "{}")

    @property
    def site(self) -> Path:
        """The folder that has its modules."""
        return Path(str(self._distribution.locate_file("")))

    @functools.cached_property
    def version(self) -> str:
        return self._distribution.version

    @functools.cached_property
    def requirement(self) -> str:
        # No index has a local version, such as `+cpu`.
        return f"{self.name}=={self.version.partition('+')[0]}"

    @property
    def is_published(self) -> bool:
        """False if it came from a folder or a URL. Its name in an index may be a stranger's."""
        return not self._origin or self._distribution.read_text("INSTALLER") == "conda"

    @functools.cached_property
    def is_pure(self) -> bool:
        paths = self._distribution.files or ()
        return self.name in _OPTIONAL_SPEED_UPS or not any(path.suffix == ".so" for path in paths)

    @functools.cached_property
    def compiled_files(self) -> list[Path]:
        paths = self._distribution.files or ()
        return [Path(path.locate()) for path in paths if ".so" in path.suffixes]

    @functools.cached_property
    def files(self) -> dict[str, bytes]:
        """What a task needs to import it."""
        files = {}
        for path in self._distribution.files or ():
            is_inside = not (".." in path.parts or path.is_absolute())
            if is_inside and _is_needed(str(path)) and Path(path.locate()).is_file():
                files[str(path)] = path.read_binary()
        if not any(path.endswith(".py") for path in files):
            raise CannotTravel(f"the package `{self.name}` lists no files: install it with pip")
        return files

    @functools.cached_property
    def requirements(self) -> list[Requirement]:
        return [Requirement(line) for line in self._distribution.requires or ()]

    @functools.cached_property
    def extras(self) -> dict[str, list[Requirement]]:
        """What each optional feature adds, except the tools for developing the package."""
        optional = [it for it in self.requirements if not _applies(it, "")]
        return {
            extra: [wanted for wanted in optional if _applies(wanted, extra)]
            for extra in self._distribution.metadata.get_all("Provides-Extra") or ()
            if not _DEVELOPMENT_EXTRAS.search(canonicalize_name(extra))
        }

    def has_module(self, name: str) -> bool:
        path = Path(str(self._distribution.locate_file(name.replace(".", "/"))))
        return path.is_dir() or path.with_suffix(".py").is_file()

    def meets(self, wanted: Requirement) -> bool:
        return wanted.specifier.contains(self.version, prereleases=True)

    def holds(self, path: Path) -> bool:
        """False for an editable installation, whose files are the user's."""
        root = self.site
        is_installed = root.name.endswith("-packages") or self._distribution.read_text("RECORD")
        return bool(is_installed) and path.is_relative_to(root)


class _Unrecorded(metadata.Distribution):
    """A compiled module without an installer's records, as `cmake --install` leaves one."""

    def __init__(self, module: str, site: Path, compiled: list[Path]) -> None:
        self._site = site
        self._texts = {
            "METADATA": f"Name: {module}\nVersion: 0",
            "RECORD": "\n".join(f'"{path.relative_to(site)}"' for path in compiled),
            "direct_url.json": json.dumps({"url": site.as_uri()}),
        }

    def read_text(self, filename: str) -> str | None:
        return self._texts.get(filename)

    def locate_file(self, path: str | os.PathLike[str]) -> Path:
        return self._site / path


def contains(module: str, path: Path) -> bool:
    """Whether the top-level module at this path is part of Python or of an installed package."""
    if module in sys.stdlib_module_names:
        return path.resolve().is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())
    packages = list(map(_package, _providers().get(module, ()))) or _unrecorded(module)
    return any(package.holds(path) for package in packages)


def packages_for(module: str, leaves: Collection[str] = ()) -> list[Package]:
    """The packages that provide a top-level module, and what they depend on, except `leaves` do."""
    if module in _providers():
        return with_dependencies(_providers()[module], leaves)
    if packages := _unrecorded(module):
        return packages
    raise CannotTravel(f"the module `{module}` is not installed here: install it with pip")


def optional_for(module: str) -> list[Package]:
    """The installed packages that a module may import on demand, as pandas does with pyarrow."""
    top, *inner = module.split(".")
    names = {
        wanted.name
        for package in map(_package, _providers().get(top, ()))
        for extra, requirements in package.extras.items()
        # `dask[array]` serves only `dask.array`.
        if extra in inner or not package.has_module(f"{top}.{extra}")
        for wanted in requirements
    }
    found = []
    for name in sorted(names):
        # One package that workers cannot install would cost the calls all the others.
        with suppress(metadata.PackageNotFoundError, InvalidRequirement, InvalidVersion):
            group = with_dependencies([name])
            if all(map(_is_installable, group)):
                found += group
    return found


def modules_of(requirements: Collection[str]) -> list[str]:
    """The top-level modules of these installed packages."""
    return sorted(
        module
        for module, names in _providers().items()
        if any(_package(name).requirement in requirements for name in names)
    )


def _is_needed(place: str) -> bool:
    """As for scripts, in crates/runtime/jobs/src/script/installed.rs. A test compares the two."""
    _, is_record, name = place.partition(".dist-info/")
    if is_record:
        return name in _SENT_RECORDS
    return not place.endswith((".pyc", ".so")) and "tests" not in place.split("/")


def _is_installable(package: Package) -> bool:
    needed = (wanted for wanted in package.requirements if _applies(wanted, ""))
    return package.is_published and all(_package(it.name).meets(it) for it in needed)


def _applies(wanted: Requirement, extra: str) -> bool:
    return wanted.marker is None or wanted.marker.evaluate({"extra": extra})


def with_dependencies(names: Iterable[str], leaves: Collection[str] = ()) -> list[Package]:
    found: dict[str, Package] = {}
    queue = [(name, "") for name in names]
    for name, extra in queue:
        try:
            package = _package(name)
        except metadata.PackageNotFoundError:
            continue  # If it works without that here, it does so in a task.
        if package.name == "pocketmesh":
            continue
        found[package.name] = package
        if package.name not in leaves:
            queue += [wanted for wanted in _dependencies(package, extra) if wanted not in queue]
    return list(found.values())


def _dependencies(package: Package, extra: str) -> Iterable[tuple[str, str]]:
    for wanted in package.requirements:
        if _applies(wanted, extra):
            yield from ((wanted.name, its_extra) for its_extra in ("", *wanted.extras))


def _providers() -> dict[str, list[str]]:
    return _read_providers(_last_change())


def _package(name: str) -> Package:
    return _read_package(name, _last_change())


def _unrecorded(module: str) -> list[Package]:
    for site in _sites():
        if compiled := [*site.glob(f"{module}.*so"), *(site / module).rglob("*.so")]:
            return [Package(module, _Unrecorded(module, site, compiled))]
    return []


def _sites() -> list[Path]:
    folders = (Path(entry).absolute() for entry in sys.path if entry.endswith("-packages"))
    return list(filter(Path.is_dir, folders))


def _last_change() -> float:
    """A notebook may install a package between two cells."""
    return max((site.stat().st_mtime for site in _sites()), default=0)


@functools.lru_cache(maxsize=1)
def _read_providers(_changed: float) -> dict[str, list[str]]:
    return dict(metadata.packages_distributions())


@functools.lru_cache(maxsize=1024)
def _read_package(name: str, _changed: float) -> Package:
    return Package(name)
