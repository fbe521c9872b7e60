"""Notes which environment variables calls read, so that the requester can compare its own."""

import os
import sys

# These functions of the standard library read a variable for their caller.
_READERS = {"get", "getenv", "__contains__", "setdefault", "expandvars"}

_read: set[str] = set()
# A resident process imports a module once, and the value then counts for all later chunks.
_read_at_import: set[str] = set()


class _Watched(os._Environ):  # type: ignore[type-arg]
    def __getitem__(self, name: str) -> object:
        frame = sys._getframe(1)
        while frame.f_back and frame.f_code.co_name in _READERS:
            frame = frame.f_back
        module = str(frame.f_globals.get("__name__")).partition(".")[0]
        # The standard library asks about the device: its home, its terminal, its temporary folder.
        if module not in sys.stdlib_module_names and isinstance(name, str):
            (_read_at_import if frame.f_code.co_name == "<module>" else _read).add(str(name))
        return super().__getitem__(name)


def watch() -> None:
    os.environ.__class__ = _Watched


def take() -> dict[str, str | None]:
    """The variables that were read since the last time, with their values."""
    values = {name: os.environ.get(name) for name in sorted(_read | _read_at_import)}
    _read.clear()
    return values
