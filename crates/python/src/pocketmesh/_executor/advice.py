"""Says what to do about an exception that a call would not have raised on this device.

A stranger may have forged it. A module that it names is looked up, but never imported or sent.
"""

import errno
import re
import sys

from .._errors import CannotTravel
from . import modules
from .modules import Import, top
from .roads import NATIVE_HINT, Road, Sandbox

# Python's own words, and those of pandas, which does not always keep the cause.
_MISSING = re.compile(
    r"(?:No module named '|optional dependency '|`Import )(\w{1,80}(?:\.\w{1,80}){0,8})['`]"
)
_NATIVE = "`Executor(native=True)`"


def advice_for(error: Exception, trace: str, road: Road) -> str | None:
    if type(error) is FileNotFoundError:
        return "calls have only the paths in `Executor(reads=, writes=, files=)`"
    if type(error) is OSError and error.args[:1] == (errno.EROFS,):
        return "name the folder to which calls write in `Executor(writes=)`"
    if type(error) is ValueError and "read-only" in str(error):
        return "a call cannot write to its copy of a `memmap`: return the values instead"
    if type(error) is MemoryError:
        return 'raise the limit with `Executor(limits={"memory": BYTES})`'
    if type(error) not in (ImportError, ModuleNotFoundError):
        return None
    # A library may have replaced the message, and then its last cause has the name.
    if names := _MISSING.findall(str(error)) or _MISSING.findall(trace)[-1:]:
        return _for_module(names[0], road)
    if isinstance(road, Sandbox):
        return f"if this works here, it needs something that the sandbox lacks: {NATIVE_HINT}"
    return None


def _for_module(name: str, road: Road) -> str | None:
    if top(name) in modules.NEVER_SENT:
        return None
    is_own = modules.is_own(top(name))
    # Python names the outermost module that is missing, so the task had the rest of this library.
    if not is_own and ("." in name or name in sys.stdlib_module_names):
        return _for_part_of_library(name, road)
    try:
        modules.follow([Import(name)], road.needs_of)
    except CannotTravel as obstacle:
        return _for_obstacle(name, str(obstacle), road)
    advice = f'send the module with `Executor(modules=["{name}"])`'
    if is_own and (spec := modules.find(name)) and spec.submodule_search_locations:
        return f"{advice}, and add each of its submodules that calls import by a computed name"
    return advice


def _for_part_of_library(name: str, road: Road) -> str:
    if not modules.find(name):
        return f"this device has no module `{name}` either"
    if isinstance(road, Sandbox):
        return f"the sandbox has no `{name}`: {NATIVE_HINT}"
    return f"the worker's Python has no `{name}`, and that module cannot be sent"


def _for_obstacle(name: str, obstacle: str, road: Road) -> str:
    if obstacle.endswith(NATIVE_HINT):
        # Without the import, native calls might not get the module either.
        reason = obstacle.removesuffix(NATIVE_HINT)
        return f"{reason}use {_NATIVE}, and add `import {name}` to your function"
    if modules.find(top(name)):
        return obstacle
    advice = f"{obstacle}, and add `import {name}` to your function"
    if isinstance(road, Sandbox):
        return f"{advice}. If it has compiled code, also use {_NATIVE}"
    return advice
