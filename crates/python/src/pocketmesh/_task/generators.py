"""Random generators that several calls have in common. Each task can only get a copy of one.

So only one call may draw from each state. Tasks report which they drew from, and the requester
fails the calls that would repeat its numbers. specs/protocol/executor.md §5.
"""

import _random
import contextlib
import hashlib
import pickle
import random
import sys
from collections.abc import Iterator
from typing import Any

Label = tuple[str, bytes]
"""A generator's name for people, and what tells it and its state from all others."""

_PYTHON = "random"
_NUMPY = "numpy.random"


class _Seeding(_random.Random):
    """`random.Random` passes these calls on to it, even if a name was bound to them earlier."""

    is_seeded = False

    def seed(self, seed: object = None, /) -> None:
        self.is_seeded = seed is not None
        super().seed(seed)

    def setstate(self, state: Any, /) -> None:
        self.is_seeded = True
        super().setstate(state)


class _Random(random.Random, _Seeding):  # type: ignore[misc]
    """Python does not record whether a generator was seeded."""

    def __reduce__(self) -> tuple[object, ...]:
        return random.Random, (), self.getstate()


vars(random)["_inst"].__class__ = _Random


def of_module(name: str) -> Any:
    """The generator behind the functions of `random` or `numpy.random`."""
    __import__(name)
    module = sys.modules[name]
    return module._inst if name == _PYTHON else module.mtrand._rand


def of_modules() -> dict[str, Any]:
    return {name: of_module(name) for name in (_PYTHON, _NUMPY) if name in sys.modules}


def is_generator(value: object) -> bool:
    kind = type(value)
    is_numpy = kind.__name__ in ("Generator", "RandomState") and kind.__module__.startswith(_NUMPY)
    return is_numpy or kind in (random.Random, _Random)


def _is_seeded(generator: Any) -> bool:
    if isinstance(generator, _Random):
        return generator.is_seeded
    # `RandomState.seed` drops the sequence. A `Generator` cannot be seeded again.
    return hasattr(generator, "seed") and generator._bit_generator._seed_seq is None


def _state(generator: Any) -> Any:
    if isinstance(generator, random.Random):
        return generator.getstate()
    if hasattr(generator, "seed"):
        return generator.get_state(legacy=False)
    return generator.bit_generator.state


def _reset(generator: Any, state: Any = None) -> None:
    """Gives it this state or a random one. Afterwards it does not count as seeded."""
    if isinstance(generator, _Random):
        generator.seed()
        if state:
            generator.setstate(state)
        generator.is_seeded = False
    elif hasattr(generator, "seed"):
        numpy_random = sys.modules[_NUMPY]
        kind = state["bit_generator"] if state else "MT19937"
        generator.__init__(getattr(numpy_random, kind)())
        if state:
            generator.set_state(state)


class Copy:
    """Tells whether calls draw from a generator of the script."""

    def __init__(self, name: str, key: str, generator: Any, state: Any) -> None:
        _reset(generator, state)
        self._generator = generator
        self._digest = self._present_digest()
        self.label: Label = name, key.encode() + self._digest

    def _present_digest(self) -> bytes:
        return hashlib.sha256(pickle.dumps(_state(self._generator), 5)).digest()

    def was_drawn_from(self) -> bool:
        """Since the last time. After a call has seeded it, its numbers are not the script's."""
        if _is_seeded(self._generator):
            return False
        before, self._digest = self._digest, self._present_digest()
        return before != self._digest


_arrived: list[Copy] = []
_restored: set[str] = set()
"""The modules whose generators have a state of the script."""
_kept: set[str] = set()
"""The modules whose generators the initializer has seeded."""


def arrive(name: str, key: str, pickled: bytes) -> object:
    """Unpickles a generator that came with a function, or with the state of a module."""
    generator = pickle.loads(pickled)
    if isinstance(generator, random.Random):
        generator.__class__ = _Random
    _arrived.append(Copy(name, key, generator, _state(generator)))
    return generator


def take_arrived() -> list[Copy]:
    taken = _arrived.copy()
    _arrived.clear()
    return taken


def seeded() -> dict[str, bytes]:
    """The states of the modules' generators that this process has seeded, each as a pickle."""
    found = of_modules()
    return {name: pickle.dumps(_state(found[name]), 5) for name in found if _is_seeded(found[name])}


def restore(script: dict[str, bytes]) -> list[Copy]:
    """Takes on the result of the script's `seeded`. Other generators are random in each task."""
    copies = []
    for name in (_PYTHON, _NUMPY):
        if name in script.keys() - _kept:
            with contextlib.suppress(ImportError):
                copies.append(Copy(name, name, of_module(name), pickle.loads(script[name])))
            _restored.add(name)
        elif name in sys.modules and name not in _kept:
            # An import may have seeded it, in all tasks alike.
            if name in _restored or _is_seeded(of_module(name)):
                _reset(of_module(name))
            _restored.discard(name)
    return copies


@contextlib.contextmanager
def keeping() -> Iterator[None]:
    yield
    _kept.update(seeded())
