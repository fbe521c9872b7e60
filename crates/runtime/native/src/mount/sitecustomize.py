"""Tells pocketmesh which listings of a folder only serve Python's imports.

It does so by looking for files that do not exist. `imports.rs` has their meanings.
"""

from __future__ import annotations

import os
import sys

# Importing `typing` would slow down each start.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

IMPORTERS = ("importlib", "_frozen_importlib", "pkg_resources")


def tell(folder: str, what: str) -> None:
    os.access(os.path.join(folder, ".pocketmesh-" + what), os.F_OK)


def on_event(event: str, arguments: tuple[object, ...]) -> None:
    if event != "os.listdir" and event != "os.scandir":
        return
    folder = arguments[0] or "."
    if not isinstance(folder, (str, bytes, os.PathLike)):
        return
    caller = sys._getframe().f_back
    module = str(caller and caller.f_globals.get("__name__"))
    if any(part.startswith(IMPORTERS) for part in module.split(".")):
        # The kernel remembers absent names, so each is new.
        tell(os.fsdecode(folder), "import." + os.urandom(8).hex())
    else:
        tell(os.fsdecode(folder), "listing")


class ModuleWatch:
    """Finds nothing, but tells what is sought in which folders."""

    @staticmethod
    def find_spec(name: str, folders: Sequence[str] | None = None, target: object = None) -> None:
        for folder in sys.path if folders is None else folders:
            if isinstance(folder, str):
                tell(folder, "module." + name.rpartition(".")[2])


def run_the_covered_one() -> None:
    """Python runs only the first module of this name."""
    sys.path.remove(os.path.dirname(__file__))
    this = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ModuleNotFoundError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this)


sys.addaudithook(on_event)
run_the_covered_one()
# Built-in modules come before any folder's.
finders = [getattr(finder, "__name__", "") for finder in sys.meta_path]
sys.meta_path.insert(finders.index("PathFinder"), ModuleWatch)
