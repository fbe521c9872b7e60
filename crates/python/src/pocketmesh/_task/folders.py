"""A task's copy of the caller's folders, and what calls change there.

specs/protocol/executor.md §6.
"""

import os
import stat
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from importlib.machinery import SourceFileLoader
from types import ModuleType
from typing import Any, NamedTuple

from . import misses
from .environment import is_absent
from .paths import PATHS_MAX, Watch, is_above
from .site import (
    CONTENTS,
    IS_SANDBOX,
    LAYOUT,
    ORIGINS,
    PACKAGES,
    SITE,
    load_from_site,
    open_in_site,
)

_COPY_BYTES = 1 << 20
_JOB_FOLDER = os.path.dirname(SITE)

# Libraries probe these to learn about the system, and to find its programs.
_SYSTEM_FOLDERS = """/bin /dev /etc /proc /sbin /sys /usr/bin /usr/local/bin /usr/sbin
    /usr/share""".split()

Written = tuple[str, bytes | None, str]
"""A path below the folder of `writes`, its bytes unless it is a folder, and how it was written."""


class Layout(NamedTuple):
    """Its paths are absolute, and those of the caller's device."""

    cwd: str
    named: list[str]
    writes: str | None
    folders: list[str]
    """Each follows its parent."""
    files: list[tuple[str, int, int]]
    """The path, size and time of change of each file in `CONTENTS`."""
    nonce: bytes
    """A new one gets new resident processes, and so fresh copies."""


class Version(NamedTuple):
    inode: int
    size: int
    changed: int

    @staticmethod
    def of(about: os.stat_result) -> "Version":
        return Version(about.st_ino, about.st_size, about.st_mtime_ns)


Versions = dict[str, Version | None]
"""By path. A folder has no version."""


def is_within(path: str, folders: Iterable[str]) -> bool:
    return any(f"{path}/".startswith(f"{folder.rstrip('/')}/") for folder in folders)


def parents(path: str) -> Iterator[str]:
    """Without `/` and `.`."""
    while (path := os.path.dirname(path)).strip("/"):
        yield path


