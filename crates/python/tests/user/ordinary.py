"""A user's script with the functions of the guide's table. Each must do in a task as it does here.

`python ordinary.py DATA_DIR [native]` prints the number of cases, or fails.
"""

import abc
import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import fractions
import functools
import json
import math
import operator
import pathlib
import random
import re
import sys
import typing
import uuid
import xml.etree.ElementTree

import mpmath
import numpy as np
from geometry.boxes import Box, grow

import pocketmesh

TABLE = {"a": 1, "é": 2}
WORD = re.compile(r"\w+")
MATRIX = np.eye(2) * 4
T = typing.TypeVar("T")


def defaults(x: pocketmesh.Client, y=TABLE["é"], *, z=lambda: 5):
    return x + y + z()


def is_even(n):
    return n == 0 or is_odd(n - 1)


def is_odd(n):
    return n != 0 and is_even(n - 1)


@functools.cache
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)


def doubled(function):
    @functools.wraps(function)
    def wrapper(*args):
        return 2 * function(*args)

    return wrapper


@doubled
def decorated(x):
    text = """two
  lines"""
    return text * x


@functools.singledispatch
def depth(_):
    return 0


@depth.register
def _(items: list):
    return 1 + max(map(depth, items))


def counter():
    count = 0

    def step():
        nonlocal count
        count += 1

    def run(times):
        nonlocal count
        count = 0
        for _ in range(times):
            step()
        return count

    return run


@contextlib.contextmanager
def managed():
    yield 3


def uses_manager(x):
    with managed() as value:
        return x + value


def imports_inside(x):
    import statistics

    try:
        import a_module_that_nobody_has as statistics
    except ImportError:
        pass
    return statistics.median(x)


class Shape(abc.ABC, typing.Generic[T]):
    __slots__ = ("sides",)

    def __init__(self, size):
        self.sides = 4
        self.__size = size

    @property
    def size(self):
        return self.__size

    @abc.abstractmethod
    def area(self): ...


class Square(Shape[int]):
    def __init__(self, size):
        super().__init__(size + 1)

    @classmethod
    def unit(cls):
        return cls(0)

    @functools.cached_property
    def twice(self):
        return 2 * self.sides

    def area(self, times=1):
        return times * self.size**2 + self.twice

    __call__ = area


@dataclasses.dataclass(frozen=True, slots=True, order=True)
class Point:
    x: float
    y: float = 1.0


@dataclasses.dataclass
class Walk:
    start: Point
    scale: dataclasses.InitVar[int] = 1
    steps: list = dataclasses.field(default_factory=lambda: [0])
    LIMIT: typing.ClassVar[int] = 9

    def __post_init__(self, scale):
        self.steps.append(scale * self.LIMIT)


class Pair(typing.NamedTuple):
    left: int
    right: int = 7

    def swapped(self):
        return Pair(self.right, self.left)


class Colour(enum.Enum):
    RED = 1
    BLUE = enum.auto()

    def other(self):
        return Colour(3 - self.value)


class Access(enum.IntFlag):
    READ = 1
    WRITE = 2


class Row(typing.TypedDict):
    name: str


class Diverged(ValueError):
    def __init__(self, step, *, loss):
        super().__init__(f"at step {step}")
        self.loss = loss


def diverge(step):
    raise Diverged(step, loss=1.5)


def same(x):
    return x


