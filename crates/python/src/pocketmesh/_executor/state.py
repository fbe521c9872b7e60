"""Pickles the present state of the user's modules, as far as a call's code can reach it.

The result is a list of steps for `_task/state.py`. specs/protocol/executor.md §5.
"""

import copyreg
import dataclasses
import enum
import io
import sys
import threading
from collections import defaultdict
from collections.abc import Iterable
from types import CodeType, FunctionType, ModuleType
from typing import Any

from .._async import AsyncClient
from .._errors import CannotTravel
from .._sync import Client
from .._task import misses, state
from . import classes, libraries, modules, origins, pickling
from .modules import top
from .origins import Origins, home_of
from .pickling import Uses, is_importable
from .reach import reach_of
from .roads import Road

_SET_BY_IMPORT = frozenset(
    """__annotations__ __builtins__ __cached__ __dict__ __doc__ __file__ __loader__ __name__
    __package__ __path__ __spec__""".split()
)
_PLAIN_METACLASSES = ("abc", "builtins", "typing")
"""The modules whose metaclasses leave the values of a class in its attributes."""
_LOCKS = {type(threading.Lock()): threading.Lock, type(threading.RLock()): threading.RLock}


class Snapshot:
    """Each value that it pickles may bring further code, and so further names."""

    def __init__(self, road: Road, known: Origins, uses: Uses) -> None:
        self.file = io.BytesIO()
        pickler: Any = road.pickler(self.file, uses)
        self._reduce_as_usual = pickler.reducer_override
        pickler.reducer_override = self._reduce
        self.pickler = pickler
        self._origins = known
        self._uses = uses
        self._seen: set[object] = set()
        self._attributes = {"__getattr__"}
        self._globals: defaultdict[str, set[str]] = defaultdict(set)
        self._sent: dict[str, set[str]] = {}
        self._libraries: dict[str, ModuleType] = {}
        self._classes: list[Any] = []
        self._computes_modules = False
        self._variable = ""

    def take(self) -> dict[str, set[str]]:
        """Writes all steps, and returns the names that they set in each module."""
        for name in self._origins.named:
            self._add_module(name)
            self._globals[name].update(_names_of(sys.modules.get(name), only_code=True))
        for name, names in self._origins.initialized.items():
            self._add_module(name)
            self._globals[name] |= names
        progress = None
        while progress != (progress := (len(self._seen), len(self._uses.met), self.file.tell())):
            self._follow()
        for name, sent in sorted(self._sent.items()):
            withheld = sorted(_names_of(sys.modules[name]) - sent)
            self._write(state.limit_module, sys.modules[name], (*sorted(sent),), (*withheld,))
        unknown = libraries.unknown_among(self._libraries)
        unknown = [library for library in unknown if not self._origins.obstacle(library)]
        for library in unknown:
            self._expect_settings(library)
        self._expect_setters(unknown)
        # The two refer to each other, and would keep the memo alive until the collector runs.
        del self.pickler.reducer_override
        self.pickler.dump(None)
        return self._sent

    def _expect_settings(self, library: str) -> None:
        changed = libraries.changed_places(library)
        read = libraries.compiled_variables(library)
        if changed or read:
            self._write(state.expect, library, changed, read)

    def _expect_setters(self, unknown: list[str]) -> None:
        for call, package in sorted(libraries.called_setters(unknown, self._libraries).items()):
            named = self._attributes.union(*self._globals.values())
            if call.module not in self._sent:
                self._write(state.expect_setter, package, call.name, call.name in named)

    def _follow(self) -> None:
        for key, value in list(self._uses.met.items()):
            if self._is_new(key):
                self._meet(value)
        imported = {wanted.name for wanted in self._uses.imports}
        for name in sorted(imported | self._origins.sent if self._computes_modules else imported):
            self._add_module(name)
        for name, sent in sorted(self._sent.items()):
            module = sys.modules[name]
            wanted = (self._attributes | self._globals[name]) & vars(module).keys()
            for attribute in sorted(wanted - sent - _SET_BY_IMPORT):
                sent.add(attribute)
                self._send(module, name, attribute, attribute)
        for name, library in sorted(self._libraries.items()):
            for attribute in sorted(self._attributes & vars(library).keys()):
                value = vars(library)[attribute]
                is_patch = isinstance(value, FunctionType) and self._origins.is_users(value)
                if is_patch and self._is_new((name, attribute)):
                    self._write(state.assign, library, attribute, value)
        if "__subclasses__" in self._attributes:
            for kind in self._classes:
                for subclass in kind.__subclasses__():
                    if self._is_new(("subclass", id(subclass))):
                        self._write(id, subclass)

    def _is_new(self, key: object) -> bool:
        is_new = key not in self._seen
        self._seen.add(key)
        return is_new

    def _meet(self, value: Any) -> None:
        """Is told of each function and class in the pickles, by name or by value."""
        if isinstance(value, FunctionType) and self._origins.is_users(value):
            self._read_function(value)
        if self._origins.is_own(str(value.__module__)) and is_importable(value):
            self._add_module(value.__module__)
            self._globals[value.__module__].add(top(value.__qualname__))
            if isinstance(value, type) and value.__module__ in self._sent:
                self._send_class(value)

    def _read_function(self, function: FunctionType) -> None:
        code = function.__code__
        self._read_code(code, home_of(function))
        for wanted in pickling.imports_of(code, function.__globals__.get("__package__")):
            self._add_module(wanted.name)
        values = pickling.globals_of(function) | pickling.enclosed_by(function)
        for name in reach_of(code).whole & values.keys():
            if type(module := values[name]) is ModuleType:
                self._globals[module.__name__].update(_names_of(module))

    def _read_code(self, code: CodeType, module: str) -> None:
        reach = reach_of(code)
        self._attributes |= reach.attributes
        self._globals[module] |= reach.globals
        if reach.computes_globals:
            self._globals[module] |= _names_of(sys.modules.get(module))
        self._computes_modules |= reach.computes_modules
        self._uses.words |= pickling.words_in(code)

    def _add_module(self, name: str) -> None:
        if not (name and self._is_new(name)):
            return
        module = sys.modules.get(name)
        if not self._origins.is_own(name):
            if module and top(name) not in modules.NEVER_SENT:
                self._libraries[name] = module
        elif not self._origins.obstacle(name):
            self._add_module(name.rpartition(".")[0])
            if module:
                self._sent[name] = set()
            elif code := origins.code_of(name):
                # Its import in the task will read the present globals of the others.
                self._write(state.forget_module, name)
                self._read_code(code, name)
                for wanted in modules.imports_of_own(name):
                    self._add_module(wanted.name)

    def _send_class(self, kind: type) -> None:
        self._classes.append(kind)
        # The task has these already, but they may have state too.
        self._uses.met.update((id(other), other) for other in (*kind.__mro__, type(kind)))
        for name, value in vars(kind).items():
            if self._is_state(kind, name, value):
                self._send(kind, kind.__module__, name, f"{kind.__qualname__}.{name}")
        self._write(state.limit_class, kind, tuple(vars(kind)))
        for method in ("__init__", "__new__"):
            if classes.is_generated(vars(kind).get(method)) and not issubclass(kind, enum.Enum):
                self._write(state.set_defaults, kind, method, _defaults_of(getattr(kind, method)))
        for field in dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ():
            if isinstance(field.default_factory, FunctionType | type):
                self._uses.met[id(field.default_factory)] = field.default_factory
        if issubclass(kind, enum.Enum):
            self._send_members(kind)
        elif type(kind).__module__ not in _PLAIN_METACLASSES or hasattr(kind, "__attrs_attrs__"):
            # A library has built it from what the import found, and we cannot replace that.
            self._write(misses.unforgive)

    def _send_members(self, kind: type[enum.Enum]) -> None:
        plain = [member for member in kind if type(member.value) in (int, float, str)]
        values = tuple((member.name, member.value) for member in plain)
        self._write(state.compare_members, kind, values)
        for member in kind:
            for name, value in vars(member).items():
                if not name.endswith("_"):
                    self._write(state.assign, member, name, value)

    def _is_state(self, kind: type, name: str, value: object) -> bool:
        """False for what Python, a metaclass or a library's decorator makes for each class."""
        if name in classes.MADE_BY_PYTHON or classes.is_generated(value):
            return False
        if issubclass(kind, enum.Enum) and name in kind.__members__:
            return False
        if any(map(self._origins.is_users, state.innermost(value))):
            return True
        is_special = name.startswith("_") and name.endswith("_")
        is_foreign = type(value).__module__ != "builtins" and not self._origins.is_users(value)
        return not (is_special or (is_foreign and hasattr(type(value), "__get__")))

    def _send(self, owner: object, module: str, name: str, path: str) -> None:
        value = vars(owner)[name]
        self._variable = f"{module}.{path}"
        # A private method has another name in its class.
        written = path.replace(f"._{getattr(owner, '__name__', '').lstrip('_')}__", ".__")
        if not self._origins.is_as_imported(value, module, written):
            if not (callable(value) or isinstance(value, ModuleType)):
                self._uses.variables[self._variable] = value
            self._write(state.assign, owner, name, value)
            return
        attributes = []
        for function in state.innermost(value):
            origins.refuse_if_edited(function, sys.modules[module])
            self._read_function(function)
            attributes.append((*_defaults_of(function), *vars(function).items()))
        self._write(state.keep_function, owner, name, state.shape(value), tuple(attributes))

    def _write(self, *step: object) -> None:
        try:
            self.pickler.dump(step)
        except CannotTravel:
            raise
        except Exception as error:
            raise CannotTravel(self._advice(repr(error))) from None

    def _reduce(self, value: Any) -> Any:
        """A value that cannot travel must fail only the calls that do use it."""
        if make := _LOCKS.get(type(value)):
            return make, ()
        if value is vars(dataclasses)["_HAS_DEFAULT_FACTORY"]:
            return getattr, (dataclasses, "_HAS_DEFAULT_FACTORY")
        if obstacle := self._obstacle(value):
            return state.Withheld, (self._advice(obstacle),)
        if isinstance(value, FunctionType) and self._goes_by_value(value):
            self._uses.met[id(value)] = value
            has_module = home_of(value) in self._sent
            if not has_module:
                self._uses.note_function(value)
            return pickling.reduce_function(value, self._uses, with_globals=not has_module)
        try:
            reduced = self._reduce_as_usual(value)
            if reduced is not NotImplemented or isinstance(value, type | FunctionType):
                return reduced
            table = getattr(self.pickler, "dispatch_table", copyreg.dispatch_table)
            return table[type(value)](value) if type(value) in table else value.__reduce_ex__(5)
        except CannotTravel:
            raise
        except Exception as error:
            return state.Withheld, (self._advice(str(error)),)

    def _goes_by_value(self, function: FunctionType) -> bool:
        """Its name may lead to it here, and to the function that it has replaced in the task."""
        module = str(function.__module__)
        if not (self._origins.is_users(function) or self._origins.is_own(module)):
            return False
        is_same = self._origins.is_as_imported(function, module, function.__qualname__)
        return not (is_same and is_importable(function))

    def _obstacle(self, value: Any) -> str | None:
        if isinstance(value, ModuleType):
            return self._origins.obstacle(value.__name__)
        if isinstance(value, Client | AsyncClient):
            # It may hold the daemon's token.
            return "a task cannot use pocketmesh"
        code = value if isinstance(value, type | FunctionType) else type(value)
        return self._origins.obstacle(code.__module__) if is_importable(code) else None

    def _advice(self, obstacle: str) -> str:
        return (
            f"a call uses `{self._variable}`, which cannot be sent ({obstacle}): make it inside "
            "the function, or in `initializer=`"
        )


def _defaults_of(function: FunctionType) -> tuple[tuple[str, object], ...]:
    return tuple((name, getattr(function, name)) for name in ("__defaults__", "__kwdefaults__"))


def _names_of(module: ModuleType | None, *, only_code: bool = False) -> set[str]:
    items: Iterable[tuple[str, object]] = vars(module).items() if module else ()
    return {
        name
        for name, value in items
        if not name.startswith("__") and (callable(value) or not only_code)
    }
