"""The folder, among a job's files, that has its modules and all else that the executor adds."""

import os
import pickle
import sys
from typing import Any, BinaryIO

SITE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

# A job has each of these files only if it needs it. No name is that of a module.
CONTENTS = "folders.bin"
INITIALIZER = "initializer.pickle"
LAYOUT = "folders.pickle"
ORIGINS = "origins.pickle"
PRECOMPILED = "precompiled.pickle"
ZONE = "zone.tzif"

IS_SANDBOX = sys.platform == "wasi"

PACKAGES_VARIABLE = "POCKETMESH_PACKAGES"
PACKAGES = {"pocketmesh", *os.environ.get(PACKAGES_VARIABLE, "").split(",")}
"""The top-level modules among the job's files that are not the user's."""

LEFT_OUT_VARIABLE = "POCKETMESH_LEFT_OUT"
"""The modules of the optional dependencies that a job lacks, because an installation has failed."""

PICKLES_VARIABLE = "POCKETMESH_PICKLES"
"""Is set if the requester unpickles the results of all devices."""

IS_GUARDED = "POCKETMESH_CONFINED" in os.environ and PICKLES_VARIABLE not in os.environ
"""Whether this is a native task from which the requester takes only plain data."""

UNPICKLE_HINT = (
    "With `Executor(unpickle_lenders=True)` any object comes back, but lenders can then run code "
    "on your device"
)


def is_users(namespace: dict[str, Any]) -> bool:
    """A function that came by value has no module. A built-in one is called from `main`."""
    spec = namespace.get("__spec__")
    if spec is None or spec.name == f"{__package__}.main":
        return True
    return str(spec.origin).startswith(f"{SITE}/") and spec.name.partition(".")[0] not in PACKAGES


def open_in_site(name: str) -> BinaryIO:
    return open(os.path.join(SITE, name), "rb")


def load_from_site(name: str) -> Any:
    """Returns `None` if the job has no such pickle."""
    if not os.path.exists(os.path.join(SITE, name)):
        return None
    with open_in_site(name) as file:
        return pickle.load(file)
