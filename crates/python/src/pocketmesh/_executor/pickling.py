"""Pickles functions and arguments, and notes the modules and variables that they use.

What a task can import goes by its name. Everything else goes by value: as source to the sandbox,
and as bytecode to native tasks, which have the requester's version of Python.
"""

import dataclasses
import dis
import functools
import importlib
import inspect
import io
import linecache
import marshal
import os
import pickle
import random
import sys
import types
import typing
from collections.abc import Iterable, Iterator
from typing import Any

import cloudpickle

from .._errors import CannotTravel
from .._task import generators, rebuild
from . import classes, modules, search_trees, sources
from .versions import SEQUENCE_PATTERN

_CACHED = type(functools.cache(len))
_WORD_CHARACTERS_MAX = 32


@dataclasses.dataclass
class Uses:
    """What some pickles contain or refer to."""

    imports: set[modules.Import] = dataclasses.field(default_factory=set)
    code: set[str] = dataclasses.field(default_factory=set)
    """The names of the functions and classes that go by value."""
    variables: dict[str, object] = dataclasses.field(default_factory=dict)
    """The globals and enclosing variables that these functions read."""
    classes: dict[str, type] = dataclasses.field(default_factory=dict)
    """The classes that go by value, by the label under which results name them."""
    met: dict[object, Any] = dataclasses.field(default_factory=dict)
    """All functions and classes. Of closures with the same code, one stands for the others."""
    is_shared: bool = True
    """Whether several calls have what is being pickled, as opposed to an argument."""
    words: set[str] = dataclasses.field(default_factory=set)
    """The names and short texts in the functions that go by value, and among the arguments."""
    namespaces: dict[int, dict[str, object]] = dataclasses.field(default_factory=dict)
    """What stands for the globals of functions, by their `id`."""

    def note(self, value: Any) -> None:
        """Is told of each value that is pickled, except for numbers, text and containers."""
        if isinstance(value, types.FunctionType) and not is_importable(value):
            self.met[id(value.__code__), id(value.__globals__)] = value
        elif isinstance(value, types.FunctionType | type | _CACHED):
            self.met[id(value)] = value
        if isinstance(value, types.ModuleType):
            self.imports.add(modules.Import(value.__name__))
        elif isinstance(value, types.FunctionType | type | _CACHED) and not is_importable(value):
            if isinstance(value, types.FunctionType):
                self.note_function(value)
            if (
                not classes.is_generated(value)
                and "." not in value.__qualname__.split("<locals>.")[-1]
            ):
                self.code.add(value.__name__)
        elif callable(value):
            # Other values are pickled with their class, which passes here.
            home = getattr(value, "__module__", None) or type(value).__module__
            self.imports.add(modules.Import(home))
            if isinstance(value, type) or inspect.isroutine(value):
                self.words.add(getattr(value, "__name__", ""))

    def label(self, kind: type) -> str:
        """Lets results name a class that goes by value. A notebook may have several of one name."""
        label = f"{kind.__qualname__}#{id(kind):x}"
        self.classes[label] = kind
        return label

    def note_function(self, function: types.FunctionType) -> None:
        if classes.is_generated(function) or is_generic(function):
            return
        self.imports |= imports_of(function.__code__, function.__globals__.get("__package__"))
        self.words |= words_in(function.__code__) | short_texts(function.__defaults__ or ())
        for name, value in (globals_of(function) | enclosed_by(function)).items():
            if inspect.isroutine(value):
                # A bound method takes its object along.
                value = getattr(value, "__self__", type)
            if not isinstance(value, types.ModuleType | type):
                self.variables[name] = value


def _is_ours(value: object) -> bool:
    """Every task has the functions of `rebuild`, and each pickled function names several."""
    return type(value) is types.FunctionType and value.__globals__ is vars(rebuild)


