"""What the calls of a task did beside returning: stores their files, or fails them.

They fail wherever a local call would have found more, or left more behind. A stranger may have
forged the report, so nothing that it names is sent. specs/protocol/executor.md §5 and §6.
"""

import os
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from types import NoneType
from typing import NamedTuple

from .._errors import BadResult, CannotTravel
from .._task import variables
from .._task.folders import Written, is_within
from .._task.generators import Label
from .._task.paths import PATHS_MAX
from . import modules, output
from .calls import Chunk
from .display import printable
from .folders import Folders
from .roads import SITE

_PATH_CHARACTERS_MAX = 4096
_MODULE = re.compile(r"\w{1,80}(\.\w{1,80}){0,8}")

_SOUGHT = "a call looked for `{}`, which stays on this device: name it in `reads=[…]`"
_DROPPED = (
    "a call wrote `{}`, which would be lost: name its folder in `writes=`, or make it with "
    "`tempfile` if only the call needs it"
)
_REMOVED = "a call removed or renamed its copy of `{}`: do that in the script"
_BYPASSED = (
    "a call gave `{}` to another program or to compiled code, which uses that path on its own "
    "device instead of the copy of your folder: pass a relative path"
)
_REPLACED = "several calls wrote `{}`, each to its own copy: give each call a file of its own"
_UNSEEN = (
    "a call may have meant to update `{}`, which it did not get: name it in `reads=[…]`, or "
    "remove it first"
)
_VARIABLE = (
    "a call read the variable `{0}`, whose value stays on this device: if workers may see it, "
    'pass `env={{"{0}": os.environ["{0}"]}}`'
)
_LISTED = (
    "a call listed the environment, but variables such as `{}` stay on this device: read each "
    "by its name, and pass it in `env=`"
)
_MISSING = (
    "a call went on without the module `{0}`, which this device has: send it with "
    '`modules=["{0}"]`, and use `native=True` if the sandbox cannot run it'
)
_REPEATED = (
    "several calls drew from the script's generator `{}`, each from its own copy, so their "
    "numbers would repeat: pass each call a seed, and seed a generator inside the function"
)


class Report(NamedTuple):
    written: list[Written]
    sought: list[str]
    dropped: list[str]
    removed: list[str]
    bypassed: list[str]
    outside: dict[str, object]
    variables: dict[str, object]
    lists_variables: bool
    modules: list[str]
    refusals: list[str]
    drawn: list[Label]

    @staticmethod
    def read(fields: dict[str, object]) -> "Report":
        """Raises `BadResult`. A task leaves out the fields that are empty."""
        match Report([], [], [], [], [], {}, {}, False, [], [], [])._asdict() | fields:
            case {
                "written": list(written),
                "sought": list(sought),
                "dropped": list(dropped),
                "removed": list(removed),
                "bypassed": list(bypassed),
                "outside": dict(outside),
                "variables": dict(read),
                "lists_variables": bool(lists),
                "modules": list(missing),
                "refusals": list(refusals),
                "drawn": list(drawn),
            } if (
                all(map(_are_texts, (sought, dropped, removed, bypassed, outside, read, refusals)))
                and _are_texts(missing)
                and set(map(type, [*outside.values(), *read.values()])) <= {int, str, NoneType}
                and all(map(_is_label, drawn))
            ):
                paths = (sought, dropped, removed, bypassed, outside)
                return Report(output.check(written), *paths, read, lists, missing, refusals, drawn)
        raise BadResult("a result was refused: its report is malformed")


def _are_texts(texts: Collection[object]) -> bool:
    return len(texts) <= PATHS_MAX and all(isinstance(text, str) for text in texts)


def _is_label(label: object) -> bool:
    return type(label) is tuple and tuple(map(type, label)) == (str, bytes)


