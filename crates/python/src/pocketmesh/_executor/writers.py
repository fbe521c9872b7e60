"""Tells from a package's source whether it keeps a variable for itself, as it does a memo.

In doubt, the variable is a setting. specs/protocol/executor.md §5.
"""

import ast
import functools
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from .modules import top
from .source_trees import last_name, parse, source_of

_SETTER = re.compile(r"_*(set(?!default|state|tings)|use|enable|disable|configure|register)")
_CONSTRUCTORS = ("__init__", "__new__", "__post_init__", "__setstate__")
_CALLED_BY_PYTHON = ("__get__", "__getattr__", "__init_subclass__", "__set_name__")
_SELF = ("self", "cls")
_ADDING = ("add", "append", "extend", "insert", "set", "setdefault", "update")

_Definition = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass
class Writers:
    """What the functions of a package do with one variable."""

    setters: set["_Function"] = field(default_factory=set)
    """Those through which the script may set it."""
    users: set["_Function"] = field(default_factory=set)
    has_filler: bool = False
    """Whether one stores in it what it has worked out."""
    returned: dict[int, bool] = field(default_factory=dict)
    """The depths from which they return a value, 0 for `x` and 1 for `x[key]`, and for each
    whether a public function does."""
    getters: set[tuple[str, str]] = field(default_factory=set)
    """The functions that may fill it, each with its module."""

    def fill(self, depth: int) -> bool:
        """Whether only the package can have changed the variable at this depth."""
        if any(outer < depth for outer in self.returned):
            return False
        if not self.setters:
            return self.has_filler
        # What only one private function stores and looks up is its memo.
        is_alone = len(self.users) == 1 and depth > 0
        return is_alone and all(it.results and not it.is_public for it in self.setters)


@functools.cache
def writers_of(name: str, homes: frozenset[str], is_attribute: bool) -> Writers:
    """`homes` are the modules whose code has the variable as a global, or as one of `self`."""
    writers = Writers()
    packages = set(map(top, homes)) - sys.stdlib_module_names
    elsewhere = re.compile(rf"\.{re.escape(name)}\b")
    for module in homes | {module for module in list(sys.modules) if top(module) in packages}:
        source = source_of(module)
        is_named = name in source and (module in homes or elsewhere.search(source))
        for function in _functions(module) if is_named else ():
            if name in function.names:
                _Access(function, name, module in homes, is_attribute).add_to(writers)
    return writers


