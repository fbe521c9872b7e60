"""Importing this compiles the job's modules, and runs none. The sandbox's warm-up does so.

A module that ran there would see the year 1970, and have the same random state in all tasks.
"""

import os
import warnings
from contextlib import suppress
from importlib.machinery import SourceFileLoader
from types import CodeType

from .site import PRECOMPILED, SITE, load_from_site

_compile = SourceFileLoader.get_code
_compiled: dict[str, CodeType | None] = {}


def _get_code(self: SourceFileLoader, fullname: str) -> CodeType | None:
    return _compiled.get(self.path) or _compile(self, fullname)


for _name in load_from_site(PRECOMPILED):
    _path = os.path.join(SITE, _name)
    # A task that needs the module meets the error again.
    with suppress(SyntaxError), warnings.catch_warnings(action="ignore"):
        _compiled[_path] = _compile(SourceFileLoader(_name, _path), _name)
SourceFileLoader.get_code = _get_code  # type: ignore[method-assign,assignment]