CASES = {
    "defaults and annotations": (defaults, 1),
    "first of two lambdas": ([lambda é: é + 1, lambda x: x - 1][0], 1),
    "second of two lambdas": ([lambda é: 1, lambda x: 2][1], 1),
    "inner lambda": ((lambda n: lambda x: x + n)(3), 1),
    "outer lambda": (lambda n: (lambda x: x + n)(2), 1),
    "closures that share a variable": (counter(), 3),
    "globals": (lambda text: [TABLE[word] for word in WORD.findall(text)], "é a"),
    "mutual recursion": (is_even, 101),
    "cache": (fibonacci, 80),
    "decorator": (decorated, 2),
    "single dispatch": (depth, [1, [[2]]]),
    "context manager": (uses_manager, 1),
    "partial": (functools.partial(defaults, y=10), 1),
    "built-in": (math.factorial, 30),
    "operator": (operator.itemgetter(1), "abc"),
    "function as argument": (lambda function: function(4), is_even),
    "imports inside": (imports_inside, [3, 1, 2]),
    "submodule": (lambda text: xml.etree.ElementTree.fromstring(text).tag, "<a/>"),
    "bound method": (Square(2).area, 3),
    "callable object": (Square(3), 1),
    "object as argument": (lambda it: (isinstance(it, Square), it.unit().size), Square(1)),
    "own package": (grow, Box(2)),
    "pure package": (lambda x: str(mpmath.zeta(x)), 3),
    "seeded random": (lambda seed: random.Random(seed).random(), 5),
    "atoms": (same, [None, True, -(10**40), -0.0, math.inf, math.nan, 1j, "é\ud800", b"\0"]),
    "containers": (same, [(), {1}, frozenset({2}), {(1, 2): [1.5]}, bytearray(b"x")]),
    "collections": (lambda x: [collections.Counter(x), collections.deque(x, 2)], "aab"),
    "exact numbers": (lambda x: (decimal.Decimal(1) / x, fractions.Fraction(2, x)), 6),
    "times": (lambda t: (t, t.date(), t.time(), t - t.min), datetime.datetime(2020, 2, 29, 1)),
    "path and uuid": (same, (pathlib.Path("a/b"), uuid.UUID(int=5))),
    "dataclasses": (lambda point: Walk(max(point, Point(0.0)), 2), Point(2.0)),
    "named tuple": (lambda x: Pair(x).swapped(), 1),
    "enums": (lambda colour: (colour.other(), Access.READ | Access.WRITE), Colour.RED),
    "typed dict": (lambda name: Row(name=name), "x"),
    "array": (lambda a: (a @ a).T[::-1], np.arange(9.0).reshape(3, 3)),
    "global array": (lambda x: np.linalg.inv(MATRIX) * x, 2),
    "ufunc": (np.sqrt, np.float32([4, 9])),
    "numpy's scalars": (lambda a: (a.mean(), a.any(), a.astype("u1")[0]), np.ones(3)),
    "numpy's generator": (lambda rng: rng.integers(0, 99, 5), np.random.default_rng(1)),
    "numpy's named tuple": (np.linalg.eigh, np.eye(2)),
    "other arrays": (same, [np.array(["a", "ü"]), np.array([1], "M8[D]"), np.empty((0, 3))]),
    "records": (same, np.ones(2, np.dtype([("a", "u1"), ("b", "f8", 2), ("c", "U2")]))),
    "exception": (lambda key: TABLE[key], "b"),
    "exception with a file": (open, "/no/such/file"),
    "exception of a library": (json.loads, "x"),
    "exception of numpy": (np.linalg.inv, np.zeros((2, 2))),
    "own exception": (diverge, 3),
}


def outcome(call):
    try:
        value = call()
    except OSError as error:
        return type(error), error.errno, error.filename
    except Exception as error:
        return type(error), str(error), vars(error)
    return type(value), repr(value)


options = {name: True for name in ("native", "mesh") if name in sys.argv}
with pocketmesh.Executor(sys.argv[1], **options) as executor:
    futures = {name: executor.submit(*case) for name, case in CASES.items()}
wrong = []
for name, future in futures.items():
    here, there = outcome(functools.partial(*CASES[name])), outcome(future.result)
    if here != there or ("exception" in name) != bool(future.exception()):
        wrong.append(
            f"{name}: {there} is not {here} {getattr(future.exception(), '__cause__', '')}"
        )
assert not wrong, "\n".join(wrong)
print(len(CASES))
