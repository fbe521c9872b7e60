"""Finds the environments that a command runs in, which travel ahead of it."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

# Each device has its own.
SYSTEM = [Path("/", it) for it in "bin dev etc lib lib64 proc sbin sys usr".split()]


def environment_of(path: str | Path) -> Path | None:
    """The conda environment, virtual environment or installation of Python around `path`."""
    place = absolute(path)
    for folder in (place, *place.parents):
        if Path.cwd().is_relative_to(folder):
            break
        marks = (folder / "conda-meta", folder / "pyvenv.cfg")
        is_python = folder == Path(sys.base_prefix) and not is_system(folder)
        if is_python or any(map(os.path.exists, marks)):
            return folder
    return None


def active_environment(search_path: str) -> Path | None:
    """The first on `PATH`."""
    found = filter(None, map(environment_of, search_path.split(os.pathsep)))
    return next((it for it in found if not is_conda_base(it)), None)


def parts_of(path: str | Path) -> Iterator[Path]:
    """The environment around `path`, or else only `path`, unless it is the system's."""
    environment = environment_of(path)
    if environment is None:
        if not is_system(absolute(path)):
            yield absolute(path)
    elif is_conda_base(environment):
        parts = (it for it in environment.glob("[!.]*") if it.name not in ("envs", "pkgs"))
        yield from sorted(filter(Path.exists, parts))
    else:
        yield environment


def absolute(path: str | Path) -> Path:
    """Without `..`, and without following links."""
    return Path("/", os.path.abspath(path).lstrip("/"))


def is_system(place: Path) -> bool:
    return any(map(place.is_relative_to, SYSTEM))


def is_conda_base(environment: Path) -> bool:
    """It also holds all other environments and the cache of packages."""
    return (environment / "condabin").is_dir()
