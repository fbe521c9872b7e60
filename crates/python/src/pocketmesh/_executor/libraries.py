"""Finds what the script has set for installed packages, beside the settings that travel.

No value of the script's is sent, since it may be a secret. specs/protocol/executor.md §5.
"""

import ast
import functools
import inspect
import mmap
import os
import pickle
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from .._errors import CannotTravel
from .._task import places, variables
from .._task.places import Place
from . import installed
from .modules import NEVER_SENT, top

# `_task/settings.py` has the settings of these, if they have any that change a result.
_KNOWN = {"cloudpickle", "joblib", "mpmath", "numpy", "pandas", "scipy", "sklearn"}


def unknown_among(modules: Iterable[str]) -> list[str]:
    """The top-level modules whose state must be looked for."""
    return sorted(set(map(top, modules)) - sys.stdlib_module_names - _KNOWN - set(NEVER_SENT))


def changed_places(library: str) -> dict[Place, object]:
    """The places that the script has changed, with the values that an import puts there."""
    prefix = f"{library}."
    loaded = (name for name in list(sys.modules) if f"{name}.".startswith(prefix))
    defaults = _after_import(tuple(name for name in loaded if not name.endswith(".__main__")))
    # An object in the place of `None` is mostly a client or a pool that is made on first use.
    return {
        place: default
        for place, default in defaults.items()
        if not places.holds(place, default)
        and places.is_plain(places.read(place))
        and place[1] not in _left_by_loops(place[0])
    }


@functools.cache
def _left_by_loops(module: str) -> set[str]:
    """After a loop over a set, these globals differ between processes."""
    try:
        body = ast.parse(inspect.getsource(sys.modules[module])).body
    except (OSError, TypeError):
        return set()
    nodes = (node for loop in body if isinstance(loop, ast.For) for node in ast.walk(loop))
    return {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)}


@functools.lru_cache(maxsize=64)
def _after_import(modules: tuple[str, ...]) -> dict[Place, object]:
    """Asks a new process. A worker's values could differ only because it is another device."""
    question = pickle.dumps((sys.path, modules))
    ran = subprocess.run(
        [sys.executable, "-B", "-P", places.__file__], input=question, capture_output=True
    )
    if ran.returncode:
        said = ran.stderr.decode(errors="replace")[-1000:]
        raise CannotTravel(f"a new process cannot import `{top(modules[0])}`: {said}")
    defaults: dict[Place, object] = pickle.loads(ran.stdout)
    return defaults


def compiled_variables(library: str) -> list[str]:
    """The variables of the script that the compiled code of a library may read."""
    inherited = _inherited()
    prefix = f"{library.upper()}_".encode()
    # A search for every variable of the shell would be slow, and find many by chance.
    names = [
        os.fsdecode(key)
        for key, value in variables.present().copy().items()
        if key.startswith(prefix) or key + b"=" + value not in inherited
    ]
    return [name for name in filter(variables.is_personal, names) if _is_compiled_in(library, name)]


@functools.cache
def _inherited() -> frozenset[bytes]:
    """The environment with which this process has started."""
    with suppress(OSError):
        return frozenset(Path("/proc/self/environ").read_bytes().split(b"\0"))
    return frozenset()


@functools.cache
def _is_compiled_in(library: str, variable: str) -> bool:
    # Rust ends its strings with no zero. But a single word may be a part of any text.
    text = os.fsencode(variable if "_" in variable else f"\0{variable}\0")
    for package in installed.packages_for(library, leaves=_KNOWN):
        for path in () if package.name in _KNOWN else package.compiled_files:
            with suppress(OSError, ValueError), open(path, "rb") as file:
                with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
                    if content.find(text) >= 0:
                        return True
    return False
