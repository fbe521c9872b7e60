"""The runtimes' BLAS, called through scipy. Like `test_science`, this needs the largest runtime."""

import itertools
import os

import numpy as np
import pytest
from differential import SANDBOX_VERSIONS
from scipy.linalg import get_blas_funcs
from test_numeric import matrix

from pocketmesh import Executor

pytestmark = pytest.mark.skipif(not os.getenv("POCKETMESH_SCIENCE"), reason="is a long form")


def calls_of_blas(kind):
    a = matrix(53, 53, kind)
    b = a[::-1]
    results = []

    def call(name, *arguments, **options):
        results.append(get_blas_funcs(name, dtype=kind)(*arguments, **options))

    for trans, lower, side, diag in itertools.product(range(3), *[range(2)] * 3):
        options = {"trans_a": trans, "lower": lower, "side": side, "diag": diag}
        call("trmm", 2, a, b, **options)
        call("trsm", 2, a / 64 + np.eye(53), b, **options)
    for alpha, beta, flag in itertools.product([0, 2], [0, 1, 3], range(2)):
        c = b if beta else b * np.nan
        for trans in range(3):
            call("gemm", alpha, a, b, beta, c, trans_a=trans, trans_b=2 * flag)
            call("gemv", alpha, a, b[0], beta, b[1], trans=trans, incx=1 - 2 * flag)
        for family, lower in itertools.product(["sy", "he"] if kind in "FD" else ["sy"], range(2)):
            trans = 2 * flag if family == "he" else flag
            call(f"{family}mm", alpha, a, b, beta, c, side=flag, lower=lower)
            call(f"{family}rk", alpha, a, beta, c, trans=trans, lower=lower)
            call(f"{family}r2k", alpha, a, b, beta, c, trans=trans, lower=lower)
    return results


@pytest.mark.parametrize("kind", "fdFD")
def test_every_option_of_blas_gives_the_native_result(alone, kind):
    with Executor(alone, modules=SANDBOX_VERSIONS) as ex:
        results = ex.submit(calls_of_blas, kind).result()
    for got, wanted in zip(results, calls_of_blas(kind), strict=True):
        np.testing.assert_allclose(got, wanted, rtol=0, atol=500 * np.finfo(kind).eps)