class Workspace:
    """The files of one process. Calls run between `enter` and `leave`."""

    def __init__(self) -> None:
        self._layout: Layout | None = load_from_site(LAYOUT)
        # Only in the sandbox can the copies have the caller's own paths.
        self._root = "" if IS_SANDBOX else f"{_JOB_FOLDER}/root"
        self._top = "/" if IS_SANDBOX else _JOB_FOLDER
        self._cwd = _JOB_FOLDER
        self._named: list[str] = []
        self._output: list[str] = []
        if self._layout:
            self._cwd = self._root + self._layout.cwd
            self._named = self._layout.named
            self._output = [self._root + self._layout.writes] if self._layout.writes else []
            self._unpack(self._layout)
            _restore_origins(load_from_site(ORIGINS), self._named, self._root)
        above = {parent for path in self._named for parent in parents(path)}
        self._absent_parents = {it for it in above if is_absent(it) or not os.path.exists(it)}
        self._known = self._scan()
        self._watch = Watch(self._redirect)
        self._watch.install()
        if not IS_SANDBOX:
            from . import compiled

            compiled.install(self._watch)

    def enter(self) -> None:
        os.chdir(self._cwd)
        self._watch.is_on = True

    @contextmanager
    def importing(self) -> Iterator[None]:
        """The script has imported these modules too, and its state replaces what they find here."""
        watch = self._watch
        listed = watch.listed.copy()
        opened = watch.rewritten | watch.appended
        watch.is_importing = True
        try:
            with misses.forgiving():
                yield
        finally:
            watch.is_importing = False
        watch.listed = listed
        watch.flush()
        for path in (watch.rewritten | watch.appended) - opened:
            if not is_within(path, self._output) and os.path.isfile(path):
                watch.rewritten.discard(path)
                if is_within(path, [self._top]):
                    self._known[path] = Version.of(os.stat(path))

    def leave(self) -> dict[str, object]:
        """Returns the files that go to the caller, and the paths of which it should know."""
        watch = self._watch
        watch.is_on = False
        watch.flush()
        os.chdir(self._cwd)
        found = self._scan()
        changed = {path for path, _ in found.items() - self._known.items()}
        changed |= watch.rewritten & found.keys()
        written = self._written(changed, found)
        dropped = {path for path in changed - written.keys() if found[path]}
        dropped = {path for path in dropped if not self._is_scratch(path)}
        removed = self._known.keys() - found.keys()
        for path in sorted(watch.listed - {SITE}):
            if is_above(path) or is_within(path, [self._top]):
                misses.note("path", path)
        sought = {path for path in misses.of("path") if not _is_in_package(path)}
        sought = {path for path in sought if not self._is_scratch(path)}
        sought |= set(_in_home(sought))
        if len(sought) > PATHS_MAX:
            misses.note("refusal", f"calls looked for over {PATHS_MAX} files that they lack")
        report: dict[str, object] = {
            "written": list(written.values()),
            "sought": self._for_caller(sought),
            "dropped": self._for_caller(dropped),
            "removed": self._for_caller(removed),
            "bypassed": sorted(watch.bypassed)[:PATHS_MAX],
            "outside": self._outside(),
        }
        self._known = found
        watch.clear()
        misses.carry_over(lambda path: not is_within(path, self._output))
        return report

    def _is_scratch(self, path: str) -> bool:
        """Whether it is a file of `tempfile`, or a library's cache or settings."""
        if not self._watch.temporary.isdisjoint([path, *parents(path)]):
            return True
        is_hidden = path.startswith(os.path.expanduser("~/."))
        return is_hidden and not is_within(path, [_JOB_FOLDER, self._cwd])

    def _unpack(self, layout: Layout) -> None:
        for folder in ["/", *layout.folders]:
            # `makedirs` would take the library, which the runtime shows as `/usr`, for a folder.
            if self._root + folder not in ("/", "/tmp", "/out"):
                os.mkdir(self._root + folder)
        if IS_SANDBOX:
            # Files in `/` count as output unless `/out` hides them: specs/protocol/execution.md §3.
            for path in [*layout.folders, *(path for path, _, _ in layout.files)]:
                if os.path.dirname(path) == "/":
                    os.makedirs(f"/out{path}", exist_ok=True)
        with open_in_site(CONTENTS) as contents:
            for path, size, changed in layout.files:
                with open(self._root + path, "wb") as file:
                    for at in range(0, size, _COPY_BYTES):
                        file.write(contents.read(min(size - at, _COPY_BYTES)))
                if not IS_SANDBOX:
                    os.chmod(self._root + path, 0o700)
                    os.utime(self._root + path, ns=(changed, changed))

    def _redirect(self, path: str) -> str:
        if not (self._root and self._named and os.path.isabs(path)):
            return path
        plain = os.path.normpath(path)
        is_copied = is_within(plain, self._named) or plain in self._absent_parents
        if is_copied and not is_within(plain, [_JOB_FOLDER, sys.prefix, sys.base_prefix]):
            return self._root + plain
        return path

    def _scan(self) -> Versions:
        """All that calls can have changed in the task's own files."""
        found: Versions = {}
        queue = [self._top, self._cwd, *(self._root + path for path in self._named)]
        for path in queue:
            if path in found or path in (SITE, "/in", "/usr") or path.endswith("/__pycache__"):
                continue
            # Without folders, no file comes back, so one that cannot be read does no harm.
            with suppress(FileNotFoundError if self._layout else OSError):
                about = os.lstat(path)
                if stat.S_ISDIR(about.st_mode):
                    found[path] = None
                    queue += [os.path.join(path, name) for name in os.listdir(path)]
                else:
                    found[path] = Version.of(about)
        return found

    def _written(self, changed: set[str], found: Versions) -> dict[str, Written]:
        if not (self._layout and self._layout.writes):
            return {}
        prefix = os.path.join(self._root + self._layout.writes, "")
        with_parents = changed.union(*map(parents, changed))
        written: dict[str, Written] = {}
        for path in sorted(path for path in with_parents if path.startswith(prefix)):
            name = path.removeprefix(prefix)
            if not found[path]:
                written[path] = name, None, "replace"
            elif os.path.isfile(path):
                mode = self._watch.mode(path)
                before = self._known.get(path)
                with open(path, "rb") as file:
                    file.seek(before.size if mode == "append" and before else 0)
                    written[path] = name, file.read(), mode
        return written

    def _outside(self) -> dict[str, int]:
        """The inodes of what native calls wrote elsewhere on this device, except for caches."""
        ignored = [self._top, "/proc", sys.prefix]
        paths = self._watch.rewritten | self._watch.appended
        inodes: dict[str, int] = {}
        for path in sorted(path for path in paths if not is_within(path, ignored)):
            with suppress(OSError):  # Another process may remove it at any time.
                if len(inodes) < PATHS_MAX and os.path.isfile(path) and not self._is_scratch(path):
                    inodes[path] = os.stat(path).st_ino
        return inodes

    def _for_caller(self, paths: set[str]) -> list[str]:
        """Paths among the job's files become relative."""
        probed = [*_SYSTEM_FOLDERS, f"{sys.base_prefix}/lib"]
        names = []
        for path in sorted(path for path in paths if not is_within(path, probed))[:PATHS_MAX]:
            if self._layout and self._root and is_within(path, [self._root]):
                path = path.removeprefix(self._root) or "/"
            elif is_within(path, [_JOB_FOLDER]):
                path = os.path.relpath(path, _JOB_FOLDER)
            names.append(path)
        return names


def _in_home(paths: set[str]) -> Iterator[str]:
    """The caller has another home. In its hidden folders, libraries look for their settings."""
    home = os.path.expanduser("~/")
    for path in paths:
        if path.startswith(home) and not path.startswith(f"{home}."):
            yield f"~/{path.removeprefix(home)}"


def _is_in_package(path: str) -> bool:
    """Whether the path belongs to an installed package, all of whose files the job has."""
    if not path.startswith(f"{SITE}/"):
        return False
    name = path.removeprefix(f"{SITE}/").partition("/")[0]
    return name in PACKAGES or name.endswith(".dist-info")


def _restore_origins(origins: dict[str, str], named: list[str], root: str) -> None:
    """Gives the user's modules their `__file__`, by which they find the folders beside them."""
    execute = SourceFileLoader.exec_module
    find_resources = SourceFileLoader.get_resource_reader

    def exec_module(self: SourceFileLoader, module: ModuleType) -> None:
        if module.__name__ in origins:
            module.__file__ = origins[module.__name__]
            folder = os.path.dirname(module.__file__)
            # A package may list its folder to find plug-ins, which no import names.
            if hasattr(module, "__path__") and is_within(folder, named):
                module.__path__.append(root + folder)
        execute(self, module)

    def get_resource_reader(self: SourceFileLoader, name: str | None = None) -> Any:
        return find_resources(SourceFileLoader(self.name, origins.get(self.name, self.path)), name)

    SourceFileLoader.get_resource_reader = get_resource_reader  # type: ignore[method-assign,assignment]
    SourceFileLoader.exec_module = exec_module  # type: ignore[method-assign,assignment]
