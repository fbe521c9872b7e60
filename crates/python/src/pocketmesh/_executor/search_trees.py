"""Sends the search trees of scipy and scikit-learn to the sandbox.

Their pickles have the memory of compiled code, whose indices have 32 bits there. A tree that is
built anew there might answer otherwise where distances are equal, so the same one is converted.
"""

import sys
from typing import Any

from .._errors import CannotTravel

_OF_SCIPY = "split_dim children split start end less_at greater_at less greater".split()


def reduce(value: Any) -> tuple[Any, ...] | None:
    """`None` if the value is no such tree, or fits as it is."""
    if sys.maxsize < 2**32:
        return None
    spatial = sys.modules.get("scipy.spatial")
    neighbors = sys.modules.get("sklearn.neighbors")
    if spatial and isinstance(value, spatial.cKDTree):
        make, arguments, (nodes, *middle, indices, box, box_data), *_ = value.__reduce_ex__(5)
        state = _nodes_of_scipy(nodes, value.size), *middle, _narrowed(indices), box, box_data
        return make, arguments, state
    if neighbors and isinstance(value, neighbors.KDTree | neighbors.BallTree):
        make, arguments, (points, indices, nodes, *rest) = value.__reduce__()
        return make, arguments, (points, _narrowed(indices), _narrowed(nodes), *rest)
    return None


def _nodes_of_scipy(data: Any, count: int) -> Any:
    """scipy has them as bytes, and computes their two pointers anew."""
    import numpy

    layout = numpy.dtype([(name, "f8" if name == "split" else "i8") for name in _OF_SCIPY])
    if data.nbytes != count * layout.itemsize:
        raise CannotTravel("the sandbox cannot read a `KDTree` of your scipy: build it in the call")
    nodes = numpy.frombuffer(data.tobytes(), layout).copy()
    nodes["less_at"] = nodes["greater_at"] = 0
    return _narrowed(nodes).view(data.dtype)


def _narrowed(array: Any) -> Any:
    import numpy

    if not array.dtype.names:
        return array.astype("i4")
    fields = [(name, "i4" if array[name].dtype.kind == "i" else "f8") for name in array.dtype.names]
    # Its padding must not carry this process's memory to strangers.
    narrow = numpy.zeros(array.shape, numpy.dtype(fields, align=True))
    narrow[...] = array
    return narrow
