"""Builds the values of pandas from parts that a stranger chose. specs/protocol/executor.md §4.

pandas repeats a scalar along an index, reads codes unchecked, and opens the file that a time zone
names. So it gets only arrays of checked types and lengths, and names from fixed lists.
"""

import datetime
import functools
import re
import zoneinfo
from typing import Any

import numpy
import pandas

from .._task.frames import UNSORTED_LABELS_MAX
from .arrays import checked
from .forms import bounded_range

_FREQUENCY = re.compile(r"-?\d{0,12}[A-Za-z]{1,4}(-\w{1,4}){0,4}")

_zone_names = functools.cache(zoneinfo.available_timezones)


def build(items: list[Any]) -> object:
    match items:
        case ["frame", list(columns), pandas.Index() as index, pandas.Index() as labels]:
            # Without their index, pandas has no labels to align, and so none to hash.
            rows = pandas.RangeIndex(len(index))
            series = {at: _series(column, rows) for at, column in enumerate(columns)}
            frame = pandas.DataFrame(series, rows)
            frame.index = index
            frame.columns = labels
            return frame
        case ["series", column, pandas.Index() as index, name]:
            return _series(column, index, name)
        case ["range", int(start), int(stop), int(step), name]:
            return pandas.RangeIndex.from_range(bounded_range(start, stop, step), name)
        case ["levels", list(levels), list(codes), list(names)]:
            labels = list(map(_labels, levels))
            codes = [_codes(*level) for level in zip(codes, labels, strict=True)]
            return pandas.MultiIndex(labels, codes, names=names)
        case ["index", column, name, None]:
            return _index(column, name)
        case ["index", column, name, str(frequency)] if _FREQUENCY.fullmatch(frequency):
            index = _index(column, name)
            return type(index)(index, freq=frequency)
        case ["array", column]:
            return _index(column).array
        case ["scalar", column]:
            return _index(column).item()
        case ["<NA>"]:
            return pandas.NA
        case ["NaT"]:
            return pandas.NaT
    raise ValueError("it is not plain data")


def _series(column: object, index: Any, name: object = None) -> Any:
    values = _values(column)
    if len(values) != len(index):
        raise ValueError("a column does not fit its index")
    return pandas.Series(values, index, values.dtype, name, copy=False)


def _index(column: object, name: object = None) -> Any:
    values = _values(column)
    return pandas.Index(values, values.dtype, name=name, tupleize_cols=False)


def _values(column: object) -> Any:
    match column:
        case ("numbers", array):
            return _vector(array, "biufcmM")
        case ("objects", list(values)):
            return numpy.fromiter(values, object, len(values))
        case (str("str" | "string" as name), list(texts)) if _types(texts) <= {str, type(None)}:
            # Before pandas 3, `str` would pad all texts to the longest, and spell out `None`.
            if isinstance(pandas.api.types.pandas_dtype(name), numpy.dtype):
                return _values(("objects", texts))
            return pandas.array(_values(("objects", texts)), name)
        case ("masked", array, mask):
            kinds = {"b": pandas.arrays.BooleanArray, "f": pandas.arrays.FloatingArray}
            kind = kinds.get(_vector(array, "biuf").dtype.kind, pandas.arrays.IntegerArray)
            return kind(array, _vector(mask, "b"))
        case ("categories", categories, codes, bool(is_ordered)):
            labels = _labels(categories)
            return pandas.Categorical.from_codes(_codes(codes, labels), labels, is_ordered)
        case ("zoned", array, zone):
            return pandas.DatetimeIndex(_vector(array, "M"), tz="UTC").tz_convert(_zone(zone)).array
        case ("periods", array, str(frequency)) if _FREQUENCY.fullmatch(frequency):
            return pandas.arrays.PeriodArray(_vector(array, "i"), pandas.PeriodDtype(frequency))
        case ("intervals", ("numbers" | "zoned", *_) as left, right, str(closed)):
            return pandas.arrays.IntervalArray.from_arrays(_index(left), _index(right), closed)
    raise ValueError("a column is not plain data")


def _types(values: Any) -> set[type]:
    return set(map(type, values))


def _vector(array: object, kinds: str) -> Any:
    return checked(array, kinds, (None,))


def _codes(codes: object, labels: Any) -> Any:
    vector = _vector(codes, "i")
    if vector.min(initial=-1) < -1 or int(vector.max(initial=-1)) >= len(labels):
        raise ValueError("a code has no label")
    return vector


def _labels(column: object) -> Any:
    """Categories, or a level of an index. pandas goes on to check that they are distinct."""
    labels = _index(column)
    if labels.dtype == object or isinstance(labels.dtype, pandas.StringDtype):
        # Python salts the hashes of these.
        salted = {str, bytes, datetime.date}
        if _types(labels) <= salted:
            return labels
        if not _types(labels) <= salted | {bool, int, float, datetime.time, pandas.Timestamp}:
            raise ValueError("categories or levels are not numbers, text or times: use columns")
    elif labels.dtype.kind in "iufmM" or labels.dtype.name.startswith(("period", "category")):
        keys = labels.codes if labels.dtype.name == "category" else labels
        # pandas remembers the second answer, and then needs no hashes.
        if (keys[:-1] < keys[1:]).all() and labels.is_monotonic_increasing:
            return labels
    if len(labels) > UNSORTED_LABELS_MAX:
        raise ValueError("too many categories or levels are neither text nor sorted numbers")
    return labels


def _zone(zone: object) -> datetime.tzinfo | str:
    if isinstance(zone, datetime.timedelta):
        return datetime.timezone(zone)
    if isinstance(zone, str) and zone in _zone_names():
        return zone
    raise ValueError("a time zone is not known here")
