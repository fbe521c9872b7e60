"""Notes which modules calls ask for in vain. Code that catches the error goes on without them."""

import contextlib
import os
import sys
import traceback
from collections.abc import Iterator, Sequence
from types import FrameType
from typing import Any

from . import misses
from .site import LEFT_OUT_VARIABLE, is_users

_LEFT_OUT = os.environ.get(LEFT_OUT_VARIABLE, "").split(",")
_MACHINERY = ("importlib", "importlib._bootstrap", "importlib.util", "_frozen_importlib")


class _Watch:
    """The first of `sys.meta_path`. It is asked for each module that is not loaded yet."""

    def find_spec(self, name: str, path: Sequence[str] | None, _target: Any = None) -> None:
        asker = sys._getframe(1)
        is_import = False
        while asker.f_back and asker.f_globals.get("__name__") in _MACHINERY:
            is_import |= asker.f_code.co_name == "_find_and_load"
            asker = asker.f_back
        if name in _LEFT_OUT:
            reason = (
                f"a call looked for `{name}`, but a device could not install all optional "
                f'dependencies: require it with `modules=["{name}"]`, or set `extras=False`'
            )
            misses.note("refusal", reason, is_lasting=_is_in_import_of_library(asker))
        elif is_users(asker.f_globals):
            # A module that is found may still fail to load, as `ssl` does in the sandbox.
            others = (finder for finder in sys.meta_path if finder is not self)
            if is_import or not any(finder.find_spec(name, path) for finder in others):
                misses.note("module", name)


def _is_in_import_of_library(innermost: FrameType) -> bool:
    """A resident process imports a library once."""
    frames = (frame for frame, _ in traceback.walk_stack(innermost))
    return any(
        frame.f_code.co_name == "<module>" and not is_users(frame.f_globals) for frame in frames
    )


def watch() -> None:
    sys.meta_path.insert(0, _Watch())


@contextlib.contextmanager
def calling() -> Iterator[None]:
    """Leaves as misses only the imports that have failed, and that the call has survived."""
    earlier = set(misses.of("module"))
    try:
        yield
    except Exception as error:
        codes = (frame.f_code for frame, _ in traceback.walk_tb(error.__traceback__))
        if isinstance(error, ImportError) or any(code.co_name == "<module>" for code in codes):
            misses.forget("module", set(misses.of("module")) - earlier)
        raise
    finally:
        # The next call's state may unload a module again.
        misses.forget("module", set(misses.of("module")) - set(missed()))


def missed() -> list[str]:
    return [name for name in misses.of("module") if name not in sys.modules]
