"""What calls have asked for in vain. The requester fails them if it would have had the answer.

A module may keep what it has concluded from a miss. So a miss outlives its chunk, for as long as
the state of the modules does. specs/protocol/executor.md §5.
"""

import contextlib
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Literal

Kind = Literal["variable", "listing", "path", "module", "refusal"]

_CARRIED_PATHS_MAX = 256
"""Caches fill in the first calls, while later ones may each look for a path of their own."""

_current: dict[tuple[Kind, str], None] = {}
"""In the order of their occurrence."""
_lasting: dict[tuple[Kind, str], None] = {}
_forgiven: dict[tuple[Kind, str], None] = {}


class Refused(RuntimeError):
    """The task cannot do what the script would. Its calls fail, even if one catches this."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        note("refusal", reason)


def note(kind: Kind, name: str, *, is_lasting: bool = False) -> None:
    """A lasting miss counts for all later calls of this process."""
    (_lasting if is_lasting else _current)[kind, name] = None


def of(kind: Kind) -> list[str]:
    return [name for its_kind, name in _lasting | _current if its_kind == kind]


def forget(kind: Kind, names: Iterable[str]) -> None:
    for name in names:
        _current.pop((kind, name), None)


@contextlib.contextmanager
def forgiving() -> Iterator[None]:
    """The misses of a block that succeeds do not count, until `unforgive`."""
    before = len(_current)
    yield
    while len(_current) > before:
        _forgiven[_current.popitem()[0]] = None


def unforgive() -> None:
    _current.update(_forgiven)


def make_lasting() -> None:
    _lasting.update(_current)


def clear() -> None:
    _current.clear()


def carry_over(is_input: Callable[[str], bool]) -> None:
    """Ends a chunk. A missing file that calls may write themselves says nothing of later calls."""
    kept = set(itertools.islice(filter(is_input, of("path")), _CARRIED_PATHS_MAX))
    forget("path", set(of("path")) - kept)
