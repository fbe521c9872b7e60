"""Compares two results as their user would: the same types, and the same values to six digits."""

import dataclasses
from collections.abc import Mapping

import numpy as np
import pandas as pd
from scipy import sparse

RELATIVE = 1e-6
ABSOLUTE = 1e-9
"""For what should be zero, and is the rounding error of a sum."""


def assert_alike(got, wanted, where="the result"):
    assert type(got) is type(wanted), f"{where} is a {type(got)}, not a {type(wanted)}"
    tolerances = {"rtol": RELATIVE, "atol": ABSOLUTE, "check_exact": False, "obj": where}
    match wanted:
        case pd.DataFrame():
            pd.testing.assert_frame_equal(got, wanted, **tolerances)
        case pd.Series():
            pd.testing.assert_series_equal(got, wanted, **tolerances)
        case pd.Index():
            pd.testing.assert_index_equal(got, wanted, exact=True, **tolerances)
        case pd.api.extensions.ExtensionArray():
            assert_alike(pd.Series(got), pd.Series(wanted), where)
        case np.ndarray() | np.generic() | float() | complex() if not np.ma.isMA(wanted):
            _assert_arrays_alike(np.asarray(got), np.asarray(wanted), where)
        case _ if (parts := _parts_of(wanted)) is not None:
            own = _parts_of(got)
            assert list(own) == list(parts), f"{where} has other parts"
            for key, part in parts.items():
                assert_alike(own[key], part, f"{where}[{key!r}]")
        case _:
            assert got is wanted or got == wanted, f"{where} is {got!r}, not {wanted!r}"


def _assert_arrays_alike(got, wanted, where):
    assert got.dtype == wanted.dtype, f"{where} has {got.dtype}, not {wanted.dtype}"
    assert got.shape == wanted.shape, f"{where} has the shape {got.shape}, not {wanted.shape}"
    if wanted.dtype.names:
        for name in wanted.dtype.names:
            _assert_arrays_alike(got[name], wanted[name], f"{where}[{name!r}]")
    elif wanted.dtype.kind in "fc":
        np.testing.assert_allclose(got, wanted, RELATIVE, ABSOLUTE, err_msg=where)
    elif wanted.dtype.kind == "O":
        assert_alike(got.tolist(), wanted.tolist(), where)
    else:
        np.testing.assert_array_equal(got, wanted, err_msg=where)


def _parts_of(value):
    """`None` for a value that `==` compares."""
    match value:
        case np.ma.MaskedArray():
            return {"mask": np.ma.getmaskarray(value), "data": value.filled()}
        case Mapping():
            return dict(value)
        case list() | tuple():
            return dict(enumerate(value))
        case np.polynomial.Polynomial() | np.polynomial.Chebyshev():
            return {"coef": value.coef, "domain": value.domain}
        case _ if sparse.issparse(value):
            table = value.tocoo()
            return {"shape": table.shape, "cells": np.int64(table.coords), "data": table.data}
        case _ if dataclasses.is_dataclass(value):
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        case _ if type(value).__eq__ is object.__eq__ and hasattr(value, "__dict__"):
            return {name: part for name, part in vars(value).items() if not name.startswith("_")}
    return None
