"""Makes a stranger's model of scikit-learn safe to use, or refuses it.

specs/protocol/executor.md §7.

scikit-learn trusts a model's state: it passes arrays to compiled loops, calls methods by their
names, and opens paths. So each such part is checked here, or made anew.
"""

import collections
import dis
import enum
import functools
import inspect
import types
from collections.abc import Callable
from typing import Any

import numpy
import scipy.sparse
import sklearn

from .._task.catalogue import SKLEARN_VERSION, has_class
from .._task.instances import is_library_model, is_model
from . import trees
from .arrays import checked, indices
from .modules import top
from .trees import require, width

_LIBRARIES = ("builtins", "numpy", "pandas", "scipy", "sklearn")

_JOBS_MAX = 1024
"""A model starts this many processes or threads."""

_RESPONSES = {"predict", "predict_proba", "predict_log_proba", "decision_function", "drop", None}

# With `warm_start`, their `fit` hands old state to compiled code, whatever the new data's shape.
_NO_WARM_START = {"BaseGradientBoosting", "BaseHistGradientBoosting", "BaseSGD", "ElasticNet"}


def restore(model: Any) -> None:
    """The models inside it have been restored already."""
    if not sklearn.__version__.startswith(f"{SKLEARN_VERSION}."):
        raise ValueError(
            f"a model needs scikit-learn {SKLEARN_VERSION}, and you have {sklearn.__version__}: "
            "install that version, or use `Executor(native=True)`"
        )
    bases = {it.__name__ for it in type(model).__mro__ if it.__module__.startswith("sklearn.")}
    try:
        _check_parts(vars(model), set())
        _check_settings(model, bases)
        for base, attribute, restore_fitted in _FITTED:
            if base in bases and attribute in vars(model):
                restore_fitted(model)
    except Exception as error:
        raise ValueError(f"a `{type(model).__name__}` is not safe to use: {error}") from None


def _check_parts(part: Any, seen: set[int]) -> None:
    """A table could pose as a step of a pipeline, and its `transform` calls methods by name."""
    kind: type = type(part)
    require(kind.__name__ not in ("DataFrame", "Series"), "it holds a table of pandas")
    if _is_record(kind) and id(part) not in seen:
        seen.add(id(part))
        for name, item in getattr(part, "__dict__", {}).items():
            if name not in _own_attributes(kind):
                _check_parts(item, seen)
    items: Any = ()
    if isinstance(part, dict):
        items = (*part, *part.values())
    elif isinstance(part, list | tuple | set | frozenset | collections.deque):
        items = part
    elif isinstance(part, functools.partial):
        items = part.keywords.values()
    elif kind.__module__.startswith(("numpy", "pandas")) and hasattr(part, "dtype"):
        items = numpy.asarray(part).flat if part.dtype.name == "object" else ()
    for item in items:
        if type(item) not in (str, int, float):
            _check_parts(item, seen)


@functools.lru_cache
def _is_record(kind: type) -> bool:
    """Whether a forger can give it any attributes, and `restore` has not seen them."""
    if is_model(kind) and any(map(is_library_model, kind.__mro__)):
        return False
    if issubclass(kind, types.SimpleNamespace | BaseException) or has_class(kind):
        return True
    return top(kind.__module__) not in _LIBRARIES and not issubclass(kind, type | enum.Enum)


@functools.lru_cache
def _own_attributes(kind: type) -> set[str]:
    """Those that the user's methods set may be tables. Others could only be meant for a library."""
    own_bases = (base for base in kind.__mro__ if top(base.__module__) not in _LIBRARIES)
    return {
        instruction.argval
        for base in own_bases
        for method in filter(inspect.isfunction, vars(base).values())
        for instruction in dis.get_instructions(inspect.unwrap(method))
        if instruction.opname == "STORE_ATTR"
    }


def _check_settings(model: Any, bases: set[str]) -> None:
    from sklearn.utils._param_validation import validate_parameter_constraints

    state = vars(model)
    constraints = getattr(type(model), "_parameter_constraints", {})
    validate_parameter_constraints(constraints, state, type(model).__name__)
    require(state.get("memory") is None, "its `memory` names a folder")
    require(state.get("input", "content") == "content", "its `input` would open files")
    require((state.get("n_jobs") or 1) <= _JOBS_MAX, "its `n_jobs` is huge")
    require(not (bases & _NO_WARM_START and state.get("warm_start")), "it has `warm_start` set")
    for attribute in ("param_grid", "param_distributions"):
        grids = state.get(attribute, [])
        for grid in [grids] if isinstance(grids, dict) else grids:
            settings = {name.rpartition("__")[2] for name in grid}
            require(not settings & {"memory", "input"}, "its next `fit` would open files")
    for attribute in ("stack_method_", "_response_method"):
        names = state.get(attribute, ())
        names = names if type(names) in (list, tuple) else [names]
        require(set(names) <= _RESPONSES, "it names a method that predicts nothing")


