"""Workloads that a user of scikit-learn would hand to joblib."""

import numpy as np
import pandas as pd
from joblib import Parallel, delayed
from sklearn import datasets, metrics
from sklearn.cluster import DBSCAN, KMeans
from sklearn.compose import ColumnTransformer
from sklearn.decomposition import PCA
from sklearn.discriminant_analysis import LinearDiscriminantAnalysis
from sklearn.ensemble import (
    ExtraTreesRegressor,
    HistGradientBoostingRegressor,
    RandomForestClassifier,
)
from sklearn.feature_extraction.text import CountVectorizer, TfidfVectorizer
from sklearn.impute import SimpleImputer
from sklearn.inspection import permutation_importance
from sklearn.linear_model import Lasso, LogisticRegression, Ridge
from sklearn.mixture import GaussianMixture
from sklearn.model_selection import (
    GridSearchCV,
    KFold,
    cross_val_predict,
    cross_val_score,
    learning_curve,
    train_test_split,
)
from sklearn.naive_bayes import GaussianNB, MultinomialNB
from sklearn.neighbors import KNeighborsClassifier, NearestNeighbors
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler
from sklearn.svm import SVC


def _flats(seed, rows):
    rng = np.random.default_rng(seed)
    flats = pd.DataFrame(
        {
            "area": rng.gamma(9, 8, size=rows),
            "age": rng.uniform(0, 90, size=rows),
            "district": rng.choice(["centre", "harbour", "hills", "suburb"], size=rows),
        }
    )
    rent = 300 + 11 * flats["area"] - 2 * flats["age"] + 250 * (flats["district"] == "centre")
    flats.loc[rng.random(rows) < 0.05, "age"] = np.nan
    return flats, rent + rng.normal(0, 60, size=rows)


def _tickets(seed, count):
    common = "please help my the account today again still cannot thanks".split()
    subjects = {
        "billing": "invoice refund charge card",
        "delivery": "parcel courier late address",
        "login": "password locked reset code",
    }
    rng = np.random.default_rng(seed)
    teams = rng.choice(list(subjects), size=count)
    return [" ".join(rng.choice(common + subjects[team].split(), 9)) for team in teams], teams


def _noisy_labels(seed, rows, classes, error):
    rng = np.random.default_rng(seed)
    truth = rng.integers(classes, size=rows)
    return truth, np.where(rng.random(rows) < error, rng.integers(classes, size=rows), truth)


def cross_validated_scores_of_tumour_diagnoses():
    X, y = datasets.load_breast_cancer(return_X_y=True)
    classifier = LogisticRegression(solver="newton-cholesky", tol=1e-10)
    model = make_pipeline(StandardScaler(), classifier)
    return cross_val_score(model, X, y, cv=5, scoring="neg_log_loss", n_jobs=-1)


def grid_search_of_ridge_penalties():
    X, y = datasets.make_regression(100_000, 10, noise=25, random_state=0)
    grid = {"alpha": [10, 1_000, 100_000]}
    search = GridSearchCV(Ridge(), grid, cv=2, scoring="neg_mean_absolute_error", n_jobs=-1)
    search.fit(X, y)
    columns = ["param_alpha", "mean_test_score", "std_test_score", "rank_test_score"]
    return search.best_params_, pd.DataFrame(search.cv_results_)[columns], search.predict(X[:500])


def learning_curve_of_naive_bayes():
    X, y = datasets.make_classification(60_000, 10, n_informative=6, random_state=1)
    folds = KFold(2, shuffle=True, random_state=1)
    sizes, train, test = learning_curve(
        GaussianNB(), X, y, train_sizes=[0.002, 0.05, 1.0], cv=folds, n_jobs=-1
    )
    return pd.DataFrame({"train": train.mean(axis=1), "test": test.mean(axis=1)}, index=sizes)


def permutation_importances_of_five_features():
    X, y = datasets.make_friedman1(100_000, n_features=5, noise=0.5, random_state=2)
    X_train, X_test, y_train, y_test = train_test_split(X, y, test_size=0.5, random_state=2)
    model = make_pipeline(StandardScaler(), Ridge()).fit(X_train, y_train)
    return permutation_importance(model, X_test, y_test, n_repeats=4, random_state=2, n_jobs=-1)


