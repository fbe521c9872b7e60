"""Sandboxed programs that work in their folder, of which the user may have sent too little."""

import re
from dataclasses import dataclass
from pathlib import Path
from random import Random

from . import inputs
from .job import Files, Job, output_of, read
from .mesh import Mesh

ACTIONS = ["list", "search", "resolve", "append", "rename", "move"]
TABLE = "runs.csv"


@dataclass
class InFolder(Job):
    """One task for each name, which works on `path` and returns a file in `results`."""

    action: str
    path: str
    names: list[str]
    results: str
    sent: list[str]
    placement: list[str]

    def args(self, name: str) -> list[str]:
        return ["work", self.action, self.path, f"{self.results}/{name}.txt"]

    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        args = self.args("{name}")
        options = ["--name", name, "--rows", TABLE, "--return", args[-1], *self.placement]
        sent = [f"--send={path}" for path in self.sent]
        return mesh.requester.command("run", mesh.wasm, *options, *sent, "--", *args)

    def result(self, folder: Path, printed: bytes) -> Files:
        return read(folder)

    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        (folder / self.results).mkdir(parents=True, exist_ok=True)
        ran = [output_of([mesh.tool, *self.args(name)], folder) for name in self.names]
        return None if None in ran else read(folder)


def in_folder(rng: Random) -> Job:
    action = rng.choice(ACTIONS)
    names = rng.sample(["liver", "left lung", "Größe", "s-01"], rng.randint(1, 3))
    data = rng.choice(["data", "my data/2024", "tmp"])
    results = rng.choice(["results", "out", "a/b"])
    config = f"{data}/config"
    candidates = [config, f"{config}.local", f"{data}/deep/notes.txt"]
    owned = rng.sample(candidates, rng.randint(0, len(candidates)))
    earlier = [f"{results}/{name}.txt" for name in names] if rng.random() < 0.5 else []
    files = {path: inputs.filler(rng, inputs.small_size(rng)) for path in owned + earlier}
    files[TABLE] = "".join(f"{cell}\n" for cell in ["name", *names]).encode()

    is_whole = bool(owned) and rng.random() < 0.4
    sent = owned if is_whole else [path for path in owned if rng.random() < 0.5]
    sends_earlier = bool(earlier) and rng.random() < 0.5
    withheld = set(owned) - set(sent)
    causes = {
        "list": [data] * bool(withheld),
        "search": withheld & {config, f"{config}.local"},
        "resolve": withheld & {config},
        "append": [] if sends_earlier else earlier,
        "rename": withheld & {config},
        "move": set(owned) & {config},
    }[action]
    return InFolder(
        action,
        data if action == "list" else config,
        names,
        results,
        sent=([data] if is_whole else sent) + [f"{results}/{{name}}.txt"] * sends_earlier,
        placement=rng.choice([[], ["--mesh"], ["--mesh", "--replicas=2"]]),
        files=files,
        may_fail="|".join(f'"{re.escape(path)}' for path in causes) or None,
    )
