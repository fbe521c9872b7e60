"""Takes objects apart that consist of their attributes. `_executor/instances.py` builds them."""

import functools
import sys
import types
from collections.abc import Callable
from typing import Any

from . import catalogue
from .site import IS_GUARDED, PACKAGES, SITE

_RUNTIME_PACKAGES = {"dateutil", "joblib", "narwhals", "numpy", "pandas", "scipy", "sklearn"}

_CONTAINERS = (dict, list, tuple)
_STATELESS_MODULES = ("abc", "collections.abc", "typing")

# Compiled parts of models, which the requester makes anew.
_REBUILT = {"_base_loss", "_loss", "_loss_function_", "_tree", "f_"}


@functools.lru_cache
def _is_own(kind: type) -> bool:
    package = kind.__module__.partition(".")[0]
    # A module of the user's may have the name of one of Python's, such as `statistics`.
    spec = getattr(sys.modules.get(kind.__module__), "__spec__", None)
    was_sent = str(spec and spec.origin).startswith(f"{SITE}/")
    return "__pocketmesh__" in vars(kind) or not (
        "<locals>" in kind.__qualname__
        or ((IS_GUARDED or package in sys.stdlib_module_names) and not was_sent)
        or package in _RUNTIME_PACKAGES
        or package in PACKAGES
    )


def is_plain(kind: type, is_own: Callable[[type], bool] = _is_own) -> bool:
    """Whether attributes describe an object, and only known code will read them."""
    # A finaliser would run with the stranger's values.
    if hasattr(kind, "__del__"):
        return False
    if not is_own(kind):
        return catalogue.has_class(kind)
    if hasattr(kind, "__dataclass_fields__") and not is_model(kind):
        return True
    return not {"__reduce__", "__reduce_ex__"} & vars(kind).keys() and all(
        base in (object, *_CONTAINERS)
        or base.__module__ in _STATELESS_MODULES
        or (base.__module__.startswith("sklearn.") and base.__name__.endswith("Mixin"))
        or is_plain(base, is_own)
        for base in kind.__bases__
    )


def is_model(kind: type) -> bool:
    """Whether it is an estimator of scikit-learn or a part of one, or inherits from these."""
    homes = (base.__module__ for base in kind.__mro__ if base.__name__ != "Bunch")
    return any(home.startswith("sklearn.") for home in homes)


def has_identity(kind: Any) -> bool:
    """Whether it is a class of the user's whose objects differ from their copies."""
    by_identity = kind.__eq__ is object.__eq__ and kind.__hash__ is object.__hash__
    return by_identity and not is_model(kind) and not kind.__module__.startswith("scipy.")


def container(kind: type) -> Any:
    return next((base for base in _CONTAINERS if issubclass(kind, base)), None)


def contents(value: Any) -> object:
    """The items of an object that is also a container, whatever its own `__iter__` yields."""
    base = container(type(value))
    return base and base(dict.items(value) if base is dict else base.__iter__(value))


def attributes(value: object) -> dict[str, Any]:
    kind = type(value)
    found = dict(getattr(value, "__dict__", {}))
    for base in kind.__mro__:
        for name, slot in vars(base).items() if "__slots__" in vars(base) else ():
            if isinstance(slot, types.MemberDescriptorType) and hasattr(value, name):
                found[name] = getattr(value, name)
    # Python's own, such as the `__orig_class__` of a `Box[int]()`. The reader refuses them.
    found = {name: item for name, item in found.items() if not name.startswith("__")}
    if kind.__module__.startswith("scipy.") and "_xp" in found:
        found["_xp"] = None
    if is_model(kind) and any(map(is_library_model, kind.__mro__)):
        return {name: _model_part(name, item) for name, item in found.items()}
    return found


def is_library_model(kind: type) -> bool:
    """False for `BaseEstimator` and the mixins, which read no state."""
    return kind.__module__ != "sklearn.base" and catalogue.has_class(kind)


def _model_part(name: str, part: Any) -> object:
    match name, type(part).__name__:
        case "tree_", "Tree":
            state = part.__getstate__()
            return state["nodes"], state["values"], part.n_classes, part.max_depth
        case "tree_", "KDTree" | "BallTree":
            points, *_, weights = part.__getstate__()
            return points, weights
    is_library = part.__class__.__module__.startswith(("sklearn.", "scipy."))
    return None if name in _REBUILT and (is_library or callable(part)) else part
