"""The folders that calls read, and the one to which they write. specs/protocol/executor.md §6."""

import math
import os
import pickle
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from .._errors import CannotTravel, Error
from .._task.folders import Layout, Version, Versions, Written, is_within, parents
from .._task.site import CONTENTS, LAYOUT
from . import hidden, output
from .calls import Setup
from .roads import SITE

Place = str | os.PathLike[str]

_BYTES_MAX = 1 << 30
"""The largest blob that every worker takes."""
_ENTRIES_MAX = 40_000
"""The sandbox holds 65,536, with those that calls write."""
_ENTRY_BYTES = 1024
"""The memory that a file takes in a task, beside its contents."""
_DEFAULT_MEMORY_BYTES = 256 << 20
"""The daemon's limit for a task."""


class Folders:
    """Only the dispatcher's thread packs and stores files."""

    def __init__(
        self, reads: Sequence[Place], writes: Place | None, files: dict[str, bytes]
    ) -> None:
        self.cwd = _working_directory()
        self.reads = [os.path.abspath(path) for path in reads]
        self._whole = [os.path.abspath(path) for path in reads if os.fspath(path).endswith("/.")]
        self.writes = None if writes is None else os.path.abspath(writes)
        self.named = self.reads + ([self.writes] if self.writes else [])
        self.files = files
        self.accepts_code = True
        self._loose = {os.path.normpath(Path(self.cwd, name)): data for name, data in files.items()}
        for path in self.reads:
            if not os.path.exists(path) and path != self.writes:
                raise FileNotFoundError(f"`reads` names `{path}`, which does not exist")
        if self.writes:
            output.make_folder(self.writes)
        self._versions: Versions = {}
        self._packed: dict[str, bytes] = {}
        self._stored: Versions = {}
        self._stored_at: dict[str, float] = {}

    def refuse_code_in_output(self) -> None:
        """A stranger who may write there could run code on this device."""
        self.accepts_code = False
        for place in (self.cwd, os.path.expanduser("~"), *sys.path):
            if self.writes and is_within(os.path.realpath(place), [os.path.realpath(self.writes)]):
                raise ValueError(
                    f"with this `writes`, a stranger could replace code in `{place}`: name a "
                    "folder for results alone, or set `fleet_only=True`"
                )

    def follow_working_directory(self) -> None:
        cwd = _working_directory()
        if self.named and cwd != self.cwd:
            raise CannotTravel(
                f"the script has left `{self.cwd}`, where the calls of this executor run: make "
                "another executor after `os.chdir`"
            )
        self.cwd = cwd

    def sends(self, path: str) -> bool:
        if path in self._loose or is_within(path, self._whole):
            return True
        for place in (path, *parents(path), "/"):
            if place in self.reads:
                return True
            if hidden.is_left_out(place):
                return False
        return False

    def add_to(self, setup: Setup) -> Setup:
        """Returns the setup of a job that has the folders as they are now."""
        if not self.named:
            return Setup(setup.fields, self.files | setup.files)
        versions = self._survey()
        is_intact = all(_version(path) == version for path, version in self._stored.items())
        if versions != self._versions or not is_intact:
            self._packed = self._pack(versions)
            self._versions = versions
        if not is_intact:
            self._stored = {}
        # A task holds the contents twice: as the job's file, and unpacked.
        room = 2 * sum(map(len, self._packed.values())) + _ENTRY_BYTES * len(versions)
        limits = {"memory": _DEFAULT_MEMORY_BYTES + room} | setup.fields.get("limits", {})
        return Setup(setup.fields | {"limits": limits}, self._packed | setup.files)

    def renew(self) -> None:
        """Resident processes may have files that never arrived. Later jobs get fresh copies."""
        self._versions = {}

    def has_stored(self, path: str, since: float) -> bool:
        return self._stored_at.get(path, -math.inf) > since

    def store(self, entry: Written) -> None:
        name, data, _ = entry
        assert self.writes, "the caller has refused files without a folder"
        path = os.path.join(self.writes, name)
        if data is not None or not os.path.isdir(path):
            self._stored_at[path] = time.monotonic()
        try:
            output.store(self.writes, entry)
        except OSError as error:
            raise Error(f"cannot store `{path}`, which a call wrote: {error}") from error
        if data is not None:
            self._stored[path] = _version(path)

    def sync_names(self, entries: list[Written]) -> None:
        """After this, a power cut loses none of these stored entries."""
        if not self.writes:
            return
        try:
            output.sync_names(self.writes, entries)
        except OSError as error:
            raise Error(f"cannot sync `{self.writes}`, to which a call wrote: {error}") from error

    def _survey(self) -> Versions:
        """Lists all that travels."""
        versions: Versions = {self.cwd: None}
        size = sum(map(len, self._loose.values()))
        for path in self._walk():
            version = versions[path] = _version(path)
            size += version.size if version else 0
            if size > _BYTES_MAX or len(versions) > _ENTRIES_MAX:
                raise CannotTravel(
                    f"the folders have more than 1 GiB or {_ENTRIES_MAX} files: name fewer in "
                    "`reads`, or pass each call its data as an argument"
                )
        return versions

    def _walk(self) -> Iterator[str]:
        """Of the folder for output, only the subfolders travel, unless calls read it too."""
        allowed = [os.path.realpath(path) for path in self.reads]
        seen = set()
        queue = list(self.named)
        for path in queue:
            is_folder = os.path.isdir(path)
            is_link = os.path.islink(path) and path not in self.named
            if path in seen or not (is_within(path, self.reads) or (is_folder and not is_link)):
                continue
            if is_within(path, self.reads) and path not in self.named and not self.sends(path):
                continue
            seen.add(path)
            if is_link and not is_within(os.path.realpath(path), allowed):
                raise _cannot_send(path, "it is a link out of `reads`, which must name its target")
            if is_link and os.path.realpath(path) in map(os.path.realpath, parents(path)):
                raise _cannot_send(path, "it is a link that leads in a circle")
            if not output.is_portable(os.path.basename(path)):
                raise _cannot_send(path, "other devices cannot have this name")
            if is_folder:
                yield path
                queue += [os.path.join(path, name) for name in sorted(os.listdir(path))]
            elif os.path.isfile(path):
                yield path
            elif os.path.lexists(path):
                raise _cannot_send(path, "it is not a regular file")

    def _pack(self, versions: Versions) -> dict[str, bytes]:
        contents = {path: Path(path).read_bytes() for path in versions if versions[path]}
        contents |= self._loose
        folders = {path for path in versions if not versions[path]}
        folders = folders.union(*map(parents, [*versions, *contents])) - {"/"}
        times = {path: version.changed for path, version in versions.items() if version}
        files = [(path, len(data), times.get(path, 0)) for path, data in contents.items()]
        layout = Layout(self.cwd, self.named, self.writes, sorted(folders), files, os.urandom(8))
        return {
            f"{SITE}/{LAYOUT}": pickle.dumps(layout, 5),
            f"{SITE}/{CONTENTS}": b"".join(contents.values()),
        }


def _cannot_send(path: str, reason: str) -> CannotTravel:
    return CannotTravel(f"{path!r} cannot be sent: {reason}. Or name only the files beside it")


def _working_directory() -> str:
    try:
        return os.getcwd()
    except FileNotFoundError:
        return "/"


def _version(path: str) -> Version | None:
    return Version.of(os.stat(path)) if os.path.isfile(path) else None
