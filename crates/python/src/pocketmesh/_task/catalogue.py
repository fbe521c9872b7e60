"""The classes and functions of scipy and scikit-learn that a result may name.

The requester enforces these lists. A task reads them only to fail with a better message. Before you
add a name or raise the version, read specs/protocol/executor.md §7.
"""

import re

SKLEARN_VERSION = "1.9"
"""The version whose compiled code `_executor/models.py` guards."""

_RECORDS = r"""
    scipy\.(stats|optimize|integrate|_lib)[.\w]*:\w*Results?
  | scipy\.integrate\._ivp\.\w+:(OdeSolution|\w+DenseOutput)
  | sklearn\.utils\._bunch:Bunch
"""

_MODEL_PARTS = r"""sklearn\.(
    calibration:_CalibratedClassifier
  | compose\._column_transformer:make_column_selector
  | ensemble\._hist_gradient_boosting\.predictor:TreePredictor
  | gaussian_process\.kernels:\w+
  | metrics\._scorer:_\w*Scorer
  | model_selection\._split:\w+
  | neural_network\._stochastic_optimizers:\w+
  | utils\._metadata_requests:(Method)?MetadataRequest
)"""

_ESTIMATOR_MODULES = r"""
    sklearn\.(?!conftest|datasets|externals|tests|utils)[a-z]\w+
    (\._[a-z]\w+(\.binning|\.glm|\.gradient_boosting)? | \.image | \.text)?
"""

# These hand their state to compiled code, and we have no checks for it.
_UNCHECKED = {"Birch", "BisectingKMeans", "HDBSCAN", "RadiusNeighborsClassifier"}

# A forged model can call these with any arguments.
_FUNCTIONS = r"""
    builtins:(bool|int|float|complex|str|object)
  | numpy:(bool|number|integer|floating|object_|(u?int|float|complex)\d+)
  | numpy:(mean|median|min|max|absolute|sqrt|cbrt|square|exp|expm1|log|log1p|log2|log10|sin|cos)
  | sklearn\.feature_selection\._\w+:(chi2|(f|r|mutual_info)_(classif|regression))
  | sklearn\.metrics(\.cluster)?\._\w+:[a-z]\w*_(score|error|loss|deviance|corrcoef)
  | sklearn\.utils\.validation:check_array
"""


def label(kind: type) -> str:
    """How a result names a class. One that has travelled as source knows its label."""
    return str(vars(kind).get("__pocketmesh__", f"{kind.__module__}:{kind.__qualname__}"))


def has_class(kind: type) -> bool:
    if _matches(_RECORDS, label(kind)) or _matches(_MODEL_PARTS, label(kind)):
        return True
    is_estimator = "sklearn.base:BaseEstimator" in map(label, kind.__mro__)
    return is_estimator and has_estimators(kind.__module__) and kind.__name__ not in _UNCHECKED


def has_estimators(module: str) -> bool:
    return _matches(_ESTIMATOR_MODULES, module)


def has_function(name: str) -> bool:
    return _matches(_FUNCTIONS, name)


def _matches(pattern: str, text: str) -> bool:
    return len(text) < 200 and bool(re.fullmatch(pattern, text, re.VERBOSE))
