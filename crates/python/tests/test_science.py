"""pandas, scipy and scikit-learn in the sandbox give what they give here.

Their runtime takes minutes to compile, so these tests run only with `POCKETMESH_SCIENCE=1`.
"""

import io
import os

import joblib
import numpy as np
import pandas as pd
import pytest
from differences import assert_alike
from differential import SANDBOX_VERSIONS
from scipy import fft, integrate, linalg, optimize, signal, sparse, spatial, special, stats
from sklearn import (
    cluster,
    datasets,
    decomposition,
    ensemble,
    linear_model,
    metrics,
    neighbors,
    svm,
)
from sklearn.model_selection import GridSearchCV
from test_frames import VALUES, assert_same
from test_models import MODELS, assert_same_model, fitted
from test_results import OF_SCIPY

import pocketmesh.joblib

pytestmark = pytest.mark.skipif(not os.getenv("POCKETMESH_SCIENCE"), reason="is a long form")


@pytest.fixture(scope="module")
def ex(alone):
    with pocketmesh.Executor(alone, modules=SANDBOX_VERSIONS) as ex:
        yield ex


POINTS = np.random.default_rng(0).random((50_000, 1))


@pytest.mark.parametrize(
    "work",
    [
        lambda: spatial.KDTree(POINTS).count_neighbors(spatial.KDTree(POINTS), 2),
        lambda: spatial.KDTree(POINTS).count_neighbors(spatial.KDTree(POINTS), [0.1, 0.9, 2]),
        lambda: neighbors.KDTree(POINTS).two_point_correlation(POINTS, [0.9, 2]),
        lambda: neighbors.BallTree(POINTS).two_point_correlation(POINTS, [0.9, 2], dualtree=True),
        lambda: sparse.random_array((70_000, 70_000), density=1e-8, rng=0).coords,
        lambda: sparse.random_array((9, 8, 7), density=0.1, rng=0).coords,
    ],
)
def test_more_pairs_than_32_bits_hold_give_the_native_result(ex, work):
    np.testing.assert_array_equal(ex.submit(work).result(), work(), strict=True)


def test_the_discrepancy_of_so_many_pairs_is_the_native_one(ex):
    def work():
        return stats.qmc.discrepancy(POINTS[:46_400] / 2, method="WD")

    assert ex.submit(work).result() == pytest.approx(work())


def test_frames_go_there_and_back(ex):
    results = ex.map(lambda value: value, VALUES.values())
    for got, wanted in zip(results, VALUES.values(), strict=True):
        assert_same(got, wanted)


def test_a_table_is_read_and_grouped(ex):
    def work(text):
        table = pd.read_csv(io.StringIO(text), parse_dates=["day"])
        return table.groupby(["shop", pd.Grouper(key="day", freq="W")]).agg(["sum", "count"])

    text = "day,shop,sold\n" + "".join(f"2024-01-{n:02},s{n % 3},{n**9}\n" for n in range(1, 30))
    assert_same(ex.submit(work, text).result(), work(text))


def test_a_year_of_two_digits_is_a_recent_one(ex):
    assert ex.submit(pd.Timestamp, "1/2/23").result().year == 2023


# Large enough for LAPACK's blocked routines.
OF_MATRIX = {
    "solve": lambda a: linalg.solve(a, a[0]),
    "svd": lambda a: linalg.svd(a + 1j * a.T)[1],
    "eig": lambda a: np.sort(abs(linalg.eig(a)[0])),
    "eigh": lambda a: abs(linalg.eigh(a + a.T)[1]),
    "qr": lambda a: linalg.qr(a, pivoting=True)[0],
    "lstsq": lambda a: linalg.lstsq(a[:, :150], a[0])[0],
    "expm": lambda a: linalg.expm(a / 10),
    "sparse": lambda a: sparse.linalg.spsolve(sparse.csc_array(a * (a > 1)), a[0]),
    "fft": lambda a: fft.dctn(a),
    "filter": lambda a: signal.sosfilt(signal.butter(4, 0.2, output="sos"), a),
    "hull": lambda a: spatial.ConvexHull(a[:, :3]).volume,
    "special": lambda a: special.eval_legendre(np.arange(200), special.erf(a)),
    "quantile": lambda a: stats.beta(2, 3).ppf(stats.t(4).cdf(a[0])),
    "quad": lambda a: integrate.quad(lambda x: np.exp(a[0, 0] - x * x), 0, np.inf)[0],
    "linprog": lambda a: optimize.linprog(a[0], a[1:50], abs(a[1:50, 0]), bounds=(0, 1)).fun,
    "forest": lambda a: (
        ensemble.RandomForestClassifier(9, random_state=0).fit(a, a[0] > 0).apply(a)
    ),
    "lasso": lambda a: linear_model.Lasso(0.1).fit(a, a[0]).coef_,
    "k-means": lambda a: cluster.KMeans(3, random_state=0).fit(a).inertia_,
    "pca": lambda a: decomposition.PCA(3).fit_transform(a),
}