class _Function:
    def __init__(self, definition: _Definition, module: str, owner: str) -> None:
        self.name = definition.name
        self.module = module
        self._definition = definition
        self.owner = owner

    @functools.cached_property
    def nodes(self) -> list[ast.AST]:
        """Its body, without the functions in it."""
        nodes: list[ast.AST] = list(self._definition.body)
        for node in nodes:
            nodes += () if isinstance(node, _Definition) else ast.iter_child_nodes(node)
        return nodes

    @functools.cached_property
    def names(self) -> set[str]:
        return set(map(last_name, self.nodes))

    @functools.cached_property
    def parameters(self) -> set[str]:
        """Those through which the script may pass a value."""
        nodes = () if self.name in _CALLED_BY_PYTHON else ast.walk(self._definition.args)
        return {node.arg for node in nodes if isinstance(node, ast.arg)}.difference(_SELF)

    @functools.cached_property
    def results(self) -> list[ast.expr]:
        """What it returns, unless the caller has that already, as that of a decorator has."""
        values = (node.value for node in self.nodes if isinstance(node, ast.Return))
        known = {"None", "self", *self.parameters} - {last_name(it) for it, _ in self.assignments}
        return [value for value in values if value and ast.unparse(value) not in known]

    @functools.cached_property
    def new_objects(self) -> set[str]:
        """The variables with an object that it is making."""
        calls = (pair for pair in self.assignments if isinstance(pair[1], ast.Call))
        made = {last_name(target) for target, call in calls if "__new__(" in ast.unparse(call)}
        return made | {"self"} if self.name in _CONSTRUCTORS else made

    @functools.cached_property
    def assignments(self) -> list[tuple[ast.expr, ast.expr]]:
        return [pair for node in self.nodes for pair in _assignments(node)]

    @property
    def has_result(self) -> bool:
        return bool(self.results) or self.name in _CONSTRUCTORS

    @property
    def is_public(self) -> bool:
        return not self.name.startswith("_") or self.name.endswith("__")

    @property
    def is_setter(self) -> bool:
        name = self.owner if self.name in ("__init__", "__enter__") else self.name
        decorators = map(last_name, self._definition.decorator_list)
        return bool(_SETTER.match(name)) or "setter" in decorators

    def declares(self, name: str) -> bool:
        return any(
            name in it.names for it in self.nodes if isinstance(it, ast.Global | ast.Nonlocal)
        )

    def sources(self, *expressions: ast.expr) -> set[str]:
        """The parameters from which the expressions are computed."""
        names = {name for expression in expressions for name in _variables(expression)}
        size = None
        while size != (size := len(names)):
            for target, value in self.assignments:
                if isinstance(target, ast.Name) and target.id in names:
                    names |= _variables(value)
        return names & self.parameters

    def is_called_by_query(self) -> bool:
        """Whether it prepares its module for a function that returns something."""
        called = [self]
        for callee in called:
            for caller in _functions(self.module):
                if callee.name in caller.names and caller not in called:
                    called.append(caller)
        return any(caller.results for caller in called)


class _Store(NamedTuple):
    keys: list[ast.expr]
    value: ast.expr


