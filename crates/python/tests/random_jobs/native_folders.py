"""Native commands that work in their folder, of which the user may have named too little."""

import os
import re
import stat
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import NamedTuple

from daemons import NOBODY

from . import inputs
from .job import Files, Job, output_of
from .mesh import Mesh


class Action(NamedTuple):
    """A line of the shell with the data in `$1`, and the results in `$2`.

    Like real programs, most go on if a file is absent.
    """

    line: str
    reads: tuple[str, ...] = ()
    """The paths of the data that it needs. The empty one stands for all."""
    changes: bool = False
    """Whether it changes the data."""


FILES = ("config", "config.local", "log", "deep/notes.txt", "deep/er/tool")
ACTIONS = [
    Action('find "$1" -type f -printf "%p %s %m\\n" -o -print | sort', ("",)),
    Action('ls "$2"'),
    Action('grep -rc "" "$1" | sort', ("",)),
    Action('cat "$1/config.local" || cat "$1/config"', ("config.local", "config")),
    Action('realpath -e "$1/deep/../config"', ("deep/notes.txt", "deep/er/tool", "config")),
    Action('echo more >>"$1/log"', ("log",), changes=True),
    Action('echo more >>"$2/log"'),
    Action('echo new >"$2/log"'),
    Action('cksum "$1/config" >"$2/part"; mv "$2/part" "$2/log"', ("config",)),
    Action('sed -i 1d "$1/config"', ("config",), changes=True),
    Action('mv "$1/config" "$1/config.old"', ("config",), changes=True),
    Action('mv "$1/config" "$1/log"', ("config", "log"), changes=True),
    Action('mv "$1/deep" "$2/"', ("",), changes=True),
    Action('rm -f "$1/log"', ("log",), changes=True),
    Action('rm -f "$2/log"'),
    Action('rm -rf "$1/deep"', ("",), changes=True),
    Action('rm -rf "$1/deep"; mkdir -p "$1/deep/er"', ("",), changes=True),
    Action('rm -rf "$1/deep"; echo flat >"$1/deep"', ("",), changes=True),
    Action('rm -rf "$2"; mkdir "$2"'),
    Action('chmod +x "$1/config"', ("config",), changes=True),
    Action('chmod -R go= "$1"', ("",), changes=True),
    Action('echo shared >"$2/open"; chmod 664 "$2/open"'),
    Action('mkdir -p "$2/empty/too"'),
    Action('mkdir -m 700 "$2/private"'),
]


@dataclass
class InFolder(Job):
    script: str
    data: str
    results: str
    flags: list[str]
    modes: dict[str, int]

    @property
    def task(self) -> list[object]:
        return ["sh", "-c", self.script, "sh", self.data, self.results]

    def prepare(self, folder: Path) -> None:
        for path, mode in self.modes.items():
            (folder / path).chmod(mode)
        if os.geteuid() == 0:
            for path in [folder, *folder.rglob("*")]:
                os.chown(path, NOBODY, NOBODY)

    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        options = ["--native", "--name", name, *self.flags]
        return [*mesh.native_command(folder, lent=self.lent), "run", *options, "--", *self.task]

    def result(self, folder: Path, printed: bytes) -> Files:
        found = {"stdout": printed.replace(bytes(folder), b"FOLDER")}
        for path in folder.rglob("*"):
            name = f"{path.relative_to(folder)} ({stat.filemode(path.lstat().st_mode)})"
            found[name] = path.read_bytes() if path.is_file() else b""
        return found

    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        printed = output_of(["env", "LC_ALL=C", *self.task], folder)
        return None if printed is None else self.result(folder, printed)


def in_folder(rng: Random) -> Job:
    data = rng.choice(["data", "my data/2024", "tmp"])
    results = rng.choice(["results", "out", "a/b"])
    actions = rng.sample(ACTIONS, rng.randint(1, 4))
    returns = [data] * (rng.random() < 0.7)
    # If an action made a file instead of changing one, that could stay with the job.
    owned = rng.sample(FILES, rng.randint(2, len(FILES)) if returns else len(FILES))
    earlier = [f"{results}/log"] if rng.random() < 0.5 else []
    paths = [f"{data}/{name}" for name in owned] + earlier
    files = {path: inputs.filler(rng, inputs.small_size(rng)) for path in paths}

    some = rng.sample(owned, rng.randint(1, len(owned)))
    sent = rng.choice([["."], ["."], [data], [data], [f"{data}/{name}" for name in some]])
    withheld = set() if sent in (["."], [data]) else set(owned) - set(some)
    sees_earlier = sent == ["."] or rng.random() < 0.5
    sent += [results] * (bool(earlier) and sees_earlier and sent != ["."])
    # Unnamed files return only to a sent working folder, and neither from `out` nor as programs.
    is_free = sent == ["."] and results != "out" and not any("mv " in it.line for it in actions)
    returns += [results] * (not is_free or rng.random() < 0.5)

    is_missed = any(withheld and ("" in it.reads or withheld & set(it.reads)) for it in actions)
    is_lost = data not in returns and any(it.changes for it in actions)
    is_unnamed = bool(earlier) and not (sees_earlier and results in returns)
    causes = [data] * (is_missed or is_lost) + [f"{results}/log"] * is_unnamed
    lines = ["export LC_ALL=C", 'mkdir -p "$2"', *(it.line for it in actions), 'echo 1 >"$2/done"']
    return InFolder(
        "; ".join(lines),
        data,
        results,
        flags=[f"--send={path}" for path in sent] + [f"--return={path}" for path in returns],
        modes={path: rng.choice([0o644, 0o644, 0o600, 0o755]) for path in paths},
        files=files,
        may_fail="|".join(f"/{re.escape(path)}.*add `--(send|return) " for path in causes) or None,
        native=True,
        lent=rng.random() < 0.5,
    )
