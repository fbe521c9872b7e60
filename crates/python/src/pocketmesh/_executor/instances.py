"""Builds objects from attributes that a stranger chose, and runs no constructor of the user's."""

import dataclasses
import functools
import importlib
import sys
import types
from typing import Any

from .._task import catalogue, instances
from .modules import top

_SCIPY_PACKAGES = ("scipy.integrate", "scipy.optimize", "scipy.stats")
_METHOD_DESCRIPTORS = (classmethod, functools.partialmethod, functools.singledispatchmethod)


@dataclasses.dataclass
class Classes:
    """The classes that a result may name: what the calls took along, and the catalogue."""

    sent: dict[str, type] = dataclasses.field(default_factory=dict)
    own_modules: set[str] = dataclasses.field(default_factory=set)
    libraries: set[str] = dataclasses.field(default_factory=set)
    """Top-level modules, of which exceptions, enums and named tuples come back."""

    def find(self, label: str, base: type) -> Any:
        """With `object` as the base, the class must be plain."""
        module = label.partition(":")[0]
        found = self.sent.get(label)
        is_library = top(module) in self.libraries or top(module) in ("scipy", "sklearn")
        if module in self.own_modules or module == "builtins" or is_library:
            found = look_up(label)
            # A module's imports are not its own.
            if not isinstance(found, type) or found.__module__ != module:
                found = None
        # A finaliser would run with the stranger's values.
        if found and issubclass(found, base) and not hasattr(found, "__del__"):
            if base is not object or instances.is_plain(found, self._is_own):
                return found
        raise ValueError(
            f"the class `{label}` is not one of your code here: import it, or return a dict"
        )

    def _is_own(self, kind: type) -> bool:
        # Another thread may be adding to `sent`.
        return kind.__module__ in self.own_modules or kind in list(self.sent.values())


def look_up(label: str) -> Any:
    """Imports only modules of the catalogue, which a call may have imported in its body."""
    module, _, path = label.partition(":")
    if module not in sys.modules:
        package = ".".join(module.split(".")[:2])
        if catalogue.has_estimators(module) or module == "numpy":
            importlib.import_module(module)
        elif package in (*_SCIPY_PACKAGES, "sklearn.utils") or catalogue.has_estimators(package):
            importlib.import_module(package)
    found: Any = sys.modules.get(module)
    for name in path.split("."):
        # `getattr` could run a module's lazy imports.
        found = vars(found).get(name) if isinstance(found, type | types.ModuleType) else None
    return found


def build(kind: Any, contents: Any, attributes: dict[Any, Any]) -> object:
    base = instances.container(kind)
    if base is None:
        value = object.__new__(kind)
    elif type(contents) is base and len(contents) == len(getattr(kind, "_fields", contents)):
        value = base.__new__(kind, contents)
        if base is not tuple:
            base.__init__(value, contents)
    else:
        raise ValueError(f"a `{kind.__name__}` has the wrong items")
    if top(kind.__module__) == "scipy" and "_xp" in attributes:
        # A test's result keeps the library of its arrays. No result may name a module.
        attributes["_xp"] = importlib.import_module("numpy")
    fill(value, attributes)
    check_fields(value)
    if instances.is_model(kind) and any(map(instances.is_library_model, kind.__mro__)):
        from . import models

        models.restore(value)
    return value


def fill(value: object, attributes: dict[Any, Any]) -> None:
    """Calls no setter, and hides neither a method nor a constant of a library."""
    kind = type(value)
    fields = getattr(kind, "__dataclass_fields__", ())
    for name, item in attributes.items():
        owner = next((base for base in kind.__mro__ if name in vars(base)), None)
        if type(name) is not str or name[:2] == "__":
            raise ValueError(f"a `{kind.__name__}` has an attribute with a reserved name")
        if owner and isinstance(vars(owner)[name], types.MemberDescriptorType):
            object.__setattr__(value, name, item)
        elif owner is None or name in fields or _may_hide(owner, vars(owner)[name]):
            vars(value)[name] = item
        else:
            raise ValueError(f"an attribute would hide `{kind.__name__}.{name}`")


def _may_hide(owner: type, member: object) -> bool:
    # These keep their values in the object, under their own names.
    if hasattr(member, "__set__") or isinstance(member, functools.cached_property):
        return True
    if top(owner.__module__) == "sklearn":
        # Flags are defaults of parameters. Other constants choose the code that runs.
        return isinstance(member, bool)
    # Any other descriptor is a lazy attribute of the user's own making.
    is_method = callable(member) or isinstance(member, _METHOD_DESCRIPTORS)
    return not (is_method and hasattr(member, "__get__"))


def check_fields(value: Any) -> None:
    for field in dataclasses.fields(value) if dataclasses.is_dataclass(value) else ():
        if field.init and not hasattr(value, field.name):
            raise ValueError(f"a `{type(value).__name__}` lacks the field `{field.name}`")
