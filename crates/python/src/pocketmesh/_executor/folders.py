"""The folders that calls read, and the one to which they write. specs/protocol/executor.md §6."""

import os
import pickle
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from .._errors import CannotTravel, Error
from .._task.folders import Layout, Version, Versions, Written, is_within, parents
from .._task.site import CONTENTS, LAYOUT
from . import hidden, output
from .calls import Setup
from .display import say_once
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
    """After its creation, only the dispatcher's thread changes it."""

    def __init__(
        self, reads: Sequence[Place], writes: Place | None, files: dict[str, bytes]
    ) -> None:
        try:
            self.cwd = os.getcwd()
        except FileNotFoundError:
            self.cwd = "/"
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

    def refuse_code_in_output(self) -> None:
        """A stranger who may write there could run code on this device."""
        self.accepts_code = False
        for place in (self.cwd, os.path.expanduser("~"), *sys.path):
            if self.writes and is_within(os.path.realpath(place), [os.path.realpath(self.writes)]):
                raise ValueError(
                    f"with this `writes`, a stranger could replace code in `{place}`: name a "
                    "folder for results alone, or set `fleet_only=True`"
                )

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

    def has_stored(self, path: str) -> bool:
        return path in self._stored

    def store(self, entry: Written) -> str | None:
        """If it replaces a file that the call could not read, returns the new name of that one."""
        name, data, mode = entry
        assert self.writes, "the caller has refused files without a folder"
        path = os.path.join(self.writes, name)
        is_unseen = os.path.isfile(path) and not (self.sends(path) or self.has_stored(path))
        backup = None
        if mode == "update" and is_unseen:
            backup = f".{os.path.basename(name)[:50]}.before-{os.urandom(4).hex()}"
        try:
            output.store(self.writes, entry, backup)
        except OSError as error:
            raise Error(f"cannot store `{path}`, which a call wrote: {error}") from error
        if data is not None:
            self._stored[path] = _version(path)
        return backup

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
                say_once(f"the link `{path}` stays here: add it to `reads` if its target may leave")
            elif is_link and os.path.realpath(path) in map(os.path.realpath, parents(path)):
                say_once(f"the link `{path}` stays here: it leads in a circle")
            elif not output.is_portable(os.path.basename(path)):
                say_once(f"{path!r} stays here: other devices cannot have this name")
            elif is_folder:
                yield path
                queue += [os.path.join(path, name) for name in sorted(os.listdir(path))]
            elif os.path.isfile(path):
                yield path
            elif os.path.lexists(path):
                say_once(f"`{path}` stays here: it is not a regular file")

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


def _version(path: str) -> Version | None:
    return Version.of(os.stat(path)) if os.path.isfile(path) else None
