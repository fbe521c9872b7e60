"""Imports modules in a new process, uses them for the first time, and describes their state.

That process runs this file as a program, and loads nothing else of ours but `places`.
specs/protocol/executor.md §5.
"""

import contextlib
import gc
import importlib
import os
import pickle
import re
import signal
import sys
from collections.abc import Callable, Collection
from types import FunctionType, ModuleType
from typing import Any, NoReturn

if __package__:
    from .._task import places
else:
    sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "_task"))
    import places  # type: ignore[import-not-found, no-redef]

    del sys.modules["places"]

Node = tuple[bytes, dict[str, int] | None]
"""A value's digest, and the numbers of the nodes of its parts, unless those belong to others."""

Graph = list[Node]

Use = tuple[places.Place, str, tuple[object, ...] | None]
"""An object, its attribute to read, and the arguments to call that with. An object that is not
named is each that has a descriptor of this name."""

ANY = b""
"""In the place of a digest, for a value that may differ."""

_USE_SECONDS_MAX = 30
"""A getter may wait for ever, for a thread that only the script has. Guess."""

_EFFECTS = re.compile(
    r"""os\.(ch(mod|own)|exec|fork\w*|kill\w*|(sym)?link|posix_spawn|remove|rename|rmdir|system
    |truncate)|socket\.(bind|connect|get\w+|send\w+)|sqlite3\.connect|subprocess\.Popen""",
    re.VERBOSE,
)


def _describe(modules: Collection[str]) -> tuple[Graph, list[object]]:
    """Numbers all values below the modules. The first node has the modules as its parts."""
    packages = {module.partition(".")[0] for module in modules}
    # A package may hold on to `sys.path`, or to the globals of a module.
    shared = {id(value) for value in vars(sys).values()}
    shared |= {id(vars(module)) for module in sys.modules.values() if type(module) is ModuleType}
    roots = {name: sys.modules[name] for name in modules if name in sys.modules}
    values: list[object] = [roots, *roots.values()]
    nodes: Graph = [(ANY, {name: number for number, name in enumerate(roots, 1)})]
    numbers: dict[int, int] = {}

    def number_of(value: object) -> int:
        if numbers.setdefault(id(value), len(values)) == len(values):
            values.append(value)
        return numbers[id(value)]

    while len(nodes) < len(values):
        value = values[len(nodes)]
        if len(nodes) > len(roots) and (id(value) in shared or _is_foreign(value, packages)):
            nodes.append((ANY if type(value) in (dict, list) else places.digest(value), None))
        else:
            parts = {step: number_of(part) for step, part in places.parts_of(value).items()}
            nodes.append((places.digest(value), parts))
    return nodes, values


def _is_foreign(value: object, packages: Collection[str]) -> bool:
    if issubclass(type(value), type | FunctionType):
        return places.package_of(value) not in packages
    return issubclass(type(value), ModuleType)


def _use_all(modules: Collection[str], uses: list[Use]) -> Graph:
    """Returns the state afterwards."""
    words = {name for place, name, _ in uses if not place}
    for value in _describe(modules)[1] if words else ():
        for base in type(value).__mro__:
            for name in words.intersection(vars(base)):
                if hasattr(type(vars(base)[name]), "__set__"):
                    _try(getattr, value, name)
    reader = places.Reader()
    for place, name, arguments in uses:
        if place and reader.value(place) is places.ABSENT:
            # An earlier use may have built it.
            reader = places.Reader()
        if place:
            _try(_use, reader.value(place), name, arguments)
    return _describe(modules)[0]


def _use(owner: Any, name: str, arguments: tuple[object, ...] | None) -> None:
    found = getattr(owner, name) if name else owner
    if arguments is not None:
        found(*arguments)


def _try(use: Callable[..., object], *arguments: object) -> None:
    signal.alarm(_USE_SECONDS_MAX)
    with contextlib.suppress(Exception, SystemExit):
        use(*arguments)
    signal.alarm(0)


def _refuse_effects(event: str, arguments: tuple[Any, ...]) -> None:
    """A getter must not empty the script's log, or repeat a request."""
    writes = event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR)
    if writes or _EFFECTS.fullmatch(event):
        raise PermissionError(event)


def _give_up(*_: object) -> NoReturn:
    raise TimeoutError


def _main() -> None:
    answer = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    # Imports and walks make many objects, and little garbage.
    gc.disable()
    sys.path[:], modules, stages = pickle.load(sys.stdin.buffer)
    for module in modules:
        # Not every entry of `sys.modules` came from an import.
        with contextlib.suppress(Exception, SystemExit):
            importlib.import_module(module)
    sys.addaudithook(_refuse_effects)
    signal.signal(signal.SIGALRM, _give_up)
    with answer:
        pickle.dump([_use_all(modules, uses) for uses in stages], answer)
    # A package may have started threads.
    os._exit(0)


if __name__ == "__main__":
    _main()
