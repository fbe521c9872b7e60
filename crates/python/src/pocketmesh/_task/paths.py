"""Wraps Python's functions for files, to note what calls look for and how they write.

An audit hook would see neither `os.path.exists` nor whether a file was found.
"""

import builtins
import io
import os
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from . import misses
from .environment import is_absent
from .site import SITE
from .state import Withheld

PATHS_MAX = 1 << 16
"""How many paths of one kind a task reports."""

_WITH_ONE_PATH = """access chdir chmod listdir listxattr lstat mkdir open remove rmdir scandir stat
    truncate unlink utime""".split()
_WITH_TWO_PATHS = ("rename", "replace")
# These search for source code, packages and a temporary folder, not for data.
_SEARCHERS = ("linecache", "importlib.metadata", "tempfile")
# These look at a path for their caller.
_HELPERS = ("genericpath", "posixpath")
# Nothing can be found or made here.
_NOWHERE = f"{SITE}/-/-"


class Watch:
    """Its paths are those of this device: absolute, or beginning with `..`."""

    def __init__(self, redirect: Callable[[str], str]) -> None:
        self.redirect = redirect
        self.is_on = False
        self.is_importing = False
        self.listed: set[str] = set()
        self.temporary: set[str] = set()
        self.rewritten: set[str] = set()
        self.appended: set[str] = set()
        self.bypassed: set[str] = set()
        """The caller's paths that went to code which cannot be redirected to their copies."""
        self.writers: weakref.WeakSet[Any] = weakref.WeakSet()

    def install(self) -> None:
        for name in (*_WITH_ONE_PATH, *_WITH_TWO_PATHS):
            if original := getattr(os, name, None):
                setattr(os, name, _Wrapper(self, "os", original))
                for able in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
                    if original in able:
                        able.add(getattr(os, name))
        builtins.open = io.open = _Wrapper(self, "io", io.open)
        # The warm-up may have imported modules that keep their own references.
        for module, name in (("bz2", "_builtin_open"), ("tarfile", "bltn_open")):
            if module in sys.modules:
                setattr(sys.modules[module], name, open)
        if "glob" in sys.modules and sys.version_info[:2] == (3, 13):
            globber = sys.modules["glob"]._StringGlobber
            globber.lstat = os.lstat
            globber.scandir = os.scandir

    def mode(self, path: str) -> str:
        """`update` means that the call might have built on an earlier file, had it found one."""
        if path in self.rewritten:
            return "replace"
        # Compiled code, such as SQLite, opens files unseen.
        return "append" if path in self.appended else "update"

    def flush(self) -> None:
        for file in self.writers:
            with suppress(OSError, ValueError):  # It is broken or closed.
                file.flush()

    def clear(self) -> None:
        """A file that is open for appending, such as a log, outlives its chunk."""
        self.appended -= self.rewritten
        for paths in (self.listed, self.rewritten, self.bypassed):
            paths.clear()


