"""The optional dependencies of native calls. If a device lacks one, only its users fail."""

import re
from typing import Any

from .._task.site import LEFT_OUT_VARIABLE
from . import installed
from .modules import Needs

# A worker writes this instead of starting the task's process: crates/runtime/native/src/python.rs.
_INSTALL_FAILURE = re.compile(r"pocketmesh on \S+: uv cannot make the environment")


def requirements(needs: Needs) -> tuple[str, ...]:
    """The lines of a `requirements.txt` for the packages that the calls may never use."""
    packages = [it for it in needs.optional if it.requirement not in needs.packages]
    # Without a wheel, a phone would compile for hours.
    options = [f"--only-binary {it.name}" for it in packages if not it.is_pure]
    return tuple(sorted({*options, *(it.requirement for it in packages)}))


def add_to(fields: dict[str, Any], lines: tuple[str, ...]) -> dict[str, Any]:
    """Returns the fields of a native job with these further requirements."""
    python = fields["native"]["python"]
    python = python | {"requirements": [*python["requirements"], *lines]}
    return fields | {"native": fields["native"] | {"python": python}}


def leave_out(fields: dict[str, Any], lines: tuple[str, ...]) -> dict[str, Any]:
    """Returns the fields of a native job whose calls fail if they look for these packages."""
    variable = LEFT_OUT_VARIABLE, ",".join(installed.modules_of(lines))
    return fields | {"env": [*fields["env"], variable]}


def is_install_failure(stderr: str) -> bool:
    return bool(_INSTALL_FAILURE.match(stderr))