def _support_vectors(model: Any) -> None:
    """libsvm takes all lengths from `support_` and `_n_support`."""
    require(type(model.kernel) is str, "its `kernel` is a function")
    flags = (model._sparse, model._effective_probability)
    require(set(map(type, flags)) <= {bool, numpy.bool_}, "a flag is no `bool`")
    vectors = len(indices(model.support_, model.shape_fit_[0]))
    classes = len(checked(model._n_support, "i", (None,)))
    if model._impl in ("c_svc", "nu_svc"):
        is_whole = classes >= 2 and indices(model._n_support, vectors + 1).sum() == vectors
    else:
        is_whole = classes == 2
    require(is_whole, "its classes do not fit its support vectors")
    pairs = classes * (classes - 1) // 2
    checked(model._intercept_, "f", (pairs,))
    has_probabilities = model._effective_probability or len(model._probA)
    for sigmoid in (model._probA, model._probB):
        checked(sigmoid, "f", (pairs if has_probabilities else 0,))
    if model._sparse:
        require(model.kernel != "precomputed", "its precomputed kernel is sparse")
        for matrix in (model.support_vectors_, model._dual_coef_):
            require(scipy.sparse.issparse(matrix) and matrix.format == "csr", "it is not sparse")
        require(model.support_vectors_.shape == (vectors, width(model)), "it lacks vectors")
        checked(model._dual_coef_.data, "f", ((classes - 1) * vectors,))
        return
    checked(model._dual_coef_, "f", (classes - 1, vectors))
    if model.kernel == "precomputed":
        indices(model.support_, width(model))
    elif vectors:
        checked(model.support_vectors_, "f", (vectors, width(model)))


def _centres(model: Any) -> None:
    from sklearn.utils._openmp_helpers import _openmp_effective_n_threads

    checked(model.cluster_centers_, "f", (model.n_clusters, width(model)))
    if hasattr(model, "_counts"):
        checked(model._counts, "f", (model.n_clusters,))
    model._n_threads = _openmp_effective_n_threads()


def _sgd_weights(model: Any) -> None:
    """`partial_fit` writes into the weights."""
    for name in ("coef_", "_standard_coef", "_average_coef"):
        if (weights := vars(model).get(name)) is not None:
            fits = checked(weights, "f").size and weights.shape[-1] == width(model)
            require(fits, "its weights do not fit its features")


def _neighbours(model: Any) -> None:
    """Fitting only sorts the points into a tree, which is simpler to repeat than to check."""
    points = _points(model, model._fit_X)
    names = {
        key: vars(model)[key] for key in ("classes_", "feature_names_in_") if key in vars(model)
    }
    targets = None
    if "_y" in vars(model):
        targets = checked(model._y, "biufO")
        require(targets.size, "it has no targets")
    model._fit(points, targets)
    if isinstance(model, sklearn.base.ClassifierMixin):
        require(len(names["classes_"]) == len(model.classes_), "its labels do not fit its classes")
        require(model.n_neighbors <= points.shape[0], "it has too few points")
    vars(model).update(names)


def _density(model: Any) -> None:
    points, weights = model.tree_
    state = dict(vars(model))
    weights = None if weights is None else checked(weights, "f")
    sklearn.neighbors.KernelDensity.fit(model, _points(model, points), sample_weight=weights)
    vars(model).update(state, tree_=model.tree_)


def _points(model: Any, points: Any) -> Any:
    require(type(model.metric) is str, "its `metric` is a function")
    require(not model.metric_params, "its `metric_params` cannot be checked")
    require(model.metric != "haversine" or points.shape[1] == 2, "haversine needs two columns")
    is_sparse = scipy.sparse.issparse(points) and points.format == "csr"
    return points if is_sparse else checked(points, "biuf", (None, None))


def _isotonic(model: Any) -> None:
    steps = checked(model.X_thresholds_, "f", (None,))
    model._build_f(steps, checked(model.y_thresholds_, "f", steps.shape))


def _linear_loss(model: Any) -> None:
    checked(model.coef_, "f", (width(model),))
    model._base_loss = model._get_loss()


# A base class, the attribute without which it reaches no compiled code, and what to do then.
_FITTED: list[tuple[str, str, Callable[[Any], None]]] = [
    ("BaseDecisionTree", "tree_", trees.decision_tree),
    ("BaseGradientBoosting", "estimators_", trees.boosting),
    ("BaseHistGradientBoosting", "_predictors", trees.histogram_boosting),
    ("_BinMapper", "bin_thresholds_", trees.bins),
    ("BaseLibSVM", "support_vectors_", _support_vectors),
    ("_BaseKMeans", "cluster_centers_", _centres),
    ("BaseSGD", "coef_", _sgd_weights),
    ("NeighborsBase", "_fit_X", _neighbours),
    ("KernelDensity", "tree_", _density),
    ("IsotonicRegression", "f_", _isotonic),
    ("_GeneralizedLinearRegressor", "_base_loss", _linear_loss),
]
