"""Tells what a task gets by importing the user's modules, and what the script has added since."""

import contextlib
import functools
import os
import warnings
from collections.abc import Callable, Iterable
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

from .._errors import CannotTravel
from .._task import state
from . import modules, sources
from .modules import NEVER_SENT, Import, Needs, top
from .pickling import is_generic


class Origins:
    """Remembers, for one executor, which modules are the user's and which can travel."""

    def __init__(self, needs_of: Callable[[str], Needs], named: Iterable[str]) -> None:
        self._needs_of = needs_of
        self._is_own: dict[str, bool] = {}
        self._obstacles: dict[str, str | None] = {}
        self.named = set(named)
        """The modules that calls may import by a computed name."""
        self.initialized: dict[str, set[str]] = {}
        """The globals that the initializer uses, by module."""
        self.sent: set[str] = set()
        """The user's modules whose files go to the tasks."""

    def is_own(self, module: str) -> bool:
        name = top(module)
        if name not in self._is_own:
            self._is_own[name] = bool(name) and name not in NEVER_SENT and modules.is_own(name)
        return self._is_own[name]

    def obstacle(self, module: str) -> str | None:
        """Says why tasks cannot import a module."""
        if module not in self._obstacles:
            try:
                self.sent.update(modules.follow([Import(module)], self._needs_of).own)
                self._obstacles[module] = None
            except CannotTravel as error:
                self._obstacles[module] = str(error)
        return self._obstacles[module]

    def is_users(self, value: object) -> bool:
        """Whether it is a function or an object whose code is in the script or an own module."""
        is_function = isinstance(value, FunctionType)
        home = str(home_of(value) if is_function else type(value).__module__)
        return home == "__main__" or self.is_own(home)

    def is_as_imported(self, value: object, module: str, path: str) -> bool:
        """Whether it is the function that the module defines there, under libraries' decorators.

        A task has those already. The user's own wrappers may have state, and go by value.
        """
        functions = state.innermost(value)
        wrappers = [layer for layer in state.layers(value) if not _is_among(layer, functions)]
        return (
            bool(functions)
            and functions[0].__code__.co_qualname == path
            and all(home_of(function) == module for function in functions)
            and not any(map(self.is_users, wrappers))
            and not (isinstance(value, FunctionType) and is_generic(value))
        )


def home_of(function: Any) -> str:
    """The module of its code. `functools.wraps` changes `__module__`."""
    return str(function.__globals__.get("__name__"))


def _is_among(value: object, others: Iterable[object]) -> bool:
    return any(value is other for other in others)


def code_of(module: str) -> CodeType | None:
    """Compiles a module's file as it is now."""
    spec = modules.find(module)
    with contextlib.suppress(OSError, SyntaxError, ValueError):
        if spec and spec.origin:
            return _compiled(spec.origin, os.stat(spec.origin).st_mtime_ns)
    return None


def refuse_if_edited(function: FunctionType, module: ModuleType) -> None:
    """A task would run the function of the file, and the script runs an earlier one."""
    # Other loaders, such as pytest's, rewrite the code.
    if type(module.__loader__) is SourceFileLoader and (code := code_of(module.__name__)):
        if function.__code__ not in _definitions(code):
            raise CannotTravel(
                f"{code.co_filename} has changed since `{function.__name__}` was defined: load it "
                "again, with `importlib.reload`"
            )


@functools.lru_cache(maxsize=1024)
def _compiled(path: str, _changed: int) -> CodeType:
    with warnings.catch_warnings(action="ignore"):
        return compile(Path(path).read_bytes(), path, "exec", dont_inherit=True)


@functools.lru_cache(maxsize=1024)
def _definitions(code: CodeType) -> frozenset[CodeType]:
    return frozenset(sources.nested(code))
