"""Takes the values of numpy and scipy apart.

`_executor/arrays.py` and `_executor/science.py` build them again.
"""

import sys
from typing import Any

Parts = tuple[object, ...] | None
"""The name of a form and its parts, or `None` if the value has no form."""

SERIES = ("Polynomial", "Chebyshev", "Legendre", "Laguerre", "Hermite", "HermiteE")
SPLINES = ("PPoly", "CubicSpline", "CubicHermiteSpline", "PchipInterpolator")


def of_numpy(value: Any) -> Parts:
    """Arrays of numbers and scalars are in `plain`, which the warm-up has compiled."""
    import numpy

    match type(value).__name__:
        case "ndarray":
            return "objects", value.shape, list(value.flat)
        case "matrix" | "recarray" as name:
            return name, numpy.asarray(value)
        case "MaskedArray":
            # The default, 999999, need not fit the array's type.
            is_default = numpy.array_equal(value.fill_value, numpy.ma.default_fill_value(value))
            fill = None if is_default else value.fill_value
            return "masked", value.data, value.mask, fill, bool(value.hardmask)
        case "MaskedConstant":
            return ("masked",)
        case "poly1d":
            return "poly1d", value.coeffs, value.variable
        case name if name in SERIES:
            return name, value.coef, value.domain, value.window, value.symbol
        case "RandomState" if value.get_state(legacy=False)["bit_generator"] == "MT19937":
            return "RandomState", *value.get_state()[1:]
        case "Generator" if type(value.bit_generator) is numpy.random.PCG64:
            seed: Any = value.bit_generator.seed_seq
            entropy = numpy.ravel(numpy.array(seed.entropy, object))
            words = [list(map(int, numbers)) for numbers in (entropy, seed.spawn_key)]
            state = value.bit_generator.state
            return "Generator", state, *words, seed.pool_size, seed.n_children_spawned
        case _ if isinstance(value, numpy.dtype):
            return "dtype", numpy.empty(0, value)
    return None


def of_scipy(value: Any) -> Parts:
    import numpy

    name = type(value).__name__
    match name.split("_"):
        case ["csr" | "csc" | "lil" | "dok" as layout, "array" | "matrix"]:
            rows = value if layout == "csc" else value.tocsr()
            return name, tuple(map(int, value.shape)), rows.data, [rows.indices, rows.indptr]
        case ["coo", "array" | "matrix"]:
            return name, tuple(map(int, value.shape)), value.data, list(value.coords)
        case ["dia", "array" | "matrix"]:
            return name, tuple(map(int, value.shape)), value.data, [value.offsets]
        case ["LbfgsInvHessProduct"]:
            return name, value.sk, value.yk
        case ["BSpline"]:
            weights = numpy.moveaxis(value.c, 0, value.axis)
            return name, value.t, weights, value.k, value.extrapolate, value.axis
        case _ if name in SPLINES:
            weights = numpy.moveaxis(value.c, (0, 1), (value.axis, value.axis + 1))
            return name, weights, value.x, value.extrapolate, value.axis
        case ["EmpiricalDistributionFunction"]:
            return name, value.quantiles, value.probabilities, value._n, value._d, value._kind
        case ["FitResult"] if _is_standard(value._dist):
            outcome = numpy.array(value.params), bool(value.success), value.message
            return "fit", value._dist.name, value._data, *outcome
        case ["FitParams"]:
            return "fit", " ".join(value._fields), tuple(value)
        case ["rv", _, "frozen"] if _is_standard(value.dist):
            return "distribution", value.dist.name, value.args, value.kwds
    return None


def _is_standard(family: Any) -> bool:
    return type(getattr(sys.modules["scipy.stats"], family.name, None)) is type(family)
