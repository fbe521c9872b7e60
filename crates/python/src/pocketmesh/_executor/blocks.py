"""Holds a task's output so that a large result is in memory only once.

specs/protocol/executor.md §2.
"""

import io
import itertools
import mmap
from collections import deque
from collections.abc import Iterator
from typing import Any, BinaryIO

_BLOCK_BYTES = 4 << 20


class Blocks(io.RawIOBase):
    """Bytes whose memory returns to the system as they are read. The heap would keep it."""

    def __init__(self) -> None:
        self._parts: deque[memoryview] = deque()
        self._room = memoryview(bytearray())
        self._len = 0

    def __len__(self) -> int:
        return self._len

    def append(self, data: bytes) -> None:
        size = len(data)
        if size > len(self._room):
            self._room = memoryview(mmap.mmap(-1, max(size, _BLOCK_BYTES), mmap.MAP_PRIVATE))
        self._room[:size] = data
        self._parts.append(self._room[:size])
        self._room = self._room[size:]
        self._len += size

    def split_off(self, count: int) -> "Blocks":
        """Takes up to so many bytes from the front, without copying them."""
        front = Blocks()
        front._parts.extend(self._take(count))
        front._len = sum(map(len, front._parts))
        return front

    def startswith(self, prefix: bytes) -> bool:
        first = itertools.islice(self._parts, len(prefix))
        return b"".join(part[: len(prefix)] for part in first).startswith(prefix)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        filled = 0
        for part in self._take(len(buffer)):
            buffer[filled : filled + len(part)] = part
            filled += len(part)
        return filled

    def readall(self) -> bytes:
        return b"".join(self._take(self._len))

    def _take(self, count: int) -> Iterator[memoryview]:
        while count and self._parts:
            part = self._parts.popleft()
            if len(part) > count:
                self._parts.appendleft(part[count:])
                part = part[:count]
            count -= len(part)
            self._len -= len(part)
            yield part


def opened(data: bytes | Blocks) -> BinaryIO:
    return io.BytesIO(data) if isinstance(data, bytes) else io.BufferedReader(data)