class Effects:
    """Applies the reports of one executor's tasks."""

    def __init__(self, folders: Folders, env: Iterable[str]) -> None:
        self.folders = folders
        self.nonce = os.urandom(8)
        self._given = set(env)
        self._drawn: set[bytes] = set()

    def renew(self) -> None:
        """Resident processes keep what failed calls have left. Later calls get a fresh state."""
        self.nonce = os.urandom(8)
        self.folders.renew()

    def apply(self, report: Report, calls: Chunk, code: Collection[str] = ()) -> None:
        """`code` has the paths of the job's modules. Raises `Error` if the calls must fail."""
        if not self.folders.accepts_code:
            output.refuse_code(report.written)
        if report.written and not self.folders.writes:
            raise BadResult("a result was refused: it has files, and `writes` names no folder")
        for message, name in self._differences(report, calls, code):
            raise CannotTravel(printable(message.format(name[:_PATH_CHARACTERS_MAX])))
        for entry in report.written:
            self.folders.store(entry)
        self.folders.sync_names(report.written)

    def _differences(
        self, report: Report, calls: Chunk, code: Collection[str]
    ) -> Iterator[tuple[str, str]]:
        """Yields a message and its subject for each way in which local calls would differ."""
        yield from (("{}", refusal) for refusal in report.refusals)
        if report.variables or report.lists_variables:
            for environment in {id(call.environment): call.environment for call in calls}.values():
                yield from self._missed_variables(report, environment)
        yield from ((_MISSING, name) for name in report.modules if _has_module(name))
        # What other calls have stored meanwhile, the calls of a pool might not have found either.
        began = max(call.submitted for call in calls)
        yield from ((_BYPASSED, path) for path in report.bypassed)
        yield from ((_SOUGHT, path) for path in self._withheld(report.sought, code, began))
        yield from ((_DROPPED, path) for path in report.dropped)
        yield from (
            (_DROPPED, path) for path, node in report.outside.items() if _inode(path) != node
        )
        named = self.folders.named
        yield from ((_REMOVED, path) for path in report.removed if is_within(path, named))
        for entry in report.written:
            yield from self._conflicts(entry, began)
        for name, digest in report.drawn:
            if digest in self._drawn:
                yield _REPEATED, name
            self._drawn.add(digest)

    def _missed_variables(
        self, report: Report, environment: Mapping[bytes, bytes]
    ) -> Iterator[tuple[str, str]]:
        for key, data in environment.items():
            name, value = os.fsdecode(key), os.fsdecode(data)
            if name in self._given:
                continue
            if report.variables.get(name, value) != value:
                yield _VARIABLE, name
            elif report.lists_variables and variables.is_personal(name):
                yield _LISTED, name

    def _conflicts(self, entry: Written, began: float) -> Iterator[tuple[str, str]]:
        name, data, mode = entry
        path = os.path.join(self.folders.writes or "", name)
        if data is None or mode == "append" or not os.path.isfile(path):
            return
        if self.folders.has_stored(path, since=began):
            # Calls that update a file, such as a counter, may well arrive at the same bytes.
            if self.folders.sends(path) or Path(path).read_bytes() != data:
                yield _REPLACED, path
        elif mode == "update" and not self.folders.sends(path):
            yield _UNSEEN, path

    def _withheld(self, sought: list[str], code: Collection[str], began: float) -> Iterator[str]:
        """The paths of this device that calls have missed, and that `reads` would give them."""
        for path in sought:
            path = path[:_PATH_CHARACTERS_MAX]
            if path.endswith((".py", ".pyc", "/__pycache__")):
                continue
            # A module may look beside its own file.
            bases = _own_import_folders() if path.startswith(f"{SITE}/") else [self.folders.cwd]
            name = os.path.expanduser(path) if path[:2] == "~/" else path.removeprefix(f"{SITE}/")
            for base in bases:
                local = os.path.abspath(os.path.join(base, name))
                if self._is_withheld(local, _names_in(path, code), began):
                    yield local

    def _is_withheld(self, path: str, sent_names: Iterable[str], began: float) -> bool:
        def is_known(inner: str) -> bool:
            return self.folders.sends(inner) or self.folders.has_stored(inner, since=began)

        def is_output_folder(inner: str) -> bool:
            writes = self.folders.writes
            return bool(writes and is_within(inner, [writes])) and os.path.isdir(inner)

        if is_known(path):
            return False
        with suppress(OSError, ValueError):
            names = set(os.listdir(path)) - {"__pycache__", *sent_names}
            entries = [os.path.join(path, name) for name in names]
            return not all(is_known(entry) or is_output_folder(entry) for entry in entries)
        return os.path.exists(path)


def _has_module(name: str) -> bool:
    return bool(_MODULE.fullmatch(name) and modules.find(name))


def _own_import_folders() -> list[str]:
    """Installed packages travel whole, so they miss nothing that `reads` could send."""
    return [folder for folder in map(str, sys.path) if not folder.endswith("-packages")]


def _names_in(folder: str, paths: Iterable[str]) -> Iterable[str]:
    prefix = f"{folder}/"
    return (path[len(prefix) :].partition("/")[0] for path in paths if path.startswith(prefix))


def _inode(path: str) -> int | None:
    return os.stat(path).st_ino if os.path.exists(path) else None