def digits_read_by_a_random_forest():
    X, y = datasets.load_digits(return_X_y=True)
    X_train, X_test, y_train, y_test = train_test_split(X, y, stratify=y, random_state=3)
    forest = RandomForestClassifier(n_estimators=6, random_state=3, n_jobs=-1)
    forest.fit(X_train, y_train)
    return forest.predict_proba(X_test), forest.score(X_test, y_test), forest.feature_importances_


def surface_predicted_by_extra_trees():
    X, y = datasets.make_friedman1(30_000, n_features=6, noise=1, random_state=4)
    # Large leaves keep two splits from tying, which rounding would then decide.
    forest = ExtraTreesRegressor(5, max_depth=7, min_samples_leaf=50, random_state=4, n_jobs=-1)
    forest.fit(X[:25_000], y[:25_000])
    return forest.predict(X[25_000:]), forest.feature_importances_


def out_of_fold_predictions_of_wine_cultivars():
    wine = datasets.load_wine(as_frame=True)
    cultivars = wine.target.map(dict(enumerate(wine.target_names.tolist())))
    model = make_pipeline(StandardScaler(), LinearDiscriminantAnalysis())
    predicted = cross_val_predict(model, wine.data, cultivars, cv=4, n_jobs=-1)
    return predicted, metrics.classification_report(cultivars, predicted, output_dict=True)


def rents_predicted_by_fitted_pipelines():
    flats, rent = _flats(5, 100_000)

    def fit(strategy):
        numbers = make_pipeline(SimpleImputer(strategy=strategy), StandardScaler())
        steps = [("numbers", numbers, ["area", "age"]), ("places", OneHotEncoder(), ["district"])]
        return make_pipeline(ColumnTransformer(steps), Ridge(alpha=10)).fit(flats, rent)

    strategies = ("mean", "median")
    models = Parallel()(delayed(fit)(strategy) for strategy in strategies)
    vacant, _ = _flats(6, 2_000)
    return pd.DataFrame({s: m.predict(vacant) for s, m in zip(strategies, models, strict=True)})


def features_encoded_column_by_column():
    flats, _ = _flats(7, 80_000)
    steps = [
        ("scaled", StandardScaler(), ["area"]),
        ("filled", SimpleImputer(strategy="median", add_indicator=True), ["age"]),
        ("flags", OneHotEncoder(sparse_output=False, dtype=np.int8), ["district"]),
    ]
    return ColumnTransformer(steps, n_jobs=-1).set_output(transform="pandas").fit_transform(flats)


def tickets_routed_by_fitted_text_models():
    texts, teams = _tickets(8, 3_000)

    def fit(vectoriser):
        return make_pipeline(vectoriser, MultinomialNB()).fit(texts, teams)

    vectorisers = (CountVectorizer(binary=True), TfidfVectorizer(ngram_range=(1, 2)))
    models = Parallel()(delayed(fit)(vectoriser) for vectoriser in vectorisers)
    incoming, _ = _tickets(9, 300)
    return [(model.predict(incoming), model.predict_proba(incoming)) for model in models]


def term_weights_of_ticket_batches():
    def weigh(seed):
        texts, _ = _tickets(seed, 2_000)
        vectoriser = TfidfVectorizer(stop_words="english", sublinear_tf=True, min_df=3)
        weights = vectoriser.fit_transform(texts)
        return weights, pd.Series(vectoriser.idf_, index=vectoriser.get_feature_names_out())

    return Parallel()(delayed(weigh)(seed) for seed in range(3))


def segments_assigned_by_fitted_k_means():
    X, _ = datasets.make_blobs(110_000, n_features=4, centers=5, random_state=10)
    known, new = X[:100_000], X[100_000:]
    models = Parallel()(
        delayed(KMeans(count, n_init=1, tol=0, random_state=10).fit)(known) for count in (3, 4, 5)
    )
    return [(model.cluster_centers_, model.inertia_, model.predict(new)) for model in models]


def density_clusters_of_two_moons():
    X, moon = datasets.make_moons(8_000, noise=0.07, random_state=11)

    def group(radius):
        labels = DBSCAN(eps=radius, min_samples=8).fit_predict(X)
        return labels, np.count_nonzero(labels == -1), metrics.adjusted_rand_score(moon, labels)

    return Parallel()(delayed(group)(radius) for radius in (0.02, 0.04, 0.07))


