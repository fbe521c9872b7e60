"""The script that runs one command on another device, and the way back for its files.

The script builds a copy of the working folder below the task's own folder, at the same depth, so
that `..` works. Files return in `out/` under numbers: only this device knows their paths.
"""

import os
import re
import shlex
import shutil
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from snakemake_interface_common.exceptions import WorkflowError

from .luggage import Luggage, MustStay, outermost

START = r"""set -e
task=$PWD
# give PATH NAME: links become copies, since what they lead to does not return. Nothing moves,
# because one output may be a link to another.
give() {
  [ -e "$1" ] || return 0
  if [ -z "$(find "$1" -type l)" ]; then how=-Rlp; else how=-RLp; fi
  cp "$how" "$1" "$task/out/$2"
  taken+=("$1")
}
# A second name keeps the log even if the task is killed.
open_log() { : >>"$1"; ln "$1" "$task/out/$2"; }
close_log() { [ "$1" -ef "$task/out/$2" ] || [ ! -f "$1" ] || cp -f "$1" "$task/out/$2"; }
# give_beside PATH NAME: the new files PATH.*, such as an index.
give_beside() {
  for file in "$1".*; do
    [[ " ${taken[*]} " != *" $file "* ]] || continue
    if [ -f "$file" ] && [ -n "$(find "$file" -cnewer "$task/began")" ]; then
      cp -Lp "$file" "$task/out/$2${file#"$1"}"
      taken+=("$file")
    fi
  done
}
taken=()"""

RUN = r"""if [ -n "$(locale 2>&1 >/dev/null)" ]; then
  : >"$task/out/no-locale"
  exit 127
fi
: >"$task/began"
# File times advance in ticks of up to 10 ms.
sleep 0.02
TIMEFORMAT='%R %U %S'
status=0
{ time bash "$task/command" 2>&3 3>&- </dev/null; } 3>&2 2>"$task/out/time" || status=$?"""

END = r"""rm -rf -- "${taken[@]}" 2>/dev/null || true
find . ! -type d -cnewer "$task/began" ! -path '*/__pycache__/*' ! -path './.snakemake/*' |
  head -n 5 >"$task/out/left"
"""


@dataclass(frozen=True)
class Task:
    """One command with all that it needs. Outputs and logs have relative paths."""

    name: str
    command: list[str]
    variables: dict[str, str]
    search_path: str
    activation: list[Path]
    """Scripts of conda, which the command's shell reads first."""
    luggage: Luggage
    links_inputs: bool
    folders: list[str]
    outputs: list[str]
    logs: list[str]
    is_declared: Callable[[str], bool]
    """Whether a path is an output or a log of any job."""
    cores: int
    memory: int | None
    """In bytes."""
    gpus: int

    def files(self) -> dict[str, str]:
        """The scripts by their names. The task runs `bash job`."""
        return {"job": "\n".join(self._job()), "command": "\n".join(self._command())}

    def take_logs(self, out: Path) -> None:
        for number, log in enumerate(self.logs):
            _move(out / f"log{number}", Path(log))

    def take_outputs(self, out: Path) -> None:
        """Snakemake reports those that are missing."""
        returned = sorted(out.iterdir())
        for number, output in enumerate(self._outermost_outputs()):
            _move(out / str(number), output)
            for beside in (it for it in returned if it.name.startswith(f"{number}.")):
                path = f"{output}{beside.name.removeprefix(str(number))}"
                if beside.is_file() and not self.is_declared(path):
                    _move(beside, Path(path))

    @staticmethod
    def refuse_strays(out: Path) -> None:
        """Only outputs and logs come back, since a lender must not choose which files change."""
        if left := _read(out / "left").splitlines():
            names = ", ".join(repr(it.removeprefix("./")) for it in left)
            raise MustStay(f"it also writes {names}, which would be lost: declare or remove that")

    @staticmethod
    def what_is_missing(out: Path) -> str:
        """For a task that has ended with exit code 127."""
        if (out / "no-locale").exists():
            return "your locale is missing elsewhere, so `sort` could differ (set LC_ALL=C.UTF-8)"
        return "a program is missing elsewhere"

    @staticmethod
    def seconds(out: Path) -> tuple[float, float]:
        """The command's wall time and processor time."""
        found = re.findall(r"\d+[.,]\d+", _read(out / "time"))[-3:]
        wall, *processor = [float(it.replace(",", ".")) for it in found] or [0.0]
        return wall, sum(processor)

    def _outermost_outputs(self) -> list[Path]:
        return outermost(Path(os.path.normpath(it)) for it in self.outputs)

    def _job(self) -> Iterator[str]:
        yield START
        here = f"work{Path.cwd()}"
        yield _line("mkdir", "-p", here)
        yield _line("cd", here)
        copies = self.luggage.copies
        for path in outermost([*self.luggage.links, *copies]):
            yield _line("mkdir", "-p", f"./{path.parent}")
            if path in self.luggage.links:
                yield _line("ln", "-s", self.luggage.links[path], f"./{path}")
            else:
                yield _line(
                    "cp", "-RLs" if self.links_inputs else "-RLp", copies[path], f"./{path}"
                )
        yield _line("mkdir", "-p", ".", *(f"./{it}" for it in self.folders))
        logs = [(f"./{log}", f"log{number}") for number, log in enumerate(self.logs)]
        yield from (_line("open_log", *it) for it in logs)
        yield from (_line("export", f"{name}={value}") for name, value in self._locale())
        yield RUN
        yield from (_line("close_log", *it) for it in logs)
        yield '[ "$status" = 0 ] || exit "$status"'
        yield f"taken+=({shlex.join(path for path, _ in logs)})"
        outputs = [(f"./{path}", number) for number, path in enumerate(self._outermost_outputs())]
        yield from (_line("give", *it) for it in outputs)
        yield from (_line("give_beside", *it) for it in outputs)
        yield END

    def _locale(self) -> list[tuple[str, str]]:
        return [it for it in self.variables.items() if it[0].startswith(("LANG", "LC_"))]

    def _command(self) -> Iterator[str]:
        yield f'export PATH={shlex.quote(self.search_path)}:"$PATH"'
        yield 'export TMP="$TMPDIR" TEMP="$TMPDIR" TEMPDIR="$TMPDIR"'
        yield from (_line("export", f"{name}={value}") for name, value in self.variables.items())
        yield from (_line(".", it) for it in self.activation)
        yield _line("exec", *self.command)


def _line(*words: object) -> str:
    return shlex.join(map(str, words))


def _read(file: Path) -> str:
    if file.is_symlink() or not file.is_file():
        return ""
    with file.open(errors="replace") as text:
        return text.read(4096)


def _move(source: Path, target: Path) -> None:
    if source.is_symlink():
        # The script returns none. At another place, it could lead to any file of this device.
        raise WorkflowError(f"the device returned a link for {target}")
    if source.is_dir():
        target.mkdir(exist_ok=True)
        for child in source.iterdir():
            _move(child, target / child.name)
    elif source.exists():
        # Another file system needs a copy, and no job may see half of that.
        with tempfile.TemporaryDirectory(prefix=".pocketmesh.", dir=target.parent) as near:
            os.replace(shutil.move(source, near), target)