# The squares of these counts exceed 32 bits.
OF_LABELS = {
    "kendalltau": lambda x, y: tuple(stats.kendalltau(x, y)),
    "mannwhitneyu": lambda x, y: tuple(stats.mannwhitneyu(x, y)),
    "mutual information": lambda x, y: metrics.normalized_mutual_info_score(x, y),
    "anderson": lambda x, y: stats.anderson_ksamp([x, y]).statistic,
    "ranking loss": lambda x, y: metrics.label_ranking_loss([x], [y]),
    "tied ranks": lambda x, y: pd.Series(x).rank(),
    "many groups": lambda x, y: pd.DataFrame(np.c_[x, y].cumsum(0)).value_counts().reset_index(),
    "crosstab": lambda x, y: pd.crosstab(x, y) ** 3,
}


@pytest.mark.parametrize("name", OF_MATRIX)
def test_numbers_are_the_native_ones(ex, name):
    matrix = np.random.default_rng(0).normal(size=(200, 200))
    work = OF_MATRIX[name]
    np.testing.assert_allclose(ex.submit(work, matrix).result(), work(matrix), 1e-8, 1e-10)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", OF_LABELS)
def test_large_counts_do_not_overflow(ex, name):
    x, y = np.random.default_rng(0).integers(2, size=(2, 200_000))
    work = OF_LABELS[name]
    np.testing.assert_allclose(ex.submit(work, x, y).result(), work(x, y), 1e-7)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", MODELS)
def test_a_model_is_fitted_there_and_used_here(ex, name):
    model, *data = MODELS[name]
    assert_same_model(ex.submit(model.fit, *data).result(), fitted(name), data[0])


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("name", [it for it in MODELS if hasattr(MODELS[it][0], "predict")])
def test_a_model_is_fitted_here_and_used_there(ex, name):
    model, rows = fitted(name), MODELS[name][1]
    assert_alike(ex.submit(model.predict, rows).result(), model.predict(rows))


@pytest.mark.parametrize("kind", [spatial.KDTree, neighbors.KDTree, neighbors.BallTree])
def test_a_search_tree_from_here_breaks_its_ties_alike_there(ex, kind):
    grid = np.indices((30, 30)).reshape(2, -1).T.astype(float)
    tree = kind(grid)
    assert_alike(ex.submit(tree.query, grid + 0.5).result(), tree.query(grid + 0.5))


@pytest.mark.parametrize("name", OF_SCIPY)
def test_a_result_of_scipy_is_made_there_and_used_here(ex, name):
    make, use = OF_SCIPY[name]
    np.testing.assert_allclose(use(ex.submit(make).result()), use(make()), 1e-5, 1e-8)


def test_errors_of_compiled_code_are_exceptions(ex):
    # The first is a `longjmp`, and the second an exception of C++.
    with pytest.raises(ZeroDivisionError):
        ex.submit(lambda: integrate.quad(lambda x: x / 0, 0, 1)).result()
    with pytest.raises(ValueError, match="non-negative"):
        ex.submit(lambda: spatial.distance.pdist(np.eye(2), w=[-1, 1])).result()


def test_a_grid_search_gives_the_local_result(alone):
    def search():
        found = GridSearchCV(svm.SVC(), {"C": [0.1, 1, 10]})
        return list(found.fit(*datasets.load_iris(return_X_y=True)).cv_results_["mean_test_score"])

    local = search()
    with joblib.parallel_config(backend="pocketmesh", daemon=alone, modules=SANDBOX_VERSIONS):
        assert search() == local
