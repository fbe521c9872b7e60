"""Finds the source of a function. Unlike bytecode, it runs on any version of Python."""

import ast
import contextlib
import functools
import inspect
import os
import sys
import time
import warnings
from collections.abc import Iterator
from types import CodeType
from typing import NamedTuple

from .._errors import CannotTravel
from .._task.rebuild import Source

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda

_LOADED = time.time()


class Found(NamedTuple):
    source: Source
    node: Definition


def find(code: CodeType) -> Found | None:
    """Returns `None` if Python has kept no source, as for a script on standard input."""
    return _find(code, code.co_filename, code.co_qualname)


def nested(code: CodeType) -> Iterator[CodeType]:
    """Yields a code object and all that it contains."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from nested(constant)


# Code objects of different files and classes can be equal, so the key has more.
@functools.lru_cache(maxsize=4096)
def _find(code: CodeType, file: str, _qualname: str) -> Found | None:
    text = _text_around(code)
    if text is None:
        return None
    fitting = [pair for pair in _definitions(text) if _fits(pair[0], code)]
    if not fitting:
        return None
    # Of nested lambdas, the outer ones contain the positions of the inner one too.
    node, owner = fitting[-1]
    first, *rest = (line.encode() for line in text.split("\n")[node.lineno - 1 : node.end_lineno])
    if isinstance(node, ast.Lambda):
        first = b" " * node.col_offset + first[node.col_offset :]
    lines = [first, *rest]
    lines[-1] = lines[-1][: node.end_col_offset]
    segment = b"\n".join(lines).decode()
    # The whole path would tell workers the user's name.
    name = os.path.basename(file).strip("<>")
    return Found(Source(segment, name, node.lineno, code.co_freevars, owner), node)


def _text_around(code: CodeType) -> str | None:
    """The file, cell or command in which the function was defined."""
    file = code.co_filename
    if file in ("<string>", "<stdin>"):
        return next((text for text in _typed() if _defines(text, code)), None)
    if file.startswith("<timed "):
        return next((text for text in _timed() if _defines(text, code)), None)
    try:
        text = "".join(inspect.findsource(code)[0])
    except OSError:
        return None
    if os.path.exists(file) and os.path.getmtime(file) > _LOADED and not _defines(text, code):
        raise CannotTravel(f"{file} has changed since `{code.co_name}` was defined: load it again")
    return text


def _typed() -> Iterator[str]:
    """What Python may have run without a file: `-c`, a redirected script, or the old prompt."""
    yield from sys.orig_argv
    if os.path.isfile("/dev/stdin"):
        with contextlib.suppress(OSError, ValueError), open("/dev/stdin") as script:
            yield script.read(1 << 20)
    if readline := sys.modules.get("readline"):
        block: list[str] = []
        for number in range(readline.get_current_history_length(), 0, -1):
            line = readline.get_history_item(number) or ""
            block.insert(0, line)
            # Where a statement ends is not recorded.
            if line[:1].strip():
                for end in range(1, min(len(block), 200) + 1):
                    if end == len(block) or block[end][:1].strip():
                        yield "\n".join(block[:end])


def _timed() -> Iterator[str]:
    """IPython keeps the code after `%time` only in its history, as a string in a call."""
    shell = sys.modules["IPython"].get_ipython()
    for cell in reversed(shell.history_manager.input_hist_parsed):
        with contextlib.suppress(SyntaxError):
            for node in ast.walk(ast.parse(cell)):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    yield shell.transform_cell(node.value)


def _defines(text: str, code: CodeType) -> bool:
    try:
        with warnings.catch_warnings(action="ignore"):
            return code in nested(compile(text, code.co_filename, "exec", dont_inherit=True))
    except (SyntaxError, ValueError):
        return False


@functools.lru_cache(maxsize=16)
def _definitions(text: str) -> list[tuple[Definition, str]]:
    """Each function, with the name of the class around it. Outer ones come first."""
    try:
        with warnings.catch_warnings(action="ignore"):
            nodes: list[tuple[ast.AST, str]] = [(ast.parse(text), "")]
    except SyntaxError:
        return []
    for node, owner in nodes:
        inner = node.name if isinstance(node, ast.ClassDef) else owner
        nodes.extend((child, inner) for child in ast.iter_child_nodes(node))
    return [(node, owner) for node, owner in nodes if isinstance(node, Definition)]


def _fits(node: Definition, code: CodeType) -> bool:
    if not isinstance(node, ast.Lambda):
        line = min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)])
        return (node.name, line) == (code.co_name, code.co_firstlineno)
    if (code.co_name, code.co_firstlineno) != ("<lambda>", node.lineno):
        return False
    # One line may have several lambdas. Instructions without a width belong to none of them.
    spans = [
        ((line, column), (end_line, end_column))
        for line, end_line, column, end_column in code.co_positions()
        if line and end_line and column is not None and end_column
    ]
    start = (node.body.lineno, node.body.col_offset)
    end = (node.body.end_lineno, node.body.end_col_offset)
    whole = ((node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset))
    inside = [start <= span[0] and span[1] <= end for span in spans if span != whole]
    return bool(inside) and all(inside)
