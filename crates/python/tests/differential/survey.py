"""Calls all public functions of a library with indices and counts, and collects the results."""

import contextlib
import importlib
import inspect
import io
import re
import warnings

import numpy as np

_LEFT_OUT = re.compile(
    r"""
    random|sample|shuffle|bootstrap|permutation|monte|multiscale  # random
    | empty|ndarray|byte|view|buffer|memory|info|show             # about memory or the machine
    | ^set(?!diff|xor)|^test$|save|load|dump|file|read_|plot|^hist$  # with effects
    | to_(?!numpy|frame|list)                                     # the same
    | unique_values|reciprocal|fill_value|^ids$|dlpack|dtypes     # differ between machines
    | boxcox|yeojohnson|ppcc|^freqs$|minimum_phase                # amplify the last bit of a float
    | cumfreq|relfreq|expectile|obrien                            # differ between scipy's versions
    | repeat|fit                                                  # too large or too slow
    """,
    re.VERBOSE,
)


def _arguments():
    """Small enough for any function, and large enough that a product exceeds 32 bits."""
    counts = np.bincount(np.arange(700_000) ** 2 % 13 % 7)[[0, 1, 2, 3, 5]]
    labels = np.array([3, 1, 2, 1, 0, 3])
    return {
        "counts": lambda: (counts.copy(),),
        "two counts": lambda: (counts.copy(), counts[::-1].copy()),
        "table of counts": lambda: (np.stack([counts[:2], counts[2:4]]),),
        "labels": lambda: (labels.copy(),),
        "two labels": lambda: (np.sort(labels), labels.copy()),
    }


def _numbers(value):
    """The arrays of numbers in a result. Those of 64 bits also show what a user would compute."""
    if isinstance(value, tuple | list):
        return [part for item in value for part in _numbers(item)]
    if hasattr(value, "toarray"):
        value = value.toarray()
    if hasattr(value, "to_numpy"):
        value = value.to_numpy()
    if type(value) in (int, float):
        return [np.array(float(value))]
    if not isinstance(value, np.ndarray | np.number) or value.dtype.kind not in "iuf":
        return []
    value = np.array(np.ma.filled(value, 0))
    return [value, (value + 100) * 10**8] if value.dtype.name in ("int32", "int64") else [value]


def _functions(module, wrapper):
    """Yields the names, and what calls them. Methods get their object from the first argument."""
    owner = getattr(module, wrapper) if wrapper else module
    for name in dir(owner):
        if name.startswith("_") or _LEFT_OUT.search(name):
            continue
        found = getattr(owner, name, None)
        if not callable(found) or inspect.isclass(found):
            continue
        if wrapper in (None, "ndarray"):
            yield name, found
        else:
            yield name, lambda first, *rest, found=found: found(owner(first), *rest)


def survey(module, wrapper=None):
    """Returns the numbers from each call that works, for a module or for the class `wrapper`."""
    results = {}
    arguments = _arguments()
    with warnings.catch_warnings(action="ignore"), contextlib.redirect_stdout(io.StringIO()):
        for name, function in _functions(importlib.import_module(module), wrapper):
            for kind, make in arguments.items():
                with contextlib.suppress(Exception):
                    results[f"{name}({kind})"] = _numbers(function(*make()))
    return {call: numbers for call, numbers in results.items() if numbers}
