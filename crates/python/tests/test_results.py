"""The user's objects, and values of numpy and scipy, as plain data. No daemon runs here."""

import collections
import dataclasses
import functools
import itertools
import types

import numpy as np
import pytest
from scipy import integrate, interpolate, optimize, sparse, stats

from pocketmesh._executor.forms import Classes
from pocketmesh._executor.plain import decode
from pocketmesh._task.plain import encode


def returned(value):
    return decode(encode(value), Classes(own_modules={__name__}))


class Town:
    visits = 0

    def __init__(self, name):
        self.name = name
        self.roads = {}

    @functools.cached_property
    def title(self):
        return self.name.title()


@dataclasses.dataclass(frozen=True, slots=True)
class Sign:
    town: Town

    def __hash__(self):
        return hash(self.town.name)


class Route(list):
    __slots__ = ("__length", "unset")

    def __init__(self, stops, length):
        super().__init__(stops)
        self.__length = length

    def length(self):
        return self.__length


def test_a_graph_of_objects_keeps_its_identities_however_long_it_is():
    towns = [Town(str(number)) for number in range(500)]
    for here, there in itertools.pairwise(towns):
        here.roads[there] = there.roads[here] = 7
    signs, towns = returned(({Sign(towns[0])}, towns))
    assert towns[1].roads == {towns[0]: 7, towns[2]: 7}
    assert Sign(towns[0]) in signs


def test_an_object_keeps_its_slots_its_items_and_what_overrides_its_class():
    town = Town("a")
    town.visits = 3
    town.title = "B"
    route = returned(Route([town], 9))
    assert (route.length(), route[0].visits, route[0].title) == (9, 3, "B")
    assert not hasattr(route, "unset")


class Lazy:
    def __get__(self, circle, _):
        return circle and vars(circle).setdefault("area", 3 * circle.radius**2)


@dataclasses.dataclass
class Circle:
    radius: int
    area = Lazy()


def test_a_dataclass_may_have_lazy_attributes_and_a_docstring_of_its_own():
    circle = Circle(2)
    circle.__doc__ = f"It covers {circle.area}."
    assert vars(returned(circle)) == {"radius": 2, "area": 12}


def test_an_exception_keeps_its_type_whatever_it_holds():
    loop = Town("loop")
    loop.roads[loop] = 1
    error = returned(KeyError(Town("a"), loop))
    assert (error.args[0].name, error.args[1]) == ("a", repr(loop))


VALUES = [
    np.ma.array([[1.5, 2]], mask=[[True, False]], fill_value=-1),
    np.ma.array([1, 2], "i1"),
    np.ma.array(3, mask=True),
    np.ma.array(["a", None], mask=[False, True]),
    np.ma.array([(1, 2.0)], "i4,f8", mask=[(True, False)]),
    np.ma.masked,
    [np.poly1d([1, 2]), np.polynomial.Chebyshev([1, 2], (0, 5))],
    [stats.fit(stats.norm, [1], [(1, 1), (2, 2)]).params],
    np.array([[None, [1]], ["a", 2**70]], object),
    np.rec.array([(1, "a")]),
    sparse.csr_matrix([[1, 2]]).sum(0),
    [np.dtype("f4"), np.dtype(object), np.float32, np.log1p, int],
    types.SimpleNamespace(rows=range(1, 9, 2), part=slice(3)),
    collections.defaultdict(list, a=[1]),
]


@pytest.mark.parametrize("value", VALUES)
def test_a_value_comes_back_as_it_was(value):
    assert (type(returned(value)), repr(returned(value))) == (type(value), repr(value))


def test_generators_go_on_where_they_were():
    def draw(old, new):
        return old.normal(), new.normal(), new.spawn(1)[0].normal()

    generators = np.random.RandomState(1), np.random.default_rng(2**100)
    draw(*generators)
    assert draw(*returned(generators)) == draw(*generators)


@pytest.mark.parametrize("layout", ["csr", "csc", "coo", "dia", "lil", "dok"])
def test_a_sparse_matrix_keeps_its_layout(layout):
    for kind, rows in [(sparse.coo_array, [[0, 1, 0], [2, 0, 3]]), (sparse.coo_matrix, [[0]])]:
        matrix = kind(rows).asformat(layout)
        assert (type(returned(matrix)), returned(matrix).toarray().tolist()) == (type(matrix), rows)


A, B = np.random.default_rng(0).normal(size=(2, 12))


def interval(result):
    return [*result, *result.confidence_interval()]


# How to make a result, and how to get numbers from it.
OF_SCIPY = {
    "ttest_ind": (lambda: stats.ttest_ind(A, B), interval),
    "pearsonr": (lambda: stats.pearsonr(A, B), interval),
    "linregress": (lambda: stats.linregress(A, B), lambda it: [*it, it.intercept_stderr]),
    "kstest": (lambda: stats.kstest(A, "norm"), lambda it: it.statistic_location),
    "describe": (lambda: stats.describe(A), lambda it: it.minmax),
    "binomtest": (lambda: stats.binomtest(3, 9), lambda it: it.proportion_ci()),
    "bootstrap": (
        lambda: stats.bootstrap([A], np.mean, n_resamples=99, rng=0),
        lambda it: it.confidence_interval,
    ),
    "ecdf": (lambda: stats.ecdf(A), lambda it: it.sf.evaluate(B)),
    "fit": (lambda: stats.fit(stats.norm, A, [(1, 1), (2, 2)]), lambda it: it.nllf()),
    "distribution": (lambda: stats.gamma(2, scale=3), lambda it: it.cdf(A)),
    "minimize": (
        lambda: optimize.minimize(lambda x: x @ x, [1, 2], method="L-BFGS-B"),
        lambda it: it.hess_inv @ (it.x + 1),
    ),
    "linprog": (lambda: optimize.linprog([1], bounds=(2, 3)), lambda it: it.lower.marginals),
    "root": (lambda: optimize.root_scalar(np.cos, bracket=(1, 2)), lambda it: it.root),
    "solve_ivp": (
        lambda: integrate.solve_ivp(lambda _, y: -y, (0, 1), [1], dense_output=True),
        lambda it: it.sol(0.5),
    ),
    "cubic": (lambda: interpolate.CubicSpline(range(12), [A, B], axis=1), lambda it: it(0.5)),
    "spline": (lambda: interpolate.make_interp_spline(range(12), A), lambda it: it(0.5)),
}


@pytest.mark.parametrize("name", OF_SCIPY)
def test_a_result_of_scipy_keeps_its_type_and_its_methods(name):
    make, use = OF_SCIPY[name]
    result = make()
    assert type(returned(result)) is type(result)
    np.testing.assert_array_equal(use(returned(result)), use(result))
