"""Reads the source of loaded modules. A module without any has an empty one."""

import ast
import functools
import sys
import warnings
from pathlib import Path

from .._task.places import namespace


def source_of(module: str) -> str:
    return _read(str(namespace(sys.modules.get(module)).get("__file__")))


@functools.cache
def _read(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace") if path.endswith(".py") else ""
    except OSError:
        return ""


@functools.lru_cache(maxsize=256)
def parse(source: str) -> ast.Module:
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(source)
    except (SyntaxError, ValueError):
        return ast.parse("")


def last_name(node: ast.AST) -> str:
    """Returns `c` for `a.b.c`."""
    match node:
        case ast.Name(name) | ast.Attribute(_, name):
            return name
    return ""
