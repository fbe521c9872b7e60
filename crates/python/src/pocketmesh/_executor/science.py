"""Builds the values of scipy that need their constructors, from parts that a stranger chose."""

import collections
import re
from typing import Any

import numpy
import scipy

from .._task.science import SPLINES
from .arrays import checked, indices, size

_SPARSE = re.compile(r"(csr|csc|coo|dia|lil|dok)_(array|matrix)")
_PARAMETERS = re.compile(r"[\w ]{1,80}", re.ASCII)


def build(items: list[Any]) -> object:
    match items:
        case [str(name), tuple(shape), data, list(places)] if _SPARSE.fullmatch(name):
            return _sparse(name, shape, checked(data, "biufc"), places)
        case ["LbfgsInvHessProduct", steps, changes] if len(checked(steps, "f")) <= steps.size:
            return scipy.optimize.LbfgsInvHessProduct(steps, checked(changes, "f"))
        case ["BSpline", knots, weights, int(degree), bool() | "periodic" as beyond, int(axis)]:
            arrays = checked(knots, "f"), checked(weights, "fc")
            return scipy.interpolate.BSpline(*arrays, degree, beyond, axis)
        case [str(name), weights, breaks, bool() | "periodic" as beyond, int(axis)]:
            if name in SPLINES:
                # The subclasses differ only in how they find their weights.
                curve = object.__new__(getattr(scipy.interpolate, name))
                arrays = checked(weights, "fc"), checked(breaks, "f")
                scipy.interpolate.PPoly.__init__(curve, *arrays, beyond, axis)
                return curve
        case ["EmpiricalDistributionFunction", *columns, str("cdf" | "sf" as kind)]:
            columns = [checked(column, "iuf", (None,)) for column in columns]
            return scipy.stats._survival.EmpiricalDistributionFunction(*columns, kind)
        case ["fit", str(name), data, best, bool(success), str() | None as message]:
            family = _family(name)
            best = checked(best, "iuf", (None,))
            # With `success`, the constructor would evaluate the distribution.
            found = scipy.optimize.OptimizeResult(x=best, success=False, message=message)
            is_discrete = isinstance(family, scipy.stats.rv_discrete)
            fit = scipy.stats._fit.FitResult(family, checked(data, "iuf"), is_discrete, found)
            fit.success = success
            return fit
        case ["fit", str(names), tuple(values)] if _PARAMETERS.fullmatch(names):
            # scipy makes this class anew for each fit.
            return collections.namedtuple("FitParams", names)(*values)
        case ["distribution", str(name), tuple(args), dict(named)]:
            if not all(
                isinstance(it, int | float | numpy.number) for it in (*args, *named.values())
            ):
                raise ValueError("a distribution has arrays as parameters: return these")
            return _family(name)(*args, **named)
    raise ValueError("it is not plain data")


def _family(name: str) -> Any:
    family = vars(scipy.stats).get(name)
    if not isinstance(family, scipy.stats.rv_continuous | scipy.stats.rv_discrete):
        raise ValueError(f"your scipy has no distribution `{name}`")
    return family


def _sparse(name: str, shape: tuple[int, ...], data: Any, places: list[Any]) -> object:
    """scipy checks lengths, but its compiled loops trust each index."""
    size(shape)
    layout, flavour = name.split("_")
    make = getattr(scipy.sparse, name)
    if layout == "coo":
        axes = tuple(indices(axis, end) for axis, end in zip(places, shape, strict=True))
        return make((data, axes), shape)
    if layout == "dia":
        (offsets,) = places
        return make((data, indices(offsets, shape[1] + 1, start=-shape[0])), shape)
    inner, starts = places
    indices(inner, shape[0 if layout == "csc" else -1])
    indices(starts, len(inner) + 1)
    if (starts[1:] < starts[:-1]).any():
        raise ValueError("the rows of a sparse matrix overlap")
    if layout != "csc":
        make = getattr(scipy.sparse, f"csr_{flavour}")
    return make((data, inner, starts), shape).asformat(layout)
