"""Follows imports, and sorts them: the standard library, installed packages, the user's modules.

It reads modules, and never runs one.
"""

import ast
import importlib.util
import os
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from typing import NamedTuple

from .._errors import CannotTravel
from . import installed

VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
NEVER_SENT = ("__main__", "builtins", "pocketmesh")


class Import(NamedTuple):
    name: str
    is_certain: bool = True
    """False under `try` or `if`, and in a function of a module: the code may do without it."""


@dataclass
class Needs:
    """The code that tasks need beside Python itself."""

    files: dict[str, bytes] = field(default_factory=dict)
    """By their paths in the folder from which tasks import."""
    own: dict[str, tuple[str, float]] = field(default_factory=dict)
    """The user's modules among these, each with its file and the time of its last change."""
    packages: set[str] = field(default_factory=set)
    """Installed packages that go along, as requirements for pip."""
    libraries: set[str] = field(default_factory=set)
    """The imported modules that are not the user's."""
    optional: set[installed.Package] = field(default_factory=set)
    """What the packages may import on demand."""

    def is_stale(self) -> bool:
        """Whether the user has edited a module since it was read."""
        return any(_changed(path) != time for path, time in self.own.values())

    def __or__(self, other: "Needs") -> "Needs":
        return Needs(
            self.files | other.files,
            self.own | other.own,
            self.packages | other.packages,
            self.libraries | other.libraries,
            self.optional | other.optional,
        )


def follow(imports: Iterable[Import], library: Callable[[str], Needs]) -> Needs:
    """`library` says what a module needs that is not the user's, or raises `CannotTravel`."""
    seen: set[Import] = set()
    needs = Needs()
    queue = [(wanted, "") for wanted in sorted(imports)]
    for wanted, importer in queue:
        if wanted in seen or top(wanted.name) in NEVER_SENT:
            continue
        seen.add(wanted)
        try:
            if is_own(top(wanted.name)):
                for inner in _add_own(wanted.name, needs):
                    is_certain = inner.is_certain and wanted.is_certain
                    queue.append((Import(inner.name, is_certain), wanted.name))
            else:
                needs |= library(wanted.name)
        except CannotTravel as error:
            if wanted.is_certain:
                where = f"`{importer}` imports `{wanted.name}`, but " if importer else ""
                raise CannotTravel(f"{where}{error}") from None
    return needs


def imports_in(
    nodes: Iterable[ast.AST], package: str | None, is_certain: bool = True
) -> Iterator[Import]:
    for node in nodes:
        match node:
            case ast.Import():
                yield from (Import(alias.name, is_certain) for alias in node.names)
            case ast.ImportFrom():
                try:
                    written = "." * node.level + (node.module or "")
                    base = importlib.util.resolve_name(written, package)
                except ImportError:
                    continue  # The task fails here with Python's own words, if it gets here.
                yield Import(base, is_certain)
                # Each name may be a submodule.
                yield from (Import(f"{base}.{alias.name}", False) for alias in node.names)
            case ast.If() if ast.unparse(node.test).endswith(("== '__main__'", "TYPE_CHECKING")):
                yield from imports_in(node.orelse, package, False)
            case ast.stmt() | ast.excepthandler() | ast.match_case():
                yield from imports_in(ast.iter_child_nodes(node), package, False)


def imports_of_own(name: str) -> list[Import]:
    return list(_add_own(name, Needs()))


def top(name: str) -> str:
    return name.partition(".")[0]


def _changed(path: str) -> float:
    return os.path.getmtime(path) if os.path.exists(path) else 0


def is_own(name: str) -> bool:
    spec = find(name)
    if spec is None or spec.origin in ("built-in", "frozen"):
        return False
    places = [spec.origin] if spec.origin else spec.submodule_search_locations or []
    return not any(installed.contains(name, Path(place)) for place in places)


def find(name: str) -> ModuleSpec | None:
    if name in sys.modules:
        return getattr(sys.modules[name], "__spec__", None)
    parent, _, last = name.rpartition(".")
    if not parent:
        return importlib.util.find_spec(name)
    # `importlib.util.find_spec` would import the parent.
    outer = find(parent)
    folders = list(outer.submodule_search_locations or []) if outer else []
    return PathFinder.find_spec(last, folders)


def _add_own(name: str, needs: Needs) -> Iterator[Import]:
    """Adds one of the user's modules, and yields what that imports."""
    spec = find(name)
    if spec is None:
        raise CannotTravel(f"there is no module `{name}`")
    parent = name.rpartition(".")[0]
    if parent:
        yield Import(parent)
    if spec.origin is None:
        return
    if not spec.origin.endswith(".py"):
        raise CannotTravel(
            f"`{name}` is compiled, and only source travels: install it as a package"
        )
    try:
        source = Path(spec.origin).read_bytes()
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(source, spec.origin)
    except (OSError, SyntaxError, ValueError) as error:
        raise CannotTravel(f"the module `{name}` cannot be read: {error}") from None
    is_package = spec.submodule_search_locations is not None
    needs.files[name.replace(".", "/") + ("/__init__.py" if is_package else ".py")] = source
    needs.own[name] = spec.origin, _changed(spec.origin)
    yield from imports_in(tree.body, name if is_package else parent)
