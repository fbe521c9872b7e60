"""Tells which environment variables the workflow has set. Its commands may read them unseen."""

import os
import sys
import traceback
from functools import cache
from typing import Any

# Snakemake imports its plugins before it reads the Snakefile.
_INHERITED = dict(os.environ)
_of_libraries: set[str] = set()


@cache
def watch() -> None:
    """Notes those that the import of an installed package sets. It does so again in a task."""
    put = os.putenv

    def putenv(name: Any, value: Any, /) -> None:
        codes = (frame.f_code for frame, _ in traceback.walk_stack(sys._getframe(1)))
        module = next((it.co_filename for it in codes if it.co_name == "<module>"), "")
        note = _of_libraries.add if "-packages/" in module else _of_libraries.discard
        note(os.fsdecode(name))
        put(name, value)

    os.putenv = putenv


def set_by_workflow() -> set[str]:
    return {name for name, _ in os.environ.copy().items() - _INHERITED.items()} - _of_libraries
