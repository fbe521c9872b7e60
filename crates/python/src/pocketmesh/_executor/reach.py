"""Reads from a function's bytecode which names it may look up in modules."""

import dis
import functools
import itertools
import re
from types import CodeType
from typing import NamedTuple

from . import sources

_ON_GLOBALS = ("DELETE_GLOBAL", "LOAD_GLOBAL", "LOAD_NAME", "STORE_GLOBAL")
_ON_ATTRIBUTES = ("DELETE_ATTR", "IMPORT_FROM", "LOAD_ATTR", "LOAD_METHOD", "STORE_ATTR")
_LOADS = ("LOAD_DEREF", "LOAD_GLOBAL", "LOAD_NAME")


class Reach(NamedTuple):
    globals: frozenset[str]
    attributes: frozenset[str]
    """Bytecode does not tell of which object, so each counts for every module."""
    whole: frozenset[str]
    """The globals and enclosing variables that it uses as a whole, as in `vars(config)`."""

    @property
    def computes_globals(self) -> bool:
        return not self.globals.isdisjoint(("eval", "exec", "globals"))

    @property
    def computes_modules(self) -> bool:
        names = self.globals | self.attributes
        return not names.isdisjoint(("__import__", "import_module", "modules"))


@functools.lru_cache(maxsize=4096)
def reach_of(code: CodeType) -> Reach:
    steps = [
        step
        for inner in sources.nested(code)
        for step in dis.get_instructions(inner)
        # In `config.COUNT += 1`, a copy stands between the module and its attribute.
        if step.opname not in ("COPY", "EXTENDED_ARG")
    ]
    names = {step.argval for step in steps if step.opname in _ON_GLOBALS}
    for step in steps:
        if isinstance(step.argval, str):
            names.update(_names_in_formula(step.argval))
    attributes = {step.argval for step in steps if step.opname in _ON_ATTRIBUTES}
    whole = set()
    for step, following in itertools.pairwise(steps):
        is_named = following.opname in _ON_ATTRIBUTES and following.argval != "__dict__"
        if following.opname == "LOAD_CONST" and isinstance(following.argval, str):
            # As in `getattr(config, "RATE", 1)`.
            if names & {"getattr", "hasattr"}:
                attributes.add(following.argval)
        elif step.opname in _LOADS and not is_named:
            whole.add(step.argval)
    return Reach(frozenset(names), frozenset(attributes), frozenset(whole))


def _names_in_formula(text: str) -> list[str]:
    """pandas and statsmodels look these up for their caller: `x > @LIMIT`, `y ~ np.log(x)`."""
    return re.findall(r"\w+" if "~" in text else r"(?<!\w)@(\w+)", text)