def densities_under_fitted_gaussian_mixtures():
    X, _ = datasets.make_blobs(20_000, centers=[[0, 0], [8, 2], [3, 9]], random_state=12)

    def fit(shape):
        return GaussianMixture(3, covariance_type=shape, tol=1e-10, random_state=12).fit(X)

    mixtures = Parallel()(delayed(fit)(shape) for shape in ("full", "diag", "spherical"))
    return {m.covariance_type: (m.bic(X), m.score_samples(X[:1_000])) for m in mixtures}


def agreement_of_large_label_arrays():
    truth, guess = _noisy_labels(13, 180_000, classes=12, error=0.2)
    measures = {
        "confusion": metrics.confusion_matrix,
        "kappa": metrics.cohen_kappa_score,
        "per_class": metrics.precision_recall_fscore_support,
        "mutual_information": metrics.normalized_mutual_info_score,
        "macro_f1": lambda truth, guess: metrics.f1_score(truth, guess, average="macro"),
    }
    values = Parallel()(delayed(measure)(truth, guess) for measure in measures.values())
    return dict(zip(measures, values, strict=True))


def ranking_quality_of_fraud_scores():
    def evaluate(separation):
        rng = np.random.default_rng(14)
        fraud = rng.random(150_000) < 0.03
        points = np.rint(rng.normal(500 + separation * fraud, 80)).astype(int)
        curve = metrics.roc_curve(fraud, points)
        return curve, metrics.auc(*curve[:2]), metrics.average_precision_score(fraud, points)

    return Parallel()(delayed(evaluate)(separation) for separation in (40, 100, 200))


def nearest_neighbours_of_query_batches():
    X, _ = datasets.make_swiss_roll(106_000, noise=0.3, random_state=15)
    index = NearestNeighbors(n_neighbors=5, algorithm="kd_tree").fit(X[:100_000])
    batches = np.array_split(X[100_000:], 3)
    found = Parallel()(delayed(index.kneighbors)(batch) for batch in batches)
    distances, neighbours = zip(*found, strict=True)
    return np.vstack(distances), np.vstack(neighbours)


def principal_components_of_sensor_readings():
    def decompose(seed):
        rng = np.random.default_rng(seed)
        sources = rng.normal(size=(100_000, 3)) * [9, 4, 2]
        readings = sources @ rng.normal(size=(3, 12)) + rng.normal(size=(100_000, 12))
        pca = PCA(n_components=3).fit(readings)
        # The sign of a component is arbitrary.
        signs = np.sign(pca.components_[:, 0])
        scores = pca.transform(readings[:1_000]) * signs
        return pca.explained_variance_ratio_, pca.components_.T * signs, scores

    return Parallel()(delayed(decompose)(seed) for seed in range(3))


def classes_predicted_by_fitted_rivals():
    X, y = datasets.make_classification(3_000, 8, n_informative=5, class_sep=1.5, random_state=16)
    X_train, X_test, y_train, _ = train_test_split(X, y, random_state=16)
    rivals = {"svm": SVC(tol=1e-9), "neighbours": KNeighborsClassifier(7), "bayes": GaussianNB()}
    models = Parallel()(
        delayed(make_pipeline(StandardScaler(), rival).fit)(X_train, y_train)
        for rival in rivals.values()
    )
    return pd.DataFrame({n: m.predict(X_test) for n, m in zip(rivals, models, strict=True)})


def _fitted(model, X, y):
    return model.fit(X, y)


def targets_predicted_by_fitted_regressors():
    X, y = datasets.make_friedman1(22_000, n_features=8, noise=1, random_state=17)
    candidates = (
        Lasso(alpha=0.05, tol=1e-12),
        HistGradientBoostingRegressor(max_iter=15, max_depth=3, early_stopping=False),
    )
    models = Parallel()(delayed(_fitted)(model, X[:20_000], y[:20_000]) for model in candidates)
    predictions = np.column_stack([model.predict(X[20_000:]) for model in models])
    return predictions, metrics.root_mean_squared_error(y[20_000:], predictions.mean(axis=1))
