"""Takes the values of pandas apart into plain data. `_executor/frames.py` builds them again."""

import datetime
from typing import Any

import numpy
import pandas

from .plain import not_plain

UNSORTED_LABELS_MAX = 1024
"""pandas hashes labels unless they are sorted, and colliding numbers take quadratic time."""


def take_apart(value: Any) -> tuple[object, ...] | None:
    """The name of a form and its parts, or `None` if the value has no form."""
    match value:
        case pandas.DataFrame():
            columns = [_column(column) for _, column in value.items()]
            return "frame", columns, value.index, value.columns
        case pandas.Series():
            return "series", _column(value), value.index, value.name
        case pandas.RangeIndex():
            return "range", value.start, value.stop, value.step, value.name
        case pandas.MultiIndex():
            if max(value.levshape) > UNSORTED_LABELS_MAX:
                # This sorts the levels, and keeps the order of the rows.
                rows = [value.get_level_values(level) for level in range(value.nlevels)]
                value = pandas.MultiIndex.from_arrays(rows)
            return "levels", list(map(_column, value.levels)), list(value.codes), list(value.names)
        case pandas.Index():
            return "index", _column(value), value.name, _frequency(value)
        case pandas.api.extensions.ExtensionArray():
            return "array", _column(pandas.Series(value))
        case pandas.Timestamp() | pandas.Timedelta() | pandas.Period() | pandas.Interval():
            return "scalar", _column(pandas.Series([value]))
        case _ if value is pandas.NA or value is pandas.NaT:
            return (str(value),)
    return None


def _column(values: Any) -> tuple[object, ...]:
    """The values of a series or an index."""
    dtype = values.dtype
    array = values.array
    match dtype:
        case numpy.dtype(kind="O" | "S"):
            return "objects", values.tolist()
        case numpy.dtype():
            return "numbers", values.to_numpy()
        case pandas.StringDtype():
            return dtype.name, array.to_numpy(object, na_value=None).tolist()
        case pandas.CategoricalDtype():
            return "categories", _column(array.categories), array.codes, bool(array.ordered)
        case pandas.DatetimeTZDtype():
            return "zoned", array.tz_convert(None).to_numpy(), _zone(dtype.tz)
        case pandas.PeriodDtype():
            return "periods", array.asi8, array.freqstr
        case pandas.IntervalDtype():
            return "intervals", _column(array.left), _column(array.right), array.closed
        case _ if dtype.name.startswith(("Int", "UInt", "Float", "boolean")):
            return "masked", array.to_numpy(dtype.numpy_dtype, na_value=0), array.isna()
    raise not_plain(f"a column of `{dtype}`")


def _zone(zone: datetime.tzinfo) -> str | datetime.timedelta:
    # zoneinfo has a `key`, and pytz a `zone`.
    found = getattr(zone, "key", None) or getattr(zone, "zone", None) or zone.utcoffset(None)
    if found is None:
        raise not_plain(f"a time zone of the type `{type(zone).__name__}`")
    return found


def _frequency(index: Any) -> str | None:
    # A name does not describe a frequency with holidays, for example.
    is_time = isinstance(index, pandas.DatetimeIndex | pandas.TimedeltaIndex)
    return index.freqstr if is_time and index.freq == index.freqstr else None