def _reduce(value: Any, uses: Uses) -> Any:
    """What both picklers take apart. Returns `None` for all other values."""
    match value:
        case types.FunctionType() if not is_importable(value):
            return reduce_function(value, uses)
        case _ if isinstance(value, _CACHED) and not is_importable(value):
            return rebuild.cached, (value.__wrapped__, value.cache_parameters())
        case types.CellType():
            return rebuild.cell, ()
        case types.ModuleType():
            return importlib.import_module, (value.__name__,)
        case functools.cached_property():
            # In Python 3.11 it has a lock.
            return functools.cached_property, (value.func,), {"attrname": value.attrname}
        case os._Environ():
            # A copy would show workers every variable.
            return getattr, (os, "environ" if value is os.environ else "environb")
        case _ if value is sys.stdout or value is sys.stderr:
            return getattr, (sys, "stdout" if value is sys.stdout else "stderr")
        case random.SystemRandom():
            return random.SystemRandom, ()
        case _ if generators.is_generator(value):
            return _reduce_generator(value, uses)
        case _ if _writes_to_file(value):
            # What a call wrote to its copy would be lost.
            return rebuild.read_only, (value.copy(),)
    return None


def reduce_function(
    function: types.FunctionType, uses: Uses, *, with_globals: bool = True
) -> tuple[Any, ...]:
    """cloudpickle would separate the shared cells of functions."""
    if is_generic(function):
        cases = dict(vars(function)["registry"])
        return rebuild.generic, (function.__name__,), cases, None, None, rebuild.fill_generic
    # Functions that share globals or a variable here do so in the task too.
    about = {name: function.__globals__.get(name) for name in ("__name__", "__package__")}
    namespace = uses.namespaces.setdefault(id(function.__globals__), about)
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    used = globals_of(function) if with_globals else {}
    enclosed = enclosed_by(function)
    names = ("__name__", "__qualname__", "__module__", "__defaults__", "__kwdefaults__")
    state = (
        used,
        [(cells[name], value) for name, value in enclosed.items()],
        {name: getattr(function, name) for name in names} | vars(function),
        list(_submodules(function.__code__, [*used.values(), *enclosed.values()])),
    )
    parts = (function.__code__, namespace, cells)
    return rebuild.function, parts, state, None, None, rebuild.fill_function


def _reduce_generator(generator: object, uses: Uses) -> tuple[Any, ...] | None:
    for module, found in generators.of_modules().items():
        # A function such as `random.gauss` is a method of it.
        if generator is found:
            uses.imports.add(modules.Import(module))
            return generators.of_module, (module,)
    if not uses.is_shared:
        return None
    uses.imports.add(modules.Import(type(generator).__module__))
    names = (name for name, value in uses.variables.items() if value is generator)
    name = next(names, type(generator).__name__)
    return generators.arrive, (name, hex(id(generator)), pickle.dumps(generator, 5))


class NativePickler(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, uses: Uses) -> None:
        super().__init__(file, protocol=5)
        self._uses = uses

    def reducer_override(self, value: Any) -> Any:
        if _is_ours(value):
            return NotImplemented
        self._uses.note(value)
        if isinstance(value, types.CodeType):
            return rebuild.bytecode, _bytecode_of(value, value.co_filename)
        reduced = _reduce(value, self._uses) or super().reducer_override(value)
        match value, reduced:
            case type(), (make, args, state, *rest) if not is_importable(value):
                return rebuild.labelled, (self._uses.label(value), make, args), state, *rest
        return reduced


class SourcePickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, uses: Uses, version: str) -> None:
        """`version` is that of the sandbox's Python, such as `3.14`."""
        super().__init__(file, protocol=5)
        self._uses = uses
        self._version = version

    def reducer_override(self, value: Any) -> Any:
        if _is_ours(value):
            return NotImplemented
        self._uses.note(value)
        match value:
            case type() if not is_importable(value):
                return classes.reduce(value, self._uses.label(value))
            case types.CodeType():
                return self._reduce_code(value)
            case types.MethodType() if isinstance(value.__func__, types.FunctionType):
                # By its name, it might be looked up before its class has it.
                if value.__func__.__module__ == "__main__" or "<" in value.__func__.__qualname__:
                    return rebuild.method, (value.__func__, value.__self__)
            case staticmethod() | classmethod():
                return type(value), (value.__func__,)
            case property():
                return property, (value.fget, value.fset, value.fdel)
            case typing.TypeVar():
                return typing.TypeVar, (value.__name__,)
            case _ if type(value).__name__ == "ArrowStringArray":
                # pandas keeps text in pyarrow if that is installed, and the sandbox has none.
                texts = value.to_numpy(object, na_value=None)
                return sys.modules["pandas"].array, (texts, value.dtype.name)
        return search_trees.reduce(value) or _reduce(value, self._uses) or NotImplemented

    def _reduce_code(self, code: types.CodeType) -> tuple[Any, ...]:
        if found := sources.find(code):
            return rebuild.code, (found.source,)
        if self._version == modules.VERSION:
            return rebuild.bytecode, _bytecode_of(code, code.co_filename)
        raise CannotTravel(
            f"Python has kept no source of `{code.co_name}`: define it in a file or a notebook, "
            f"or use Python {self._version} or `Executor(native=True)`"
        )


