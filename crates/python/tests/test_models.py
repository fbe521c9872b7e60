"""The models of scikit-learn as plain data: honest ones and forged ones. No daemon runs here."""

import copy
import functools
import json
import types

import numpy as np
import pandas as pd
import pytest
import sklearn
from conftest import PROJECT
from scipy import sparse, stats
from sklearn import (
    base,
    calibration,
    cluster,
    compose,
    ensemble,
    feature_selection,
    gaussian_process,
    linear_model,
    model_selection,
    neighbors,
    neural_network,
    preprocessing,
    svm,
    tree,
)
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.pipeline import make_pipeline

from pocketmesh import BadResult
from pocketmesh._executor.forms import Classes
from pocketmesh._executor.plain import decode
from pocketmesh._task import catalogue, instances
from pocketmesh._task.plain import encode

pytestmark = pytest.mark.filterwarnings("ignore")

Y = np.arange(60) % 3
X = np.random.default_rng(0).normal(Y, size=(3, 60)).T
TABLE = pd.DataFrame({"size": X[:, 0], "kind": pd.Categorical(np.take(["a", "b", "c"], Y))})
RIDGE = linear_model.Ridge()
ENCODER = compose.make_column_transformer(
    (preprocessing.OneHotEncoder(), TABLE.columns[1:]), remainder="passthrough"
)
ALPHAS = {"alpha": stats.uniform()}

# Each with the arguments of its `fit`.
MODELS = {
    "tree": (tree.DecisionTreeClassifier(random_state=0), X, Y),
    "forest": (ensemble.RandomForestRegressor(2, random_state=0), X, X),
    "boosting": (ensemble.GradientBoostingClassifier(n_estimators=2, random_state=0), X, Y),
    "histograms": (ensemble.HistGradientBoostingRegressor(max_iter=2), TABLE, Y),
    "svc": (svm.SVC(), X, Y),
    "sparse svr": (svm.SVR(), sparse.csr_array(X), Y),
    "precomputed": (svm.SVC(kernel="precomputed"), X @ X.T, Y),
    "k-means": (cluster.MiniBatchKMeans(2, random_state=0), X),
    "descent": (linear_model.SGDClassifier(average=True, random_state=0), X, Y),
    "lars": (linear_model.LassoLars(0.1), X, Y),
    "poisson": (linear_model.PoissonRegressor(), X, Y),
    "neighbours": (neighbors.KNeighborsClassifier(), TABLE[["size"]], Y + 5),
    "density": (neighbors.KernelDensity(), X),
    "network": (neural_network.MLPRegressor(max_iter=2, random_state=0), X, Y),
    "process": (gaussian_process.GaussianProcessRegressor(optimizer=None), X, Y),
    "calibrated": (calibration.CalibratedClassifierCV(svm.SVC(), method="isotonic", cv=2), X, Y),
    "stack": (ensemble.StackingRegressor([("ridge", RIDGE)], cv=2), X, Y),
    "pipeline": (make_pipeline(ENCODER, feature_selection.SelectKBest(k=3), RIDGE), TABLE, Y),
    "text": (TfidfVectorizer(), ["red fox", "red hen"]),
    "search": (
        model_selection.RandomizedSearchCV(RIDGE, ALPHAS, n_iter=2, scoring="r2", random_state=0),
        X,
        Y,
    ),
}


@functools.cache
def fitted(name):
    model, *data = MODELS[name]
    return base.clone(model).fit(*data)


def returned(model):
    return decode(encode(model), Classes(own_modules={__name__}))


def assert_same_model(got, wanted, rows):
    assert (type(got), vars(got).keys()) == (type(wanted), vars(wanted).keys())
    methods = ("predict_proba", "decision_function", "predict", "transform", "score_samples")
    method = next(name for name in methods if hasattr(wanted, name))
    assert abs(getattr(got, method)(rows) - getattr(wanted, method)(rows)).max() < 1e-6


@pytest.mark.parametrize("name", MODELS)
def test_a_model_predicts_as_before(name):
    model, rows, *_ = MODELS[name]
    assert_same_model(returned(fitted(name)), fitted(name), rows)
    assert vars(returned(model)).keys() == vars(model).keys()


class Centred(base.TransformerMixin, base.BaseEstimator):
    def fit(self, table, _):
        self.means_ = table.mean()
        return self

    def transform(self, table):
        return table - self.means_


class Machine(svm.SVC):
    pass


def test_the_user_s_estimators_come_back_and_inherit_the_checks():
    table = pd.DataFrame(X)
    model = make_pipeline(Centred(), Machine()).fit(table, Y)
    assert_same_model(returned(model), model, table)
    model[-1]._intercept_ = np.ones(1)
    with pytest.raises(BadResult, match="`Machine` is not safe"):
        returned(model)


class Step:
    pass


def test_no_table_hides_in_an_object_of_the_user_s(monkeypatch):
    step = Step()
    step.steps = [("table", TABLE)]
    model = make_pipeline(step)
    with pytest.raises(BadResult, match="holds a table"):
        returned(model)
    # The encoder then shares the step, whose attributes follow the model's checks.
    monkeypatch.setattr(instances, "is_model", lambda _: False)
    monkeypatch.setattr(instances, "has_identity", lambda kind: kind is Step)
    with pytest.raises(BadResult, match="would change after"):
        returned(model)


