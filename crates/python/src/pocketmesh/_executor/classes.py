"""Takes a class apart, so that another version of Python can make it again."""

import dataclasses
import enum
import inspect
import sys
import types
import typing
from typing import Any

from .._task import rebuild

# Python makes these for each class. Annotations would bring along modules that no task needs.
MADE_BY_PYTHON = frozenset(
    """__abstractmethods__ __annotate_func__ __annotations__ __annotations_cache__ __dict__
    __dataclass_fields__ __dataclass_params__ __orig_bases__ __parameters__ __slotnames__ __slots__
    __type_params__ __weakref__ _abc_impl""".split()
)
_FIELD_OPTIONS = ("default", "default_factory", "init", "repr", "hash", "compare", "kw_only")
_DATACLASS_OPTIONS = ("init", "repr", "eq", "order", "unsafe_hash", "frozen")


def reduce(kind: Any, label: str) -> tuple[Any, ...]:
    """Like `__reduce__`. Results name the class by its label."""
    if typing.is_typeddict(kind):
        return getattr, (sys.modules["builtins"], "dict")
    attributes = {
        name: value
        for name, value in vars(kind).items()
        if name not in MADE_BY_PYTHON and not is_generated(value)
    }
    bases = vars(kind).get("__orig_bases__", kind.__bases__)
    body = {"__module__": kind.__module__, "__qualname__": kind.__qualname__}
    if issubclass(kind, enum.Enum):
        body |= {name: member.value for name, member in kind.__members__.items()}
        # Names such as `_member_map_` belong to this version's `enum`.
        attributes = {
            name: value
            for name, value in attributes.items()
            if inspect.isroutine(value) or isinstance(value, property)
            if name not in body and not (name[0] == name[-1] == "_" != name[1])
        }
        if "__init__" in attributes:
            body["__init__"] = attributes["__init__"]
    make: tuple[Any, ...] = rebuild.skeleton, (label, type(kind), kind.__name__, bases, body)
    if tuple in kind.__bases__ and "_fields" in attributes:
        defaults = list(kind._field_defaults.values())
        make = rebuild.named_tuple, (label, kind.__name__, kind._fields, defaults)
        attributes = {key: item for key, item in attributes.items() if key not in kind._fields}
    attributes["__pocketmesh__"] = label
    if is_generated(vars(kind).get("__setstate__")):
        attributes["__setstate__"] = rebuild.set_fields
    fields, options = _dataclass_of(kind)
    return *make, (attributes, fields, options), None, None, rebuild.fill_class


def _dataclass_of(kind: Any) -> tuple[list[object], dict[str, bool] | None]:
    """The fields and options of a class, if it was declared as a dataclass."""
    if "__dataclass_params__" not in vars(kind):
        return [], None
    stored = dataclasses.fields(kind)
    parameters = inspect.signature(kind.__init__).parameters
    fields: list[object] = []
    for name, field in kind.__dataclass_fields__.items():
        if field in stored or name in parameters:
            given = {key: getattr(field, key) for key in _FIELD_OPTIONS}
            given = {key: item for key, item in given.items() if item is not dataclasses.MISSING}
            fields.append((name, field not in stored, given | {"metadata": dict(field.metadata)}))
    return fields, {key: getattr(kind.__dataclass_params__, key) for key in _DATACLASS_OPTIONS}


def is_generated(value: Any) -> bool:
    """Whether the standard library has put it into a class, and will do so again in the task."""
    if isinstance(value, types.MemberDescriptorType | types.GetSetDescriptorType):
        return True
    if isinstance(value, staticmethod | classmethod):
        value = value.__func__
    if not isinstance(value, types.FunctionType):
        return False
    function = inspect.unwrap(value)
    if not isinstance(function, types.FunctionType):
        return False
    home = function.__globals__.get("__name__", "")
    return (
        home in ("collections", "dataclasses", "enum", "typing")
        or home.startswith("namedtuple_")
        or function.__code__.co_qualname.startswith("__create_fn__")
    )
