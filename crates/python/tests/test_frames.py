"""The values of pandas as plain data: honest ones and forged ones. No daemon runs here."""

import datetime
import random

import numpy as np
import pandas as pd
import pytest

from pocketmesh import BadResult
from pocketmesh._executor.forms import Classes
from pocketmesh._executor.plain import decode
from pocketmesh._task.plain import encode

DAYS = pd.date_range("2024-03-30", periods=3, tz="Europe/Paris", name="day")
TABLE = pd.DataFrame(
    {
        "int": [1, 2, 2**40],
        "float": np.float32([0.5, np.nan, 2]),
        "str": ["a", None, "ü"],
        "string": pd.array(["a", None, ""], "string"),
        "object": [[1], None, datetime.date.min],
        "text as objects": pd.Series(["a", "b", "c"], dtype=object),
        "Int8": pd.array([1, None, 3], "Int8"),
        "Float64": pd.array([1.5, None, 3]),
        "boolean": pd.array([True, None, False]),
        "category": pd.Categorical(["b", None, "a"], ["b", "a", "c"], ordered=True),
        "bins": pd.cut([1, 5, 9], 2),
        "zoned": DAYS,
        "offset": pd.to_datetime(["2024-01-01T00:00+05:30", None, None]),
        "naive": DAYS.tz_localize(None).as_unit("s"),
        "duration": DAYS - DAYS[0],
        "month": pd.period_range("2024-01", periods=3, freq="M"),
    }
)
VALUES = {
    "all types": TABLE,
    "no rows": TABLE[:0],
    "no columns": TABLE[[]],
    "empty": pd.DataFrame(),
    "equal labels": pd.DataFrame([[1, "a"], [2, "b"]], [7, 7], ["x", "x"]),
    "transposed": TABLE.T,
    "groups": TABLE.groupby(["category", "zoned"]).agg({"int": ["sum", "max"]}),
    "missing labels": TABLE.set_index(["str", "bins"]),
    "series": pd.Series([1.5, 2, 3], DAYS, name=("a", 1)),
    "range": pd.RangeIndex(9, 0, -2, name="r"),
    "large levels": pd.MultiIndex([-(np.arange(5000) ** 2)], [range(5000)]),
    "periods": pd.period_range("2024", periods=2, freq="Q"),
    "unique": TABLE["str"].unique(),
    "scalars": [DAYS[2], pd.Timestamp(1), pd.Timedelta(1), pd.Period("2024"), pd.NA, pd.NaT],
}


def assert_same(got, wanted):
    assert (type(got), repr(got)) == (type(wanted), repr(wanted))
    match wanted:
        case pd.DataFrame():
            pd.testing.assert_frame_equal(got, wanted, check_exact=True)
        case pd.Series():
            pd.testing.assert_series_equal(got, wanted, check_exact=True)
        case pd.Index():
            pd.testing.assert_index_equal(got, wanted, exact=True)


@pytest.mark.parametrize("name", VALUES)
def test_a_value_comes_back_as_it_was(name):
    assert_same(decode(encode(VALUES[name]), Classes()), VALUES[name])


def test_other_values_are_named():
    with pytest.raises(TypeError, match="`DataFrameGroupBy` cannot come back"):
        encode(TABLE.groupby("int"))
    with pytest.raises(TypeError, match="a column of `Sparse"):
        encode(pd.Series([1], dtype="Sparse[int]"))


ONE = np.array([1])
COLUMN = ("numbers", ONE)
LONG = pd.RangeIndex(10**8)
FORGED = {
    "function": (["read_pickle", "x"], "not plain"),
    "huge range": (["range", 0, 10**15, 1, None], "huge range"),
    "repeated value": (["frame", [COLUMN], LONG, pd.Index(["a"])], "does not fit"),
    "missing columns": (["frame", [], LONG, LONG], "Length mismatch"),
    "range as values": (["array", ("numbers", LONG)], "not plain"),
    "range as text": (["array", ("str", [LONG])], "not plain"),
    "matrix": (["array", ("numbers", np.ones((2, 2)))], "not plain"),
    "short mask": (["array", ("masked", ONE, np.zeros(0, bool))], "must match"),
    "wild category": (["array", ("categories", COLUMN, ONE, False)], "no label"),
    "wild level": (["levels", [COLUMN], [ONE * 256], [None]], "no label"),
    "uneven levels": (["levels", [COLUMN] * 2, [ONE - 1, ONE[:0]], [1, 2]], "Unequal"),
    "unsorted labels": (["levels", [("numbers", -np.arange(10**5))], [ONE], [1]], "too many"),
    "file as zone": (["array", ("zoned", ONE.view("M8[s]"), "dateutil/x")], "not known"),
    "long frequency": (["array", ("periods", ONE, "1h" * 10**5)], "not plain"),
}


@pytest.mark.parametrize("name", FORGED)
def test_a_forged_value_is_refused(name):
    parts, message = FORGED[name]
    with pytest.raises(BadResult, match=message):
        decode(b"o" + encode(["pandas", *parts])[1:], Classes())


@pytest.mark.filterwarnings("ignore")
def test_damaged_frames_raise_nothing_else():
    good = encode([TABLE, VALUES["groups"], VALUES["series"]])
    rng = random.Random(0)
    refused = 0
    for _ in range(1000):
        data = bytearray(good)
        data[rng.randrange(len(data))] = rng.randrange(256)
        try:
            decode(bytes(data), Classes())
        except BadResult:
            refused += 1
    assert refused > 500
