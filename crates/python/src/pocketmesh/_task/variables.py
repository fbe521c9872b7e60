"""Notes which environment variables calls read, so that the requester can compare its own."""

import collections
import os
import re
import sys
from collections.abc import Iterator, MutableMapping
from typing import Any

from . import misses
from .site import is_users

# These functions of the standard library read variables for their caller.
_READERS = {"__contains__", "__iter__", "expandvars", "get", "getenv", "getenvb", "setdefault"}

_OF_THE_TASK = re.compile(r"PATH|PYTHONPATH|TMPDIR|TZ|\w+_NUM_THREADS")
"""The daemon and the executor choose these for each task."""

_OF_THE_DEVICE = re.compile(
    r"""HOME|LOGNAME|USER(NAME)?|SHELL|PWD|TEMP|TMP|LANG|LANGUAGE|LC_\w+|XDG_\w+|CI
    |(COLOR)?TERM\w*|COLUMNS|LINES|(NO|FORCE)_COLOR|(WAYLAND_)?DISPLAY|MPLBACKEND|JPY_\w+
    |_?PYTHON\w+|PYTEST_\w+|VIRTUAL_ENV|CONDA_\w+|LD_LIBRARY_PATH|CUDA_\w+|KMP_\w+|POCKETMESH_\w+
    |(?i:\w+_proxy)|SSL_CERT_\w+|\w+_CA_BUNDLE""",
    re.VERBOSE,
)
"""By these, libraries learn about the device on which they run."""


class _Noting(MutableMapping[Any, Any]):
    def __getitem__(self, key: Any) -> Any:
        name = os.fsdecode(key)
        reader = _reader()
        if not _OF_THE_TASK.fullmatch(name):
            if is_users(reader.f_globals):
                misses.note("variable", name)
            elif not (_OF_THE_DEVICE.fullmatch(name) or os.fsencode(name) in present()):
                # A resident process imports a library once.
                misses.note("variable", name, is_lasting=reader.f_code.co_name == "<module>")
        return super().__getitem__(key)

    def __contains__(self, key: Any) -> bool:
        return MutableMapping.__contains__(self, key)

    def __iter__(self) -> Iterator[Any]:
        if is_users(_reader().f_globals):
            misses.note("listing", "")
        return super().__iter__()


class _Copy(_Noting, collections.UserDict[Any, Any]):
    """A call may pass it to a program, and then reads no variable."""


class _Watched(_Noting, os._Environ):  # type: ignore[type-arg]
    def copy(self) -> Any:
        return _Copy(self) if is_users(sys._getframe(1).f_globals) else super().copy()


def present() -> dict[bytes, bytes]:
    """The variables, without noting a read."""
    variables: dict[bytes, bytes] = vars(os.environ)["_data"]
    return variables


def _reader() -> Any:
    frame = sys._getframe(2)
    while frame.f_back and frame.f_code.co_name in _READERS:
        frame = frame.f_back
    return frame


def watch() -> None:
    os.environ.__class__ = os.environb.__class__ = _Watched


def read() -> dict[str, str | None]:
    """The variables that calls have read, with their values here."""
    values = {name: present().get(os.fsencode(name)) for name in misses.of("variable")}
    return {name: None if value is None else os.fsdecode(value) for name, value in values.items()}


def is_personal(name: str) -> bool:
    """Whether a call that lists all variables could be looking for this one."""
    return not (_OF_THE_TASK.fullmatch(name) or _OF_THE_DEVICE.fullmatch(name))
