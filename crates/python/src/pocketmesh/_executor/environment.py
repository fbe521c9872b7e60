"""The script's virtual or conda environment, for native calls that take it along.

The daemon sends it like any other folder. specs/protocol/executor.md §8.
"""

import json
import os
import re
import sys
from collections.abc import Iterable
from pathlib import Path

from .._task.environment import ABSENT_VARIABLE, VERSION_VARIABLE
from .._task.folders import is_within
from ..types import Native
from . import modules

SEND_HINT = "send your environment with `Executor(native=True, send_environment=True)`"

_WORKING_FOLDER = "/pocketmesh-calls"
"""No requester has this, so the task's own files hide none of the user's."""

# These may name the environment, but the daemon or the shell sets them.
_NOT_PASSED = ("_", "OLDPWD", "PATH", "PWD", "PYTHONPATH")

# A device says this: crates/runtime/native/src/python.rs and confinement/packages.rs.
_CANNOT_INSTALL = re.compile(
    "uv cannot make the environment|needs `uv`|cannot install the packages"
)


def with_hint(message: str) -> str:
    """Adds the way out, if the message says that a device cannot install packages."""
    return f"{message}\nOr {SEND_HINT}" if _CANNOT_INSTALL.search(message) else message


class Environment:
    def __init__(self, named: Iterable[str]) -> None:
        """`named` has the paths of `reads` and `writes`."""
        self.folder = sys.prefix
        self._named = list(named)
        marks = (Path(self.folder, name) for name in ("pyvenv.cfg", "conda-meta"))
        if not any(map(Path.exists, marks)) or Path(self.folder, "condabin").exists():
            raise ValueError(
                f"`{self.folder}` is the system's Python or conda's base, which is not sent: run "
                "the script in a virtual or conda environment of its own"
            )

    def holds(self, path: Path) -> bool:
        """The daemon adds the Python of a virtual environment, unless that is the system's."""
        is_sent = not is_within(sys.base_prefix, ["/usr"])
        return path.is_relative_to(self.folder) or is_sent and path.is_relative_to(sys.base_prefix)

    def native(self) -> Native:
        return {"working_folder": _WORKING_FOLDER, "sent": [{"paths": [self.folder]}]}

    def command(self, code: str) -> list[str]:
        entry = "from pocketmesh._task import environment; environment.enter()"
        return [sys.executable, "-S", "-P", "-c", f"{entry}; {code}"]

    def variables(self) -> dict[str, str]:
        """With those by which conda leads packages to their data, such as `PROJ_DATA`."""
        passed = {
            name: value
            for name, value in os.environ.items()
            if name not in _NOT_PASSED and self._has_all(value.strip(":").split(":"))
        }
        # The empty entry is the working directory.
        folders = {os.path.abspath(entry) for entry in ["", *map(str, sys.path), *self._named]}
        absent = sorted(it for it in folders if not is_within(it, [self.folder, sys.base_prefix]))
        return passed | {VERSION_VARIABLE: modules.VERSION, ABSENT_VARIABLE: json.dumps(absent)}

    def _has_all(self, paths: list[str]) -> bool:
        return all(is_within(path, [self.folder]) for path in paths)