def taken_apart(name):
    """A copy with the attributes that a task would send."""
    model = copy.deepcopy(fitted(name))
    vars(model).update(copy.deepcopy(instances.attributes(model)))
    return model


def test_trees_with_indices_of_32_bits_are_widened():
    def narrow(nodes):
        fields = [(name, nodes.dtype[name].str.replace("i8", "i4")) for name in nodes.dtype.names]
        return nodes.astype(fields)

    model = taken_apart("tree")
    nodes, values, classes, depth = model.tree_
    model.tree_ = narrow(nodes), values, classes.astype("i4"), depth
    assert_same_model(returned(model), fitted("tree"), X)
    model = taken_apart("histograms")
    model._predictors[0][0].nodes = narrow(model._predictors[0][0].nodes)
    assert_same_model(returned(model), fitted("histograms"), TABLE)


def changed(**attributes):
    return lambda model: vars(model).update(attributes)


FORGED = [
    ("tree", lambda it: it.tree_[0]["left_child"].put(0, 10**8), "form no tree"),
    ("tree", lambda it: it.tree_[0]["right_child"].put(0, 0), "form no tree"),
    ("tree", lambda it: it.tree_[0]["feature"].put(0, -1), "out of range"),
    ("tree", lambda it: it.tree_[2].put(0, 10**8), "out of range"),
    ("tree", lambda it: setattr(it, "tree_", (*it.tree_[:3], 1)), "misstates its depth"),
    ("tree", lambda it: delattr(it, "n_features_in_"), "n_features_in_"),
    ("forest", changed(n_jobs=10**6), "`n_jobs` is huge"),
    ("boosting", changed(n_classes_=2, n_trees_per_iteration_=1), "right shape"),
    ("boosting", changed(init_=RIDGE), "`init` cannot be checked"),
    ("boosting", changed(warm_start=True), "`warm_start`"),
    ("boosting", lambda it: setattr(it.estimators_[1, 0], "n_features_in_", 9), "does not fit"),
    ("histograms", lambda it: it._predictors[0][0].nodes["left"].put(0, 0), "form no tree"),
    ("histograms", lambda it: it._predictors[0][0].nodes["feature_idx"].put(0, 2), "range"),
    ("histograms", lambda it: it._predictors[0][0].nodes["bitset_idx"].put(0, 9), "range"),
    ("histograms", changed(_preprocessor=preprocessing.FunctionTransformer()), "no encoder"),
    ("histograms", changed(_in_fit=True), "has not ended"),
    ("svc", lambda it: it._n_support.put(0, -1), "out of range"),
    ("svc", changed(_dual_coef_=np.ones((2, 1))), "right shape"),
    ("svc", changed(_probA=np.ones(1)), "right shape"),
    ("svc", changed(_impl="one_class"), "would hide"),
    ("svc", changed(predict=np.log), "would hide"),
    ("sparse svr", changed(_dual_coef_=sparse.csr_array([[1.0]])), "right shape"),
    ("precomputed", lambda it: it.support_.put(0, 60), "out of range"),
    ("k-means", changed(cluster_centers_=np.ones((2, 1))), "right shape"),
    ("k-means", changed(_counts=np.ones(1)), "right shape"),
    ("descent", changed(_average_coef=np.ones((3, 1))), "do not fit"),
    ("neighbours", lambda it: it._y.put(0, 10**8), "do not fit"),
    ("neighbours", changed(metric_params={"w": np.ones(0)}), "cannot be checked"),
    ("density", changed(leaf_size=-1), "leaf_size"),
    ("stack", changed(stack_method_=["tofile"]), "predicts nothing"),
    ("search", lambda it: setattr(it.scorer_, "_response_method", "dump"), "predicts nothing"),
    ("pipeline", changed(memory="cache"), "names a folder"),
    ("pipeline", changed(steps=[("table", TABLE)]), "holds a table"),
    ("search", changed(best_estimator_=types.SimpleNamespace(step=TABLE)), "holds a table"),
    ("search", changed(param_grid={"inner__memory": ["cache"]}), "would open files"),
    ("text", changed(input="filename"), "would open files"),
]


@pytest.mark.parametrize(("name", "forge", "message"), FORGED)
def test_a_forged_model_is_refused(name, forge, message):
    model = taken_apart(name)
    forge(model)
    with pytest.raises(BadResult, match=message):
        returned(model)


def test_a_model_without_checks_is_refused_on_both_sides():
    with pytest.raises(TypeError, match="`BisectingKMeans` cannot come back"):
        encode(cluster.BisectingKMeans())
    parts = ["instance", catalogue.label(cluster.BisectingKMeans), None, {}]
    with pytest.raises(BadResult, match="not one of your code"):
        decode(b"o" + encode(parts)[1:], Classes())


def test_models_need_the_version_that_the_sandbox_has(monkeypatch):
    runtimes = json.loads((PROJECT / "../guests/python/dist/runtimes.json").read_text())
    assert runtimes[-1]["packages"]["scikit-learn"].startswith(f"{catalogue.SKLEARN_VERSION}.")
    monkeypatch.setattr(sklearn, "__version__", "1.2.0")
    with pytest.raises(BadResult, match="you have 1.2.0"):
        returned(RIDGE)