class _Access:
    """What one function does with one variable."""

    def __init__(self, function: _Function, name: str, is_home: bool, is_attribute: bool) -> None:
        self._function = function
        self._name = name
        self._is_home = is_home
        self._is_attribute = is_attribute
        self._aliases: dict[str, list[ast.expr]] = {}
        for target, value in function.assignments:
            for local, other in ((target, value), (value, target)):
                if isinstance(local, ast.Name) and (keys := self._keys(other)) is not None:
                    self._aliases.setdefault(local.id, keys)

    def add_to(self, writers: Writers) -> None:
        function = self._function
        stores = list(self._stores())
        mentions = sum(map(self._is_variable, function.nodes))
        if mentions > self._emptyings():
            writers.users.add(function)
        if function.is_setter:
            if stores or (mentions and function.name != "__init__"):
                writers.setters.add(function)
            return
        returned = {len(keys) for it in function.results if (keys := self._keys(it)) is not None}
        for depth in returned:
            writers.returned[depth] = writers.returned.get(depth) or function.is_public
        is_query = function.has_result and mentions > len(stores)
        is_routine = is_query or (bool(stores) and self._is_preparation())
        for store in stores:
            if (is_routine and self._follows_from_keys(store)) or self._is_counted(store):
                writers.has_filler = True
            else:
                writers.setters.add(function)
        if returned or (stores and is_query and function not in writers.setters):
            writers.getters.add((function.module, function.name))

    def _emptyings(self) -> int:
        methods = (node for node in self._function.nodes if isinstance(node, ast.Attribute))
        return sum(it.attr == "clear" and self._is_variable(it.value) for it in methods)

    def _is_counted(self, store: _Store) -> bool:
        steps = (node.value for node in self._function.nodes if isinstance(node, ast.AugAssign))
        return (
            self._function.has_result and store.value in steps and ast.unparse(store.value) == "1"
        )

    def _is_preparation(self) -> bool:
        function = self._function
        if function.name in _CALLED_BY_PYTHON:
            return True
        return not (function.is_public and function.parameters) and function.is_called_by_query()

    def _follows_from_keys(self, store: _Store) -> bool:
        function = self._function
        is_flag = isinstance(store.value, ast.Constant) and function.is_public and not store.keys
        sources = function.parameters if is_flag else function.sources(store.value)
        return sources <= function.sources(*store.keys)

    def _stores(self) -> Iterator[_Store]:
        """Leaves out what makes an object, or empties the variable."""
        function = self._function
        targets = (target for target, _ in function.assignments if self._is_variable(target))
        owners = {last_name(it.value) for it in targets if isinstance(it, ast.Attribute)}
        if owners and owners <= function.new_objects:
            return
        for target, value in function.assignments:
            keys = self._keys(target)
            is_local = isinstance(target, ast.Name) and not function.declares(target.id)
            if keys is not None and not is_local and (keys or not _is_empty(value)):
                yield _Store(keys, value)
        for node in function.nodes:
            match node:
                case ast.Call(ast.Attribute(owner, method), [*first, last]) if method in _ADDING:
                    if (keys := self._keys(owner)) is not None:
                        # An item of a set is its own key.
                        own = [last] if method == "add" else first
                        yield _Store(keys + own, last)
                case ast.Delete([ast.Subscript(owner, key), *_]) | ast.Call(
                    ast.Attribute(owner, "discard" | "pop" | "remove"), [key, *_]
                ):
                    if (keys := self._keys(owner)) is not None:
                        yield _Store([*keys, key], key)

    def _keys(self, node: ast.AST) -> list[ast.expr] | None:
        """Returns `[a, b]` for `variable[a][b]`, and `None` if that is not the variable."""
        match node:
            case _ if self._is_variable(node):
                return []
            case ast.Name(name):
                return self._aliases.get(name)
            case ast.Subscript(owner, key) | ast.Call(
                ast.Attribute(owner, "get" | "setdefault"), [key, *_]
            ):
                keys = self._keys(owner)
                return None if keys is None else [*keys, key]
        return None

    def _is_variable(self, node: ast.AST) -> bool:
        function = self._function
        match node:
            case ast.Name(self._name):
                return self._is_home and not self._is_attribute
            case ast.Attribute(ast.Name(owner), self._name) if owner in _SELF and function.owner:
                return self._is_home and self._is_attribute
            case ast.Attribute(ast.Name(owner), self._name) if not self._is_home:
                # Other classes have attributes of that name too.
                is_passed = owner in function.parameters and not function.is_public
                return not (is_passed or owner in function.new_objects)
            case ast.Attribute(_, self._name):
                return True
        return False


def _assignments(node: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yields each target with its value."""
    match node:
        case ast.Assign(targets, value):
            targets = list(targets)
        case ast.AnnAssign(target, _, ast.expr() as value) | ast.AugAssign(target, _, value):
            targets = [target]
        case ast.NamedExpr(name, value):
            targets = [name]
        case ast.For(part, value) | ast.withitem(value, ast.expr() as part):
            targets = [part]
        case _:
            return
    for each in targets:
        if isinstance(each, ast.Tuple | ast.List):
            targets += each.elts
        else:
            yield each, value


def _is_empty(value: ast.expr) -> bool:
    return ast.unparse(value) in ("None", "{}", "[]", "set()")


def _variables(expression: ast.expr) -> set[str]:
    return {node.id for node in ast.walk(expression) if isinstance(node, ast.Name)}


@functools.cache
def _functions(module: str) -> list[_Function]:
    functions = []
    statements = [(node, "") for node in ast.iter_child_nodes(parse(source_of(module)))]
    for node, owner in statements:
        if isinstance(node, _Definition):
            functions.append(_Function(node, module, owner))
        inner = node.name if isinstance(node, ast.ClassDef) else owner
        statements += (
            (it, inner) for it in ast.iter_child_nodes(node) if not isinstance(it, ast.expr)
        )
    return functions


@functools.cache
def left_by_loops(module: str) -> set[str]:
    """After a loop over a set, these globals differ between processes."""
    loops = (node for node in parse(source_of(module)).body if isinstance(node, ast.For))
    nodes = (node for loop in loops for node in ast.walk(loop))
    return {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)}
