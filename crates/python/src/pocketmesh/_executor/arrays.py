"""Builds the values of numpy from parts that a stranger chose, and checks arrays for others."""

import math
import re
import sys
from typing import Any

import numpy

from .._task.science import SERIES

_EMPTY_SHAPE_MAX = 1 << 24
"""An empty array has no bytes to bound its other axes, along which a sum would allocate."""

_DTYPE = re.compile(r"[<>|](b1|[iu][1248]|f[248]|c8|c16|[SU][1-9]\d{0,8}|[mM]8(\[[a-zA-Z]+\])?)")

_SEED_WORDS_MAX = 16
"""Mixing a seed takes quadratic time."""


def checked(array: Any, kinds: str, shape: tuple[int | None, ...] | None = None) -> Any:
    """Returns an array of one of these kinds of `dtype`. An axis of `None` may have any length."""
    # A mask would hide values from the checks, but not from compiled code.
    if (
        type(array) is not numpy.ndarray
        or array.dtype.kind not in kinds
        or not array.dtype.isnative
    ):
        raise ValueError("an array is not plain data of the right type")
    if shape is not None:
        axes = zip(shape, array.shape, strict=False)
        if len(shape) != array.ndim or any(wanted not in (None, got) for wanted, got in axes):
            raise ValueError("an array is not plain data of the right shape")
    return array


def indices(array: Any, end: int, start: int = 0) -> Any:
    """Returns a vector of integers in `range(start, end)`."""
    if (
        len(checked(array, "iu", (None,)))
        and not start <= int(array.min()) <= int(array.max()) < end
    ):
        raise ValueError("an index is out of range")
    return array


def build(items: list[Any]) -> object:
    match items:
        case ["objects", tuple(shape), list(values)]:
            _check_shape(shape, 8, 8 * len(values))
            return numpy.fromiter(values, object, len(values)).reshape(shape)
        case [str("matrix" | "recarray" as name), numpy.ndarray() as array]:
            return array.view(getattr(numpy, name))
        case ["dtype", numpy.ndarray() as array]:
            return array.dtype
        case ["masked"]:
            return numpy.ma.masked
        case ["masked", numpy.ndarray() as data, mask, fill, bool(is_hard)]:
            if mask is not numpy.ma.nomask:
                mask = numpy.asarray(mask) if isinstance(mask, numpy.generic) else mask
                checked(mask, "bV", data.shape)
            is_item = fill is None or isinstance(fill, numpy.generic | str)
            # Even an empty array allocates one item as its fill value.
            if is_item and data.itemsize <= max(data.nbytes, 1024):
                return numpy.ma.MaskedArray(data, mask, fill_value=fill, hard_mask=is_hard)
        case ["poly1d", weights, str(symbol)]:
            return numpy.poly1d(checked(weights, "iufc"), variable=symbol)
        case [str(name), weights, domain, window, str(symbol)] if name in SERIES:
            parts = (checked(part, "iufc") for part in (weights, domain, window))
            return getattr(numpy.polynomial, name)(*parts, symbol=symbol)
        case ["RandomState", key, int(position), int(has_normal), float(normal)]:
            # numpy reads the key at this position unchecked.
            if 0 <= position <= len(checked(key, "u", (624,))):
                legacy = numpy.random.RandomState(0)
                legacy.set_state(("MT19937", key, position, has_normal, normal))
                return legacy
        case ["Generator", dict(state), list(entropy), list(key), int(pool), int(children)]:
            words = (
                *entropy,
                *key,
                *state["state"].values(),
                state["has_uint32"],
                state["uinteger"],
            )
            is_short = all(type(word) is int and word.bit_length() <= 512 for word in words)
            if is_short and pool <= _SEED_WORDS_MAX:
                seed = numpy.random.SeedSequence(
                    entropy, spawn_key=key, pool_size=pool, n_children_spawned=children
                )
                bits: Any = numpy.random.PCG64(seed)
                bits.state = state
                return numpy.random.Generator(bits)
    raise ValueError("it is not plain data")


def from_bytes(described: object, shape: tuple[Any, ...], data: bytes) -> object:
    dtype = numpy.dtype(_dtype(described))
    _check_shape(shape, dtype.itemsize, len(data))
    array = numpy.frombuffer(bytearray(data), dtype).reshape(shape)
    _check_text(array)
    return array


def _check_shape(shape: tuple[Any, ...], item_bytes: int, all_bytes: int) -> None:
    if not item_bytes or size(shape) * item_bytes != all_bytes:
        raise ValueError("the shape of an array does not fit its bytes")
    if not all_bytes and size(tuple(filter(None, shape))) * item_bytes > _EMPTY_SHAPE_MAX:
        raise ValueError("an empty array has a huge shape")


def size(shape: tuple[Any, ...]) -> int:
    if len(shape) > 32 or not all(type(axis) is int and 0 <= axis < 1 << 31 for axis in shape):
        raise ValueError("an array has a huge shape")
    return int(math.prod(shape))


def _dtype(described: object) -> Any:
    match described:
        case str(name) if _DTYPE.fullmatch(name):
            return name
        case (tuple(names), list(formats), list(offsets), int(itemsize)):
            fields = [numpy.dtype((_dtype(base), shape)) for base, shape in formats if size(shape)]
            sizes = [field.itemsize for field in fields]
            # Fields that overlap or are empty would multiply the values that the bytes stand for.
            if all(sizes) and sum(sizes) <= itemsize:
                return {"names": names, "formats": fields, "offsets": offsets, "itemsize": itemsize}
    raise ValueError("an array has a type that is not plain data")


def _check_text(array: Any) -> None:
    """numpy would make strings of any numbers, which Python assumes to be characters."""
    for name in array.dtype.names or ():
        _check_text(array[name])
    if array.dtype.kind == "U":
        if array.flatten().view(f"{array.dtype.str[0]}u4").max(initial=0) > sys.maxunicode:
            raise ValueError("an array of text has invalid characters")
