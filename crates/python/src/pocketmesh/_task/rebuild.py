"""Makes functions and classes from their source. The pickles of `_executor/pickling.py` call it."""

import ast
import builtins
import contextlib
import functools
import linecache
import marshal
import types
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from .site import IS_GUARDED


class Source(NamedTuple):
    """One `def` or `lambda`, with all that its compilation depends on."""

    text: str
    """With its indentation, and without decorators."""
    file: str
    line: int
    free: tuple[str, ...]
    """The variables that it takes from enclosing functions."""
    owner: str
    """The class around it, whose name Python puts before private names. May be empty."""


_compiled: dict[Source, types.CodeType] = {}
_lines: dict[str, list[str]] = {}
_classes: dict[str, type] = {}
_filled: set[type] = set()
_initialized: dict[str, dict[str, Any]] = {}
"""The globals of the initializer's functions, by module. Calls see these instead of their own."""
_latest: dict[str, dict[str, Any]] = {}
"""The globals of the last function that was made, by module."""
_bound: dict[str, dict[str, Any]] = {}
"""The globals of the modules that have the script's state. Their functions need no copies."""


@contextlib.contextmanager
def keeping_globals() -> Iterator[None]:
    """Later functions take over the globals of the functions that were made so far."""
    yield
    _initialized.update(_latest)


def bind(modules: Iterable[types.ModuleType]) -> None:
    _bound.clear()
    _bound.update((module.__name__, vars(module)) for module in modules)


def code(source: Source) -> types.CodeType:
    """Compiles a function, but evaluates neither its defaults nor its annotations."""
    if source not in _compiled:
        _compiled[source] = _compile(source)
        _show_in_tracebacks(source.file, dict(enumerate(source.text.split("\n"), source.line)))
    return _compiled[source]


def bytecode(data: bytes, lines: dict[int, str]) -> types.CodeType:
    """Loads a function that this version of Python has compiled."""
    loaded: types.CodeType = marshal.loads(data)
    _show_in_tracebacks(loaded.co_filename, lines)
    return loaded


def _show_in_tracebacks(file: str, lines: dict[int, str]) -> None:
    known = _lines.setdefault(file, [])
    known += ["\n"] * (max(lines, default=0) - len(known))
    for number, text in lines.items():
        known[number - 1] = f"{text.rstrip()}\n"
    # Without a time, `linecache` never looks for the file.
    linecache.cache[file] = (0, None, known, file)


def _compile(source: Source) -> types.CodeType:
    node: Any
    if source.text.lstrip().startswith("lambda"):
        node = ast.parse(f"(\n{source.text})").body[0]
    elif source.text[0].isspace():
        block: Any = ast.parse(f"if True:\n{source.text}").body[0]
        node = block.body[0]
    else:
        node = ast.parse(f"\n{source.text}").body[0]
    ast.increment_lineno(node, source.line - 2)
    node.type_params = []
    # In a class body, the function's own name does not become a variable that it could close over.
    # Private names ignore the underscores before the name of a class.
    module: Any = ast.parse(f"def _({', '.join(source.free)}):\n class _: pass")
    scope = module.body[0]
    scope.body[0].name = f"__{source.owner}"
    scope.body[0].body = [node]
    found: types.CodeType = compile(module, source.file, "exec", dont_inherit=True)
    for _ in range(3):
        # Defaults and annotations are compiled before the function.
        found = [item for item in found.co_consts if isinstance(item, types.CodeType)][-1]
    return found


def function(
    compiled: types.CodeType, namespace: dict[str, Any], cells: dict[str, types.CellType]
) -> types.FunctionType:
    """The function gets its globals later, because they may refer to it."""
    namespace["__builtins__"] = builtins
    namespace = _bound.get(namespace["__name__"], namespace)
    closure = tuple(cells.get(name, cell()) for name in compiled.co_freevars)
    return types.FunctionType(compiled, namespace, closure=closure)


def fill_function(made: types.FunctionType, state: tuple[Any, ...]) -> None:
    used, contents, attributes, _submodules = state
    module = made.__globals__["__name__"]
    if module not in _bound:
        made.__globals__.update(used | _initialized.get(module, {}))
        _latest[module] = made.__globals__
    for held, value in contents:
        held.cell_contents = value
    for name, value in attributes.items():
        setattr(made, name, value)


def cell() -> types.CellType:
    return types.CellType()


def skeleton(
    label: str, meta: type, name: str, bases: tuple[Any, ...], body: dict[str, Any]
) -> type:
    """A class without its methods. All pickles of a task that contain it get the same one."""

    def run_body(namespace: dict[str, Any]) -> None:
        for key, value in body.items():
            namespace[key] = value

    if label not in _classes:
        _classes[label] = types.new_class(name, bases, {"metaclass": meta}, run_body)
    return _classes[label]


def labelled(label: str, make: Any, args: tuple[object, ...]) -> object:
    """A class of cloudpickle's making, which plain data can name."""
    made = make(*args)
    # A pickled result would carry the label into the requester's own class.
    if IS_GUARDED:
        made.__pocketmesh__ = label
    return made


def named_tuple(label: str, name: str, fields: tuple[str, ...], defaults: list[object]) -> type:
    import collections

    if label not in _classes:
        _classes[label] = collections.namedtuple(name, fields, rename=True, defaults=defaults)
    return _classes[label]


def fill_class(made: Any, state: tuple[Any, ...]) -> None:
    """Each pickle sets the attributes anew, because its other objects may be among them."""
    attributes, fields, options = state
    for name, value in attributes.items():
        setattr(made, name, value)
    if options is not None and made not in _filled:
        import dataclasses

        _filled.add(made)
        # Its generated methods have no source, so this Python generates them again.
        made.__annotations__ = {
            name: dataclasses.InitVar if is_init_only else object
            for name, is_init_only, _ in fields
        }
        for name, _, field in fields:
            setattr(made, name, dataclasses.field(**field))
        dataclasses.dataclass(made, **options)


def set_fields(instance: Any, state: list[object] | dict[str, object]) -> None:
    """A frozen dataclass with slots is pickled as a list. Its class here has no slots."""
    import dataclasses

    names = [field.name for field in dataclasses.fields(instance)]
    vars(instance).update(state if isinstance(state, dict) else zip(names, state, strict=True))


def cached(wrapped: Any, parameters: dict[str, Any]) -> object:
    return functools.lru_cache(**parameters)(wrapped)


def generic(name: str) -> object:
    """It gets all its cases later, the default too, because they may call it."""
    made: Any = functools.singledispatch(lambda _: None)
    made.__name__ = name
    return made


def fill_generic(made: Any, cases: dict[type, object]) -> None:
    for kind, case in cases.items():
        made.register(kind, case)


def method(unbound: types.FunctionType, owner: object) -> types.MethodType:
    return types.MethodType(unbound, owner)


def read_only(array: Any) -> object:
    array.flags.writeable = False
    return array


def exception(kind: type[BaseException], args: tuple[object, ...]) -> BaseException:
    """Runs no constructor but Python's own. That of a subclass may take other arguments."""
    base: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
    error: BaseException = base.__new__(kind, *args)
    base.__init__(error, *args)
    return error
