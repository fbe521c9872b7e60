"""Indices and counts behave in the sandbox as they do here, where they have 64 bits."""

import io
import os
import pickle

import numpy as np
import pytest
from differential import SANDBOX_VERSIONS
from differential.survey import survey

from pocketmesh import Executor

OF_NUMPY = ["numpy", "numpy:ndarray", "numpy.ma", "numpy.linalg", "numpy.polynomial.polynomial"]
OF_SCIENCE = [
    *("pandas", "pandas:Series", "pandas:DataFrame", "pandas:Index"),
    *("scipy.stats", "scipy.stats.contingency", "scipy.linalg", "scipy.ndimage", "scipy.signal"),
    *("scipy.sparse:csr_array", "scipy.spatial.distance"),
    *("sklearn.metrics", "sklearn.preprocessing"),
]
SURVEYED = OF_NUMPY + (OF_SCIENCE if os.getenv("POCKETMESH_SCIENCE") else [])


def counts():
    return np.bincount(np.arange(300_000) % 3)


def saved(array):
    file = io.BytesIO()
    np.save(file, array)
    return np.load(io.BytesIO(file.getvalue()))


def pickled(value, protocol=None):
    return pickle.loads(pickle.dumps(value, protocol))


def are_alike(got, wanted):
    return len(got) == len(wanted) and all(
        (one.dtype, one.shape) == (other.dtype, other.shape)
        and np.allclose(one, other, 1e-7, 1e-9, equal_nan=True)
        for one, other in zip(got, wanted, strict=True)
    )


@pytest.fixture(scope="module")
def ex(alone):
    libraries = sorted({name.partition(":")[0] for name in SURVEYED})
    with Executor(alone, modules=libraries + SANDBOX_VERSIONS) as ex:
        yield ex


@pytest.mark.parametrize("name", SURVEYED)
def test_every_public_function_gives_the_native_types_and_values(ex, name):
    got = ex.submit(survey, *name.split(":")).result()
    wanted = survey(*name.split(":"))
    # The two sides have other versions, so each takes some arguments that the other refuses.
    common = got.keys() & wanted.keys()
    assert len(common) > 0.9 * len(wanted), sorted(wanted.keys() - common)
    assert [call for call in sorted(common) if not are_alike(got[call], wanted[call])] == []


@pytest.mark.parametrize(
    "work",
    [
        lambda: counts()[0] * counts()[1],
        lambda: counts()[0] ** 3,
        lambda: counts()[0] << 30,
        lambda: counts()[0] + 2**40,
        lambda: counts() % 2**40,
        lambda: np.einsum("i,i", counts(), counts()),
        lambda: np.multiply.outer(counts(), counts()).T * 2,
        lambda: np.prod(counts(), dtype=np.intp),
        lambda: counts() * np.int32(100_000),
        lambda: np.full(3, 100_000, np.int32) ** 2,
        lambda: np.int32(counts()) ** 2,
        lambda: np.array(np.full(3, 100_000, np.int32), np.intp) ** 2,
        lambda: np.lcm.reduce(np.arange(31).argsort()[1:]),
        lambda: np.dot(np.eye(3, dtype=np.intp), counts(), out=counts()),
        lambda: np.random.default_rng(0).integers(10**6, size=2, dtype=np.intp) ** 2,
        lambda: saved(counts()) ** 2,
        lambda: pickled(counts(), 2) ** 2,
        lambda: pickled(counts(), 5) ** 2,
        lambda: pickled(counts()[0]) ** 2,
        lambda: pickled(np.ma.array(counts())).data ** 2,
        lambda: counts().astype(np.uintp) ** 2,
        lambda: -(counts()[0] * 0 - 2**30 - 2**30),
        lambda: np.rec.fromarrays([counts(), np.ones(3)]).view(np.ndarray)["f0"] ** 2,
        lambda: np.array([(7, [1, 2])], [("a", np.intp), ("b", np.intp, 2)]),
        lambda: np.array([5, -5], "m8[s]").astype(np.intp),
        lambda: np.arange(0, 2**31, 2**29, dtype=np.intp),
        lambda: np.random.default_rng(0).choice(2**40, 5, replace=False),
    ],
)
def test_arithmetic_gives_the_native_result(ex, work):
    np.testing.assert_array_equal(ex.submit(work).result(), work(), strict=True)


@pytest.mark.parametrize(
    "work",
    [
        lambda: counts().__imul__(counts()),
        lambda: counts().__setitem__(..., np.full(3, 2**40)),
        lambda: np.multiply.at(counts(), [0], counts()[:1]),
        lambda: np.cumprod(counts(), out=counts()),
        lambda: np.full(3, 1e10).astype(np.intp),
        lambda: np.full(3, 1e10, np.longdouble).astype(np.intp),
        lambda: np.array([10**10], "m8[ns]").astype(np.intp),
        lambda: np.array(["2100-01-01"], "M8[s]").astype(np.intp),
        lambda: np.arange(0, 2**33, 2**30, dtype=np.intp),
    ],
)
def test_a_value_that_cannot_be_stored_is_refused(ex, work):
    with pytest.raises(OverflowError, match="astype"):
        ex.submit(work).result()


def test_a_pickle_from_a_task_has_wide_indices_here(ex):
    plain, masked = ex.submit(
        lambda: [pickle.dumps(it) for it in (counts(), np.ma.array(counts()))]
    ).result()
    np.testing.assert_array_equal(pickle.loads(plain), counts(), strict=True)
    np.testing.assert_array_equal(pickle.loads(masked), counts())


def test_an_index_beyond_32_bits_is_out_of_bounds_and_changes_nothing(ex):
    def store():
        values = np.zeros(10)
        places = np.ones(50_000, int)
        places[[20_000, 40_000]] = 2**40, 7
        try:
            values[:5][places[::-1]] = 9
        except IndexError:
            return values.sum()

    assert ex.submit(store).result() == 0
