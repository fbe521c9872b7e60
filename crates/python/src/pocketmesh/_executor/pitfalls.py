"""Finds what would make calls give other results on workers than here, without any error."""

import ast
import functools
import random
import sys
import warnings
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

from .._task.site import ZONE
from .modules import Needs, top
from .pickling import Uses, short_texts, words_in

_DATES_OF_NUMPY = ("datetime64", "M8", "busday_", "is_busday")


def pitfalls(uses: Uses, needs: Needs) -> Iterator[str]:
    """Yields a warning for each."""
    for name, value in uses.variables.items():
        is_numpy = type(value).__module__.startswith("numpy.random")
        if type(value) is random.Random or (is_numpy and hasattr(value, "random")):
            yield (
                f"each task gets a copy of the generator `{name}`, so its numbers will repeat: "
                "make one inside the function"
            )
    for file in uses.memmaps:
        yield (
            f"calls get a copy of the memmap `{file}`, so what they write to it is lost: return "
            'that, or open it with `mode="r"`'
        )
    # Only the sandbox lists its libraries.
    if ZONE in needs.files and "numpy" in map(top, needs.libraries):
        yield from _local_time_in_numpy(uses, needs)
    for module in needs.own.keys() & sys.modules.keys():
        for name, written in _settings_in(_source_of(module, needs)).items():
            if _differs(vars(sys.modules[module]).get(name, written), written):
                yield (
                    f"`{module}.{name}` differs from its file, which tasks import anew: if you "
                    "have changed it, pass it as an argument"
                )


def _local_time_in_numpy(uses: Uses, needs: Needs) -> Iterator[str]:
    """numpy asks the C library, which no task can intercept. So only the code's words tell."""
    words = uses.words | short_texts(uses.variables.values())
    words.update(*(_words_in_module(_source_of(module, needs)) for module in needs.own))
    if "today" in words and any(word.startswith(_DATES_OF_NUMPY) for word in words):
        yield 'in the sandbox, numpy takes `"today"` in UTC: give it `datetime.date.today()`'
    if {"local", "datetime_as_string"} <= words:
        yield 'in the sandbox, numpy takes `timezone="local"` as UTC: use `datetime.astimezone`'


def _source_of(module: str, needs: Needs) -> bytes:
    path = module.replace(".", "/")
    return needs.files.get(f"{path}.py") or needs.files.get(f"{path}/__init__.py", b"")


@functools.lru_cache(maxsize=1024)
def _words_in_module(source: bytes) -> frozenset[str]:
    with suppress(SyntaxError), warnings.catch_warnings(action="ignore"):
        return words_in(compile(source, "", "exec", dont_inherit=True))
    return frozenset()


@functools.lru_cache(maxsize=1024)
def _settings_in(source: bytes) -> dict[str, object]:
    """The public names to which a module assigns a literal, and nothing else."""
    found = {}
    assigned: Counter[str] = Counter()
    for node in ast.parse(source).body:
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names = (inner for inner in ast.walk(node) if isinstance(inner, ast.Name))
            assigned.update(name.id for name in names if isinstance(name.ctx, ast.Store))
        match node:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
                try:
                    found[name] = ast.literal_eval(value or node)
                except (ValueError, TypeError):
                    continue
    # An empty container is a cache or a registry, which the task fills again.
    return {
        name: value
        for name, value in found.items()
        if assigned[name] == 1 and not name.startswith("_") and value not in ([], {}, set())
    }


def _differs(value: object, literal: object) -> bool:
    try:
        return type(value) is not type(literal) or value != literal
    except ValueError:
        return True  # It contains an array, which no literal does.
