"""The runtimes' own products, sort, `exp` and `log`: crates/guests/python/src/numeric."""

import itertools
import math
import time

import numpy as np
import pytest

from pocketmesh import Executor


@pytest.fixture(scope="module")
def ex(alone):
    with Executor(alone) as ex:
        yield ex


def matrix(rows, columns, kind="d"):
    """Small whole numbers, whose products are exact in any order."""
    real, imaginary = np.random.default_rng(rows).integers(-4, 5, (2, rows, columns))
    return (real + 1j * imaginary if kind in "FD" else real).astype(kind)


def wrong_products(kind):
    wrong = []
    # Empty, for the loops, for the kernel, beyond a tile, and beyond the kernel's longest sum.
    for shape in [(20, 0, 20), (3, 2, 5), (33, 17, 40), (270, 9, 260), (9, 66_000, 9)]:
        rows, inner, columns = shape
        a = matrix(rows, inner, kind)
        b = matrix(inner, columns, kind)
        a[1, :1] = np.nan
        wanted = np.einsum("ij,jk", a, b)
        ways = {
            "plain": a @ b,
            "transposed": (b.T @ a.T).T,
            "reversed": a[:, ::-1] @ b[::-1],
            "strided": a.repeat(2, 1)[:, ::2] @ b,
            "dot": np.dot(a, b, out=np.full(wanted.shape, np.nan, kind)),
            "into gaps": np.matmul(a, b, out=np.full((rows, 2 * columns), np.nan, kind)[:, ::2]),
        }
        for way, got in ways.items():
            if not np.array_equal(got, wanted, equal_nan=True):
                wrong.append((shape, way))
    return wrong


@pytest.mark.parametrize("kind", "fdFD")
def test_products_are_right_in_every_layout(ex, kind):
    assert ex.submit(wrong_products, kind).result() == []


def factorisations(side, kind):
    a = matrix(side, side, kind) + 0.5 * np.eye(side)
    positive = a.conj().T @ a + np.eye(side)
    values, vectors = np.linalg.eigh(positive)
    u, _, vh = np.linalg.svd(a)
    return [
        np.linalg.inv(a),
        np.linalg.cholesky(positive),
        np.linalg.lstsq(a[:, ::2], a)[0],
        np.abs(np.linalg.qr(a).Q),
        vectors / values @ vectors.conj().T,
        u @ vh,
    ]


@pytest.mark.parametrize("kind", "dD")
@pytest.mark.parametrize("side", [0, 5, 150])
def test_factorisations_are_the_native_ones(ex, side, kind):
    results = ex.submit(factorisations, side, kind).result()
    for got, wanted in zip(results, factorisations(side, kind), strict=True):
        np.testing.assert_allclose(got, wanted, atol=1e-8)


def fuel_in_products():
    def fuel(function, *arguments):
        # The sandbox's clock counts fuel.
        began = time.process_time()
        function(*arguments)
        return time.process_time() - began

    a = matrix(600, 600)
    costs = {
        "solve": fuel(np.linalg.solve, a, a[0]),
        "cholesky": fuel(np.linalg.cholesky, a.T @ a),
        "complex": fuel(np.dot, a * 1j, a * 1j),
    }
    return {name: cost / fuel(np.matmul, a, a) for name, cost in costs.items()}


def test_linear_algebra_reaches_the_kernel(ex):
    costs = ex.submit(fuel_in_products).result()
    assert max(costs.values()) < 6, costs


def wrong_sorts():
    wrong = []
    for kind, size in itertools.product("fdiIqQ", [0, 15, 16, 17, 41, 5000]):
        # As floats, these include NaNs of both signs.
        noise = np.frombuffer(np.random.default_rng(0).bytes(8 * size), kind)[:size]
        up = np.arange(size)
        patterns = [noise, noise[up % 3], up, -up, np.minimum(up, size - up), -(up % 2)]
        for number, pattern in enumerate(patterns):
            values = pattern.astype(kind)
            if not np.array_equal(np.sort(values), np.sort(values, stable=True), equal_nan=True):
                wrong.append((kind, size, number))
    return wrong


def test_the_default_sort_agrees_with_the_stable_one(ex):
    assert ex.submit(wrong_sorts).result() == []


def differences_from_math():
    rng = np.random.default_rng(0)
    x = np.concatenate([rng.uniform(-it, min(it, 709), 10_001) for it in (1e-15, 0.1, 5, 744)])
    y = np.exp(x)
    of_exp = y != [math.exp(it) for it in x]
    of_log = np.log(y) != [math.log(it) for it in y]
    of_strides = np.log(y) != np.log(y.repeat(2)[::2])
    return x[of_exp | of_log | of_strides].tolist()


def test_exp_and_log_have_the_bits_of_math(ex):
    assert ex.submit(differences_from_math).result() == []


@pytest.mark.parametrize("kind", "fd")
@pytest.mark.parametrize("function", [np.exp, np.log])
def test_special_numbers_do_not_disturb_their_neighbours(ex, function, kind):
    numbers = [0, 1, -1, 2.5, 100, 800, -800, 1e-310, np.inf, -np.inf, np.nan]
    pairs = np.array(list(itertools.product(numbers, numbers)), kind)
    with np.errstate(all="ignore"):
        np.testing.assert_allclose(ex.submit(function, pairs).result(), function(pairs), rtol=1e-6)
