"""Finds what the script has set for installed packages, beside the settings that travel.

No value of the script's is sent, since it may be a secret. specs/protocol/executor.md §5.
"""

import functools
import mmap
import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from .._task import variables
from .._task.places import Defaults
from . import installed, setters
from .modules import NEVER_SENT, top
from .survey import Survey

# `_task/settings.py` has the settings of these, if they have any that change a result.
_KNOWN = {"cloudpickle", "joblib", "mpmath", "numpy", "pandas", "scipy", "sklearn"}


def unknown_among(modules: Iterable[str]) -> list[str]:
    """The top-level modules whose state must be looked for."""
    return sorted(set(map(top, modules)) - sys.stdlib_module_names - _KNOWN - set(NEVER_SENT))


def changed_places(library: str) -> Defaults:
    """The places that the script has changed in a package, or in those that it depends on."""
    packages = _with_dependencies(library)
    loaded = (name for name in list(sys.modules) if top(name) in packages)
    return _survey_of(tuple(name for name in loaded if not name.endswith(".__main__"))).changed()


def called_setters(unknown: Iterable[str], modules: Iterable[str]) -> dict[setters.Call, str]:
    """The script's calls that change what `changed_places` cannot see, each with its package."""
    compared = frozenset(package for library in unknown for package in _with_dependencies(library))
    return setters.called(compared, frozenset(map(top, modules)) - compared)


@functools.cache
def _with_dependencies(library: str) -> set[str]:
    needed = {package.requirement for package in installed.packages_for(library, leaves=_KNOWN)}
    return {library, *unknown_among(installed.modules_of(needed))}


_survey_of = functools.lru_cache(maxsize=16)(Survey)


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