class _Wrapper:
    """Like a built-in function, it does not become a method, and is pickled by its name."""

    def __init__(self, watch: Watch, module: str, original: Callable[..., Any]) -> None:
        self._watch = watch
        self.__wrapped__ = original
        self.__module__ = module
        self.__name__ = self.__qualname__ = original.__name__
        self._lists = self.__name__ in ("listdir", "scandir")

    def __reduce__(self) -> str:
        return self.__name__

    def __call__(self, *args: Any, **options: Any) -> Any:
        if not args:
            args = tuple(options.pop(key) for key in ("file", "path") if key in options)
        if not args and self._lists:
            args = (".",)
        given = args[: 2 if self.__name__ in _WITH_TWO_PATHS else 1]
        has_paths = given and all(isinstance(path, str | os.PathLike) for path in given)
        has_base = any(options[key] is not None for key in options if key.endswith("dir_fd"))
        if not (self._watch.is_on and has_paths) or has_base:
            return self.__wrapped__(*args, **options)

        names = list(map(os.fsdecode, given))
        places = list(map(self._watch.redirect, names))
        asked = [_NOWHERE if is_absent(place) else place for place in places]
        rest = args[len(given) :]
        mode = rest[0] if rest else options.get("mode", "r")
        caller = _caller()
        is_search = _is_search(caller, self.__name__, names[0])
        try:
            result = self.__wrapped__(*(given if asked == names else asked), *rest, **options)
        except OSError as error:
            if self._watch.is_importing and self.__module__ == "io" and set(mode) & set("wa"):
                # The script has opened this file already, and calls may never use it.
                return Withheld(f"a call used `{names[0]}`: name its folder in `writes=`")
            if isinstance(error, FileNotFoundError) and not is_search:
                _note_missed(places[0])
            if error.filename == asked[0]:
                error.filename = names[0]
            raise
        if not is_search:
            self._note(places[-1], result, mode)
        elif (caller, self.__module__) == ("tempfile", "os") and self.__name__ in ("mkdir", "open"):
            # For a file without a name, it opens the folder.
            if self.__name__ == "mkdir" or not os.path.isdir(places[0]):
                _add(self._watch.temporary, places[0])
        if self.__name__ == "scandir" and places != names:
            return _Entries(result, names[0])
        return result

    def _note(self, path: str, result: object, mode: Any) -> None:
        watch = self._watch
        match self.__module__, self.__name__:
            case "io", "open" if set(mode) & set("wax+"):
                watch.writers.add(result)
                _add(watch.appended if "a" in mode else watch.rewritten, path)
            case "os", "open" if isinstance(mode, int) and mode & (os.O_WRONLY | os.O_TRUNC):
                _add(watch.appended if mode & os.O_APPEND else watch.rewritten, path)
            case "os", "rename" | "replace" | "truncate" | "remove" | "unlink":
                _add(watch.rewritten, path)
            case "os", "listdir" | "scandir":
                watch.listed.update(_as_sought(path))
            case "os", "access" if not result:
                _note_missed(path)


def _caller() -> str:
    """The module that has called a wrapper."""
    frame: Any = sys._getframe(2)
    while frame.f_globals.get("__name__") in _HELPERS:
        if "realpath" in frame.f_code.co_name:
            return "realpath"
        frame = frame.f_back
    return str(frame.f_globals.get("__name__"))


def _is_search(module: str, function: str, path: str) -> bool:
    # These do the same whether or not a file is there: one looks for links, the other at a target.
    if module in ("realpath", "shutil") and function in ("lstat", "stat"):
        return True
    # Within a package of the job, `pkgutil` may miss plug-ins that were not sent.
    return module in _SEARCHERS or (module == "pkgutil" and not path.startswith(f"{SITE}/"))


def _add(paths: set[str], path: str) -> None:
    with suppress(FileNotFoundError):  # The call has removed its working directory.
        paths.add(os.path.abspath(path))


def _note_missed(path: str) -> None:
    for sought in _as_sought(path):
        misses.note("path", sought)


def _as_sought(path: str) -> Iterator[str]:
    # Above the working directory, this device has other folders than the caller's.
    if is_above(path):
        yield path
    elif path:
        with suppress(FileNotFoundError):  # The call has removed its working directory.
            yield os.path.abspath(path)


def is_above(path: str) -> bool:
    return os.path.normpath(path).partition("/")[0] == ".."


class _Entries:
    """The result of a redirected `os.scandir`, with the paths that its caller expects."""

    def __init__(self, entries: Any, folder: str) -> None:
        self._entries = entries
        self._folder = folder
        self.close = entries.close

    def __iter__(self) -> "_Entries":
        return self

    __enter__ = __iter__

    def __next__(self) -> "_Entry":
        return _Entry(next(self._entries), self._folder)

    def __exit__(self, *_: object) -> None:
        self.close()


class _Entry:
    def __init__(self, entry: os.DirEntry[str], folder: str) -> None:
        self._entry = entry
        self.path = os.path.join(folder, entry.name)

    def __getattr__(self, name: str) -> object:
        return getattr(self._entry, name)

    def __fspath__(self) -> str:
        return self.path
