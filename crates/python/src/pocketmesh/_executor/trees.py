"""Restores scikit-learn's trees and their boosted sums, whose compiled code checks no index."""

import functools
import operator
from typing import Any

import numpy
import sklearn

from .arrays import checked, indices

_BITSET_WORDS = 8


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise ValueError(otherwise)


def width(model: Any) -> int:
    """The number of columns. scikit-learn compares each input with it."""
    columns = model.n_features_in_
    require(type(columns) is int and 0 < columns < 1 << 31, "its number of features is invalid")
    return int(columns)


def decision_tree(model: Any) -> None:
    """Only here is a `Tree` made, so no input reaches it but through its estimator."""
    from sklearn.tree._tree import NODE_DTYPE, TREE_LEAF, Tree

    nodes, values, classes, depth = model.tree_
    require(type(depth) is int, "a tree misstates its depth")
    nodes = _widened(nodes, NODE_DTYPE)
    splits = numpy.flatnonzero(nodes["left_child"] != TREE_LEAF)
    _check_branches(splits, nodes["left_child"], nodes["right_child"])
    indices(nodes["feature"][splits], width(model))
    checked(values, "f", (len(nodes), len(classes), None))
    indices(classes, values.shape[2] + 1, start=1)
    tree = Tree(width(model), classes.astype(numpy.intp), len(classes))
    state = {"max_depth": depth, "node_count": len(nodes), "nodes": nodes, "values": values}
    tree.__setstate__(state)
    # `decision_path` allocates by the depth.
    deepest = tree.compute_node_depths().max() - 1
    require(deepest <= tree.max_depth <= len(nodes), "a tree misstates its depth")
    model.tree_ = tree


def _widened(nodes: Any, dtype: Any) -> Any:
    """The sandbox's indices have 32 bits."""
    require(checked(nodes, "V", (None,)).dtype.names == dtype.names, "its nodes have other fields")
    return nodes.astype(dtype, casting="same_kind")


def _check_branches(splits: Any, left: Any, right: Any) -> None:
    """Each node but the first must have one parent, which precedes it."""
    children = numpy.stack([left[splits], right[splits]])
    has_each_once = numpy.array_equal(numpy.sort(children, None), numpy.arange(1, len(left)))
    require(len(left) and has_each_once and (children > splits).all(), "its nodes form no tree")


def boosting(model: Any) -> None:
    """The trees write into the predictions of `init_`, a column for each tree of a stage."""
    is_classifier = isinstance(model, sklearn.base.ClassifierMixin)
    classes = operator.index(model.n_classes_) if is_classifier else 1
    columns = classes if classes > 2 else 1
    require(classes > 0, "it has no classes")
    require(model.n_trees_per_iteration_ == columns, "its stages do not fit its classes")
    for tree in checked(model.estimators_, "O", (None, columns)).flat:
        is_tree = type(tree) is sklearn.tree.DecisionTreeRegressor and hasattr(tree, "tree_")
        require(is_tree and width(tree) == width(model), "a stage does not fit its features")
    first = model.init_
    if is_classifier and type(first) is sklearn.dummy.DummyClassifier:
        checked(first.class_prior_, "f", (classes,))
        vars(first).update(n_outputs_=1, n_classes_=classes)
    elif not is_classifier and type(first) is sklearn.dummy.DummyRegressor:
        first.n_outputs_ = 1
    else:
        require(type(first) is str, "its `init` cannot be checked")
    model._loss = model._get_loss(sample_weight=None)


def bins(mapper: Any) -> None:
    require(type(mapper.bin_thresholds_) is list, "its bins are no list")
    for column in (mapper.is_categorical_, mapper.n_bins_non_missing_):
        checked(column, "u", (len(mapper.bin_thresholds_),))
    mapper.n_threads = None


def histogram_boosting(model: Any) -> None:
    from sklearn.ensemble._hist_gradient_boosting import binning, common, predictor

    # During a fit, the model checks no input.
    require(not hasattr(model, "_in_fit"), "its fit has not ended")
    require(type(model._bin_mapper) is binning._BinMapper, "it has no bins")
    is_categorical = checked(model._bin_mapper.is_categorical_, "u", (width(model),))
    stages = model._predictors
    require(type(stages) is list and set(map(type, stages)) <= {list}, "its stages are no lists")
    for tree in (tree for stage in stages for tree in stage):
        require(type(tree) is predictor.TreePredictor, "a stage is no tree")
        nodes = tree.nodes = _widened(tree.nodes, common.PREDICTOR_RECORD_DTYPE)
        splits = numpy.flatnonzero(nodes["is_leaf"] == 0)
        _check_branches(splits, nodes["left"], nodes["right"])
        indices(nodes["feature_idx"][splits], width(model))
        by_category = nodes[splits[nodes["is_categorical"][splits] != 0]]
        require(is_categorical[by_category["feature_idx"]].all(), "a feature has no categories")
        for bitsets in (tree.raw_left_cat_bitsets, tree.binned_left_cat_bitsets):
            indices(by_category["bitset_idx"], len(checked(bitsets, "u", (None, _BITSET_WORDS))))
    if model._preprocessor is not None:
        _keep_width(model._preprocessor, checked(model.is_categorical_, "b", (width(model),)))
    require(type(model.n_trees_per_iteration_) is int, "its stages do not fit its classes")
    model._loss = model._get_loss(sample_weight=None)


def _keep_width(columns: Any, is_categorical: Any) -> None:
    """The trees read what this transformer returns, so it must pass on each column."""
    require(type(columns) is sklearn.compose.ColumnTransformer, "it has no encoder")
    encoder = columns.transformers_[0][1]
    require(type(encoder) is sklearn.preprocessing.OrdinalEncoder, "it has no encoder")
    if hasattr(columns, "feature_names_in_"):
        names = checked(columns.feature_names_in_, "O", is_categorical.shape)
        require(all(isinstance(name, str) for name in names), "its features have no names")
    as_floats = functools.partial(sklearn.utils.check_array, dtype=float, ensure_all_finite=False)
    numerical = sklearn.preprocessing.FunctionTransformer(as_floats).set_output(transform="default")
    columns.transformers_ = [
        ("encoder", encoder, is_categorical),
        ("numerical", numerical, ~is_categorical),
    ]
    columns._transformer_to_input_indices = {
        name: numpy.flatnonzero(mask).tolist() for name, _, mask in columns.transformers_
    }
