"""One command as a task. It runs at the path of the working folder, and its files return there."""

import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

NO_LOCALE = "your locale is missing elsewhere, so sort could differ (set LC_ALL=C.UTF-8)"


class MustStay(Exception):
    """A job could give another result elsewhere. The message says why."""


@dataclass(frozen=True)
class Task:
    """Outputs and logs have paths below the working folder."""

    name: str
    identity: str
    """Changes with its rule, its parameters and its inputs."""
    command: list[str]
    variables: dict[str, str]
    search_path: str
    activation: list[Path]
    """Scripts of conda, which the command's shell reads first."""
    scratch: Path
    """A folder of its own, which it is sent."""
    sent: list[str]
    outputs: list[str]
    logs: list[str]
    touched: list[str]
    """The outputs that Snakemake creates if the command does not."""
    is_declared: Callable[[str], bool]
    """Whether a path is an output or a log of any job."""
    cores: int
    memory: int | None
    """In bytes."""
    gpus: int

    @property
    def record(self) -> Path:
        """Has the identity and the id of its job while that runs. Only a kill leaves it behind."""
        return self.scratch.with_suffix(".job")

    def arguments(self) -> list[str]:
        """The end of its `pocketmesh run`. In a file, no braces of the command get replaced."""
        script = self.scratch / "job"
        script.write_text("\n".join(self._script()), errors="surrogateescape")
        returned = [*self.outputs, *self.logs, self.scratch / "time"]
        return [
            *(f"--send={path}" for path in [*self.sent, self.scratch]),
            *(f"--return={path}" for path in returned),
            f"--env=PATH={self.search_path}",
            "--env=POCKETMESH_PLAIN_OUT=1",
            *("--", "bash", str(script)),
        ]

    def check_files(self, lists: list[Any]) -> None:
        """Raises `MustStay` unless all that the task has left can take its place here."""
        for files in lists:
            returned = list(map(Path, files.get("returned", ())))
            for link in files.get("links", ()):
                target = Path(link["target"])
                is_inside = any(it in Path(link["path"]).parents for it in returned)
                if not is_inside or target.is_absolute() or ".." in target.parts:
                    raise MustStay(f"it makes the link {link['path']}, which cannot travel")
            for file in files["files"]:
                path = file["path"]
                is_free = not os.path.lexists(path) and not self.is_declared(path)
                is_named = any(map(Path(path).is_relative_to, returned))
                if not (is_named or (is_free and file.get("is_added"))):
                    raise MustStay(
                        f"it also writes {path!r}, which would be lost: declare or remove that"
                    )

    def take_logs(self, result: Path) -> None:
        """Moves the logs of a task that has failed to their places, from a folder of its files."""
        for log in self.logs:
            source = result / log
            # At another place, a link could lead to any file of this device.
            is_linked = source.resolve() != result.resolve() / log
            if (
                source.exists()
                and not is_linked
                and not any(map(Path.is_symlink, source.rglob("*")))
            ):
                shutil.move(source, log)

    def seconds(self) -> tuple[float, float]:
        """The command's wall time and processor time."""
        text = ""
        if (file := self.scratch / "time").is_file():
            with file.open(errors="replace") as opened:
                text = opened.read(4096)
        found = re.findall(r"\d+[.,]\d+", text)[-3:]
        wall, *processor = [float(it.replace(",", ".")) for it in found] or [0.0]
        return wall, sum(processor)

    def _script(self) -> Iterator[str]:
        yield _line("export", f"PATH={self.search_path}")
        yield 'export TMP="$TMPDIR" TEMP="$TMPDIR" TEMPDIR="$TMPDIR"'
        yield from (_line("export", f"{name}={value}") for name, value in self.variables.items())
        yield f'[ -z "$(locale 2>&1 >/dev/null)" ] || {{ echo "{NO_LOCALE}" >&2; exit 127; }}'
        yield from (_line(".", it) for it in self.activation)
        yield "TIMEFORMAT='%R %U %S'"
        timed = f"time {_line(*self.command)} 2>&3 3>&- </dev/null"
        yield f"{{ {timed}; }} 3>&2 2>{_line(self.scratch / 'time')} || exit"
        for path in map(_line, self.logs + self.touched):
            yield f"[ -e {path} ] || : >{path}"


def _line(*words: object) -> str:
    return shlex.join(map(str, words))
