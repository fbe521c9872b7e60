"""What every random job has, whether a command or a Python script submits it."""

import subprocess
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from pathlib import Path

from .mesh import Mesh

Files = dict[str, bytes]
"""Contents by relative path. In a result, `stdout` is what was printed."""


@dataclass(kw_only=True)
class Job(ABC):
    files: Files = field(default_factory=dict)
    """What the user's folder has before the job."""
    may_fail: str | None = None
    """A pattern for the cause that a failure must name. Without one, the job must succeed."""
    native: bool = False
    lent: bool = False
    """Whether a lender runs the native tasks, rather than their own device."""
    submissions: int = 1
    """How often the command asks the daemon to accept a job."""

    def prepare(self, folder: Path) -> None:  # noqa: B027
        """Gives the files in `folder` what they need besides their bytes."""

    @abstractmethod
    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        """What the user types in `folder`. The daemon's jobs get this name."""

    @abstractmethod
    def result(self, folder: Path, printed: bytes) -> Files:
        """What that command has delivered."""

    @abstractmethod
    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        """The right result, without any code of pocketmesh. `None` if there is none."""


def write(folder: Path, files: Files) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)


def read(folder: Path, pattern: str = "**/*") -> Files:
    paths = (path for path in folder.glob(pattern) if path.is_file())
    return {str(path.relative_to(folder)): path.read_bytes() for path in paths}


def output_of(command: list[object], folder: Path, stdin: bytes = b"") -> bytes | None:
    """Runs a local process. `None` if it fails."""
    ran = subprocess.run(list(map(str, command)), cwd=folder, input=stdin, capture_output=True)
    return None if ran.returncode else ran.stdout