@functools.lru_cache(maxsize=4096)
def _bytecode_of(code: types.CodeType, file: str) -> tuple[bytes, dict[int, str]]:
    numbers = {line for inner in sources.nested(code) for *_, line in inner.co_lines() if line}
    return marshal.dumps(code), {number: linecache.getline(file, number) for number in numbers}


@functools.lru_cache(maxsize=4096)
def words_in(code: types.CodeType) -> frozenset[str]:
    words = set()
    for inner in sources.nested(code):
        words |= short_texts(inner.co_names + inner.co_consts)
        if dis.opmap["MATCH_SEQUENCE"] in inner.co_code[::2]:
            words.add(SEQUENCE_PATTERN)
    return frozenset(words)


def short_texts(values: Iterable[object]) -> set[str]:
    return {value for value in values if type(value) is str and len(value) <= _WORD_CHARACTERS_MAX}


def _writes_to_file(value: Any) -> bool:
    """Whether it is a writable memmap, or a view of one."""
    numpy = sys.modules.get("numpy")
    if numpy and type(value) in (numpy.ndarray, numpy.memmap) and value.flags.writeable:
        while isinstance(value, numpy.ndarray):
            if isinstance(value, numpy.memmap) and value.mode in ("r+", "w+"):
                return True
            value = value.base
    return False


def is_generic(function: types.FunctionType) -> bool:
    """Whether `functools.singledispatch` has made it. Its cache cannot be pickled."""
    return function.__code__.co_qualname == "singledispatch.<locals>.wrapper"


def is_importable(value: Any) -> bool:
    if value.__module__ == "builtins":
        return True
    found: Any = sys.modules.get(value.__module__)
    if value.__module__ == "__main__" or getattr(found, "__spec__", None) is None:
        return False
    for name in value.__qualname__.split("."):
        found = getattr(found, name, None)
    return found is value


@functools.lru_cache(maxsize=4096)
def _names_in(code: types.CodeType, *operations: str) -> tuple[str, ...]:
    steps = (step for inner in sources.nested(code) for step in dis.get_instructions(inner))
    return tuple(step.argval for step in steps if step.opname in operations)


@functools.lru_cache(maxsize=4096)
def imports_of(code: types.CodeType, package: str | None) -> frozenset[modules.Import]:
    names = _names_in(code, "IMPORT_NAME")
    if names and (found := sources.find(code)) and isinstance(found.node.body, list):
        return frozenset(modules.imports_in(found.node.body, package))
    return frozenset(modules.Import(name, is_certain=False) for name in names if name)


def globals_of(function: types.FunctionType) -> dict[str, object]:
    names = _names_in(function.__code__, "LOAD_GLOBAL", "LOAD_NAME")
    return {name: function.__globals__[name] for name in names if name in function.__globals__}


def enclosed_by(function: types.FunctionType) -> dict[str, object]:
    values = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        try:
            values[name] = cell.cell_contents
        except ValueError:
            continue  # The enclosing function has not set it yet.
    return values


def _submodules(code: types.CodeType, values: list[object]) -> Iterator[types.ModuleType]:
    """After `import a.b`, a function names only `a`, though it needs `a.b` to be imported."""
    packages = [value for value in values if isinstance(value, types.ModuleType)]
    for package in packages:
        for name in _names_in(code, "LOAD_ATTR", "LOAD_METHOD"):
            module = sys.modules.get(f"{package.__name__}.{name}")
            if module and module not in packages:
                packages.append(module)
                yield module
