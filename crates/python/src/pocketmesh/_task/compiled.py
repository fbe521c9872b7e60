"""Notes the paths that native calls give to other programs and to compiled libraries.

These open files without Python's functions, so nothing leads them to the task's copies. It also
notes the variables that a line of the shell reads.
"""

import functools
import os
import re
import sys
from collections.abc import Callable
from typing import Any

from . import misses, variables
from .paths import Watch

# A path in a line of the shell, in an option such as `--input=/x`, or in a `file:` URI.
_ABSOLUTE = re.compile(r"""(?<=["'])/[^"']+|(?:(?<![^\s=<>])|(?<=file:))/[^\s"';|&<>()?]+""")
_VARIABLE = re.compile(r"\$\{?([A-Za-z_]\w*)")

_COMMAND_POSITIONS = {"os.system": 0, "os.posix_spawn": 1, "subprocess.Popen": 1}
"""Where the arguments of each audit event have the command."""

_LIBRARIES = ("h5py", "pyarrow")
"""These raise no audit event, but pass each path through `expanduser` or `fsencode`."""


def install(watch: Watch) -> None:
    def on_event(event: str, args: tuple[Any, ...]) -> None:
        if event == "sqlite3.connect":
            _note(watch, args[0], is_path=True)
        elif event in _COMMAND_POSITIONS:
            command = args[_COMMAND_POSITIONS[event]]
            words = list(command) if isinstance(command, list | tuple) else [command]
            folder = args[2] if event == "subprocess.Popen" else None
            for word in (*words, folder):
                _note(watch, word, is_path=False)
            for name in filter(variables.is_personal, _VARIABLE.findall(str(command))):
                misses.note("variable", name)

    sys.addaudithook(on_event)
    os.path.expanduser = _watched(watch, os.path.expanduser)
    os.fsencode = _watched(watch, os.fsencode)


def _watched(watch: Watch, original: Callable[..., Any]) -> Any:
    @functools.wraps(original)
    def wrapper(*args: Any, **options: Any) -> Any:
        result = original(*args, **options)
        if str(sys._getframe(1).f_globals.get("__name__")).partition(".")[0] in _LIBRARIES:
            _note(watch, result, is_path=True)
        return result

    return wrapper


def _note(watch: Watch, word: object, *, is_path: bool) -> None:
    """Of a command's words, only the absolute paths can be told from other text."""
    if not (watch.is_on and isinstance(word, str | bytes | os.PathLike)):
        return
    text = os.fsdecode(word)
    whole = [text] if is_path or os.path.isabs(text) else []
    for path in whole + _ABSOLUTE.findall(text, 1):
        if watch.redirect(path) != path:
            watch.bypassed.add(path)
        else:
            os.path.exists(path)  # The watch notes it if it is missing.
