"""Starts a native task in the environment that its caller has sent. specs/protocol/executor.md §8.

The daemon fails a task that looks for anything else that the caller has. But Python looks for the
user's source files without needing them, so such lookups must not reach the file system.
"""

import os
import sys

VERSION_VARIABLE = "POCKETMESH_PYTHON"
ABSENT_VARIABLE = "POCKETMESH_ABSENT"
"""The caller's folders of modules and data, as JSON."""

_TRY_OTHER_DEVICES = 126

_absent: "list[str]" = []
_sent: "list[str]" = []


def enter() -> None:
    """Does what Python has left out because of `-S`. Any version must get as far as the check."""
    import json
    import site

    wanted = os.environ[VERSION_VARIABLE]
    found = f"{sys.version_info.major}.{sys.version_info.minor}"
    if found != wanted:
        print(
            f"your environment links to the system's Python {wanted}, and this device has {found}: "
            "create it with a Python of its own, as `uv venv --managed-python` does",
            file=sys.stderr,
        )
        sys.exit(_TRY_OTHER_DEVICES)

    # Under `-S`, `sys.prefix` may not be the virtual environment yet.
    for folder in (os.path.dirname(os.path.dirname(sys.executable)), sys.base_prefix):
        _sent.extend([folder, os.path.realpath(folder)])
    _absent.extend(filter(_is_below_top, json.loads(os.environ[ABSENT_VARIABLE])))
    # An editable installation names a folder whose modules are among the job's files.
    exists = os.path.exists
    os.path.exists = lambda path: not is_absent(str(path)) and exists(path)
    try:
        site.main()
    finally:
        os.path.exists = exists


def is_absent(path: str) -> bool:
    """Whether a path leads to a folder that stays with the caller, or into one."""
    if not _absent:
        return False
    path = os.path.normpath(path)
    return _is_below_top(path) and _meets(path, _absent) and not _meets(path, _sent)


def _is_below_top(path: str) -> bool:
    """A task has top folders such as `/tmp` anyway."""
    return path.count("/") > 1


def _meets(path: str, folders: "list[str]") -> bool:
    return any(f"{path}/".startswith(f"{it}/") or it.startswith(f"{path}/") for it in folders)
