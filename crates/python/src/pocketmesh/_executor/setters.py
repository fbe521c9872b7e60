"""Finds the script's calls of functions whose effect no comparison of values would show.

specs/protocol/executor.md §5.
"""

import ast
import functools
import re
import sys
from collections.abc import Collection, Iterable, Iterator
from types import FunctionType, ModuleType
from typing import NamedTuple

from .._task import places
from . import modules, source_trees
from .modules import top

_COMPILED = re.compile(r"(?!.*thread)_?((set|register|enable|disable)[_A-Z]\w+|\w*seed)", re.ASCII)
"""The number of threads belongs to the device."""

_OF_REGISTRIES = re.compile(r"register_(?!at_fork)\w+|add_type|set_(default|global)_\w+")


class Call(NamedTuple):
    name: str
    module: str
    """The user's module whose import makes the call, if that is not the script."""


def _in_compiled_code(module: ModuleType) -> Iterator[str]:
    """The compiled setters of a module, unless a getter shows what they have set."""
    for name, value in places.namespace(module).items():
        is_compiled = "function" in type(value).__name__ and type(value) is not FunctionType
        if is_compiled and _COMPILED.fullmatch(name):
            if f".g{name[1:]}()" not in places.parts_of(module):
                yield name.lstrip("_")


def called(compared: frozenset[str], others: frozenset[str]) -> dict[Call, str]:
    """The setters of these packages that the user's code calls, each with its package.

    The values of the first are compared, so that only their compiled code is left.
    """
    return _called(compared, others, len(sys.modules), len(_cells()))


@functools.lru_cache(maxsize=16)
def _called(compared: frozenset[str], others: frozenset[str], *_extent: int) -> dict[Call, str]:
    setters: dict[str, str] = {}
    for name, module in list(sys.modules.items()):
        if top(name) in compared:
            setters |= dict.fromkeys(_in_compiled_code(module), top(name))
        elif top(name) in others:
            names = filter(_OF_REGISTRIES.fullmatch, places.namespace(module))
            setters |= dict.fromkeys(names, top(name))
    return {call: setters[call.name] for call in _calls(setters)} if setters else {}


def _calls(names: Collection[str]) -> Iterator[Call]:
    own = [name for name, module in list(sys.modules.items()) if _is_users(name, module)]
    sources = [(name, source_trees.source_of(name)) for name in own]
    # The last argument of `python -c` is the script.
    scripts = [*_cells(), *(sys.orig_argv[-len(sys.argv) :][:1] if sys.argv[:1] == ["-c"] else ())]
    for module, source in (*sources, *(("__main__", script) for script in scripts)):
        if any(name in source for name in names):
            tree = source_trees.parse(source)
            for node in ast.walk(tree):
                for name in set(_called_for_effect(node)).intersection(names):
                    yield Call(name, module if node in tree.body else "__main__")


def _called_for_effect(node: ast.AST) -> Iterable[str]:
    """A function whose result is used may well change only a copy, as `set_precision` does."""
    match node:
        case ast.Expr(ast.Call(function)) | ast.withitem(ast.Call(function)):
            yield source_trees.last_name(function)


def _is_users(name: str, module: ModuleType) -> bool:
    path = places.namespace(module).get("__file__")
    if not isinstance(path, str) or "-packages" in path or top(name) in sys.stdlib_module_names:
        return False
    return name == "__main__" or (top(name) not in modules.NEVER_SENT and modules.is_own(top(name)))


def _cells() -> list[str]:
    """The cells that a notebook has run."""
    cells = places.namespace(sys.modules.get("__main__")).get("_ih")
    return cells if type(cells) is list else []
