"""The optional dependencies of native calls. No call may fail because a device lacks one."""

import re
from typing import Any

from .display import say
from .modules import Needs

# A worker writes this instead of starting the task's process: crates/native/src/python.rs.
_INSTALL_FAILURE = re.compile(r"pocketmesh on (\S+): uv cannot make the environment.*\n")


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


def is_install_failure(stderr: str) -> bool:
    return bool(_INSTALL_FAILURE.match(stderr))


def warn(stderr: str) -> None:
    message = (
        r"the device \1 cannot install all packages, so the calls go on without optional "
        r"dependencies: name those that they need in `modules=[…]`\n"
    )
    say(_INSTALL_FAILURE.sub(message, stderr, count=1).strip())
