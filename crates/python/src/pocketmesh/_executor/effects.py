"""What the calls of a task did beside returning: stores their files, and warns of the rest.

A stranger may have forged the report. Nothing that it names is read or sent.
"""

import os
import sys
from collections import defaultdict
from collections.abc import Collection, Iterable
from contextlib import suppress
from types import NoneType
from typing import NamedTuple

from .._errors import BadResult
from .._task.folders import Written, is_within
from .._task.paths import PATHS_MAX
from . import output
from .display import say
from .folders import Folders
from .roads import SITE

_PATH_CHARACTERS_MAX = 4096
_WARNINGS_MAX = 20
"""Of one kind, for each executor."""

_SOUGHT = "a call looked for `{}`, which stays on this device: name it in `reads=[…]`"
_DROPPED = "a call wrote `{}`, which is dropped: only files in the folder of `writes=` come back"
_REMOVED = "a call removed or renamed its copy of `{}`: the original stays"
_OUTSIDE = "a call wrote `{}` on another device: name its folder in `writes=`"
_BYPASSED = (
    "a call gave `{}` to another program or to compiled code, which uses that path on its own "
    "device instead of the copy of your folder: pass a relative path"
)
_REPLACED = "several calls wrote `{}`, each to its own copy: the last one to arrive stays"
_KEPT = "a call replaced a file that `reads` does not name: the earlier one is now `{}`"
_VARIABLE = "a call read the variable `{}`, whose value stays on this device: pass it in `env=`"


class Report(NamedTuple):
    written: list[Written]
    sought: list[str]
    dropped: list[str]
    removed: list[str]
    bypassed: list[str]
    outside: dict[str, object]
    variables: dict[str, object]

    @staticmethod
    def read(fields: dict[str, object]) -> "Report":
        """Raises `BadResult`. A task leaves out the fields that are empty."""
        match Report([], [], [], [], [], {}, {})._asdict() | fields:
            case {
                "written": list(written),
                "sought": list(sought),
                "dropped": list(dropped),
                "removed": list(removed),
                "bypassed": list(bypassed),
                "outside": dict(outside),
                "variables": dict(variables),
            } if all(map(_are_paths, (sought, dropped, removed, bypassed, outside))):
                if set(map(type, [*outside.values(), *variables.values()])) <= {int, str, NoneType}:
                    files = output.check(written)
                    return Report(files, sought, dropped, removed, bypassed, outside, variables)
        raise BadResult("a result was refused: its report on files is malformed")


def _are_paths(paths: Collection[object]) -> bool:
    return len(paths) <= PATHS_MAX and all(isinstance(path, str) for path in paths)


class Effects:
    """Applies the reports of one executor's tasks."""

    def __init__(self, folders: Folders, env: Iterable[str]) -> None:
        self.folders = folders
        self._given = {*env, "TZ"}
        self._warned: defaultdict[str, set[str]] = defaultdict(set)

    def apply(self, report: Report, code: Collection[str] = ()) -> None:
        """`code` has the paths of the job's modules. Raises `Error` if a file cannot be stored."""
        if report.variables:
            for name, value in os.environ.copy().items():
                if name not in self._given and report.variables.get(name, value) != value:
                    self._warn(_VARIABLE, name, name)
        # Before the files are stored: a call may have looked for one, and then made it.
        self._warn_of(_SOUGHT, self._withheld(report.sought, code))
        self._warn_of(_DROPPED, report.dropped)
        self._warn_of(_BYPASSED, report.bypassed)
        named = self.folders.named
        self._warn_of(_REMOVED, (path for path in report.removed if is_within(path, named)))
        elsewhere = (path for path, inode in report.outside.items() if _inode(path) != inode)
        self._warn_of(_OUTSIDE, elsewhere)
        if not self.folders.accepts_code:
            output.refuse_code(report.written)
        for entry in report.written:
            self._store(entry)
        self.folders.sync_names(report.written)

    def _store(self, entry: Written) -> None:
        if self.folders.writes is None:
            raise BadResult("a result was refused: it has files, and `writes` names no folder")
        name, _, mode = entry
        path = os.path.join(self.folders.writes, name)
        if self.folders.has_stored(path) and mode != "append":
            self._warn_of(_REPLACED, [path])
        if backup := self.folders.store(entry):
            self._warn_of(_KEPT, [os.path.join(os.path.dirname(path), backup)])

    def _withheld(self, sought: list[str], code: Collection[str]) -> Iterable[str]:
        """The paths of this device that calls have missed, and that `reads` would give them."""
        for path in sought:
            path = path[:_PATH_CHARACTERS_MAX]
            if path.endswith((".py", ".pyc", "/__pycache__")):
                continue
            # A module may look beside its own file.
            bases = _own_import_folders() if path.startswith(f"{SITE}/") else [self.folders.cwd]
            for base in bases:
                local = os.path.abspath(os.path.join(base, path.removeprefix(f"{SITE}/")))
                if self._is_withheld(local, _names_in(path, code)):
                    yield local

    def _is_withheld(self, path: str, sent_names: Iterable[str]) -> bool:
        if self.folders.sends(path) or path in self._warned[_SOUGHT]:
            return False
        with suppress(OSError, ValueError):
            names = set(os.listdir(path)) - {"__pycache__", *sent_names}
            return not all(self.folders.sends(os.path.join(path, name)) for name in names)
        return os.path.exists(path)

    def _warn_of(self, message: str, paths: Iterable[str]) -> None:
        for path in paths:
            # One file stands for the others of its folder.
            is_folder = os.path.isdir(path)
            self._warn(message, path, path if is_folder else os.path.dirname(path))

    def _warn(self, message: str, name: str, group: str) -> None:
        warned = self._warned[message]
        if group not in warned and len(warned) < _WARNINGS_MAX:
            warned.add(group)
            say(message.format(name[:_PATH_CHARACTERS_MAX].replace("\n", "\\n")))


def _own_import_folders() -> list[str]:
    """Installed packages travel whole, so they miss nothing that `reads` could send."""
    return [folder for folder in map(str, sys.path) if not folder.endswith("-packages")]


def _names_in(folder: str, paths: Iterable[str]) -> Iterable[str]:
    prefix = f"{folder}/"
    return (path[len(prefix) :].partition("/")[0] for path in paths if path.startswith(prefix))


def _inode(path: str) -> int | None:
    return os.stat(path).st_ino if os.path.exists(path) else None
