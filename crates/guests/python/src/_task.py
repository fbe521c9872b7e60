"""What the runtime does in the warm-up, before a task, and after it. main.c calls these."""

import _io
import atexit
import gc
import os
import random
import sys
import warnings
from contextlib import suppress

# Every task pays fuel for these, so they are only what most tasks would import anyway.
COMMON = ["json", "pickle", "linecache", "runpy", "zlib", "numpy.random", "pandas"]


def warm_up() -> None:
    # A task that runs out of fuel cannot flush, and should still show what it has printed.
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    gc.disable()
    import_all(COMMON)
    gc.freeze()
    gc.enable()
    import_all(os.environ.get("POCKETMESH_IMPORTS", "").split(","))
    flush_streams()
    # The collector writes to the objects that it visits, and each such page would be copied.
    gc.freeze()


def import_all(names: list[str]) -> None:
    for name in names:
        # A task that needs the module meets the error again.
        with suppress(BaseException):
            __import__(name)


def start() -> None:
    random.seed(int.from_bytes(os.urandom(32)))
    if numpy := sys.modules.get("numpy"):
        numpy.random.seed(numpy.frombuffer(os.urandom(32), numpy.uint32))
    warnings._processoptions(sys.warnoptions)  # type: ignore[attr-defined]
    # The task's own input was not there in the warm-up.
    for path, finder in list(sys.path_importer_cache.items()):
        if not path.startswith("/usr/") and not hasattr(finder, "archive"):
            del sys.path_importer_cache[path]


def finish() -> None:
    atexit._run_exitfuncs()
    flush_files()
    flush_streams()


def flush_files() -> None:
    """Completes the files that the task has left open, from the outermost layer inwards."""
    objects = gc.get_objects()
    files = list(filter(_io._IOBase.__instancecheck__, objects))
    steps = [file.flush for file in files if isinstance(file, _io.TextIOWrapper)]
    steps += [file.flush for file in files if isinstance(file, _io.BufferedWriter)]
    # Compressed files write their end when they are closed.
    packers = ("gzip", "bz2", "lzma", "zipfile")
    steps += [file.close for file in files if type(file).__module__ in packers]
    if zipfile := sys.modules.get("zipfile"):
        steps += [file.close for file in objects if type(file) is zipfile.ZipFile]
    for step in steps + [file.flush for file in files]:
        # The file is closed, or was never opened.
        with suppress(ValueError, AttributeError):
            step()


def flush_streams() -> None:
    for stream in (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__):
        if stream is not None and not getattr(stream, "closed", False):
            stream.flush()
