"""Joins small inputs in one blob. A blob for each would cost a request and several syncs."""

import os
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ._job import Data, name_of, open_data

SMALL_BYTES_MAX = 256 << 10
"""A longer input is a blob of its own. Both sizes are those of crates/runtime/api/src/pack.rs."""
PACK_BYTES = 8 << 20
"""A pack is in memory as a whole, and ends with the input that makes it so long."""


class Source(NamedTuple):
    data: Data
    fields: dict[str, object]
    """Those of `types.Source`, except for the blob and its length."""


def sources_of(inputs: Sequence[Data]) -> Iterator[Source]:
    """Keeps the order of the inputs."""
    small: list[tuple[str, bytes]] = []
    size = 0
    for position, data in enumerate(inputs):
        name = name_of(data, f"inputs[{position}]")
        if is_small := _is_small(data):
            with open_data(data) as file:
                small.append((name, file.read()))
            size += len(small[-1][1])
        if small and (size >= PACK_BYTES or not is_small):
            yield _joined(small)
            small, size = [], 0
        if not is_small:
            yield Source(data, {"name": name})
    if small:
        yield _joined(small)


def _is_small(data: Data) -> bool:
    """A pipe has no length to go by."""
    if isinstance(data, bytes):
        return len(data) <= SMALL_BYTES_MAX
    return os.path.isfile(data) and os.path.getsize(data) <= SMALL_BYTES_MAX


def _joined(small: list[tuple[str, bytes]]) -> Source:
    files = [{"name": name, "len": len(content)} for name, content in small]
    return Source(b"".join(content for _, content in small), {"name": "", "files": files})
