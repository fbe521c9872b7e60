"""Jobs of `run` and `job submit`, and the loops of local processes that they stand for."""

import json
import sys
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from . import inputs
from .inputs import Input, small_size
from .job import Files, Job, output_of, read, write
from .mesh import Mesh

SCRIPT = b"""\
import collections, sys
import words
print(sys.argv[1:], sorted(collections.Counter(words.of(sys.stdin.buffer.read())).items()))
"""
MODULE = b"def of(text): return text.split()\n"


@dataclass
class Step:
    input: Input | int
    """A number stands for the output of the step before, in parts of so many lines."""
    args: list[object]
    """For `tool.rs`."""
    reduce: str | None = None
    options: dict[str, object] = field(default_factory=dict)
    shared: Files = field(default_factory=dict)
    """What tasks must find under `/in`."""
    script: str | None = None
    """A Python program that runs instead of `tool.rs`."""

    def keys(self, mesh: Mesh, number: int) -> dict[str, object]:
        keys = {"program": self.script or str(mesh.wasm), "args": list(map(str, self.args))}
        if isinstance(self.input, Input):
            keys |= self.input.options
        else:
            keys |= {"input": [f"step-{number - 1}/stdout"], "split": f"lines={self.input}"}
        if self.reduce:
            keys |= {"reduce": str(mesh.wasm), "reduce_args": [self.reduce]}
        return keys | self.options

    def run_locally(self, mesh: Mesh, folder: Path, before: bytes) -> bytes | None:
        """Each task leaves its files in `tasks/INDEX`."""
        given = self.input
        if not isinstance(given, Input):
            given = Input({}, inputs.by_lines(before, given))
        write(folder / "in", self.shared)
        program = [sys.executable, "-B", folder / self.script] if self.script else [mesh.tool]
        first = int(str(given.options.get("range", 0)).partition("..")[0])
        outputs = []
        for index, part in enumerate(given.parts, first):
            path = given.paths[index] if given.paths else ""
            args = [fill(str(arg), index, path, folder) for arg in self.args]
            home = folder / f"tasks/{index}"
            home.mkdir(parents=True, exist_ok=True)
            if (output := output_of([*program, *args], home, part)) is None:
                return None
            if self.options.get("tag"):
                tag = f"{path or index}\t".encode()
                output = b"".join(tag + line for line in output.splitlines(keepends=True))
            if self.options.get("one_header") and outputs:
                output = output.partition(b"\n")[2]
            outputs.append(output)
        joined = b"".join(outputs)
        return output_of([mesh.tool, self.reduce], folder, joined) if self.reduce else joined


def fill(arg: str, index: int, path: str, folder: Path) -> str:
    arg = arg.replace("{index}", str(index)).replace("/in/", f"{folder}/in/")
    return arg.replace("{input.path}", path).replace("{input.name}", Path(path).name)


@dataclass
class Command(Job):
    steps: list[Step]
    placement: dict[str, object]
    as_file: bool
    to_folder: bool

    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        steps = [
            {"name": name, **self.placement, **step.keys(mesh, number), "output": f"step-{number}"}
            for number, step in enumerate(self.steps)
        ]
        del steps[-1]["output"]
        if self.to_folder:
            steps[-1]["output"] = "result"
        if not self.as_file:
            return mesh.requester.command("run", *flags(steps[0]))
        (folder / "job.toml").write_text("".join(map(toml, steps)))
        return mesh.requester.command("job", "submit", "job.toml")

    def result(self, folder: Path, printed: bytes) -> Files:
        if not self.to_folder:
            return {"stdout": printed}
        return read(folder / "result", "stdout") | read(folder / "result", "tasks/**/*.txt")

    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        output: bytes | None = b""
        for step in self.steps:
            if output is None:
                return None
            output = step.run_locally(mesh, folder, output)
        return None if output is None else {"stdout": output} | read(folder, "tasks/**/*.txt")


def flags(keys: dict[str, object]) -> list[object]:
    words = [keys["program"]]
    for key, value in keys.items():
        flag = f"--{key.replace('_', '-')}"
        if value is True:
            words.append(flag)
        elif key not in ("program", "args") and value is not False:
            words += [f"{flag}={item}" for item in (value if isinstance(value, list) else [value])]
    return [*words, "--", *keys["args"]]


def toml(keys: dict[str, object]) -> str:
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in keys.items())
    return "[[step]]\n" + "".join(lines)


def job(rng: Random, *steps: Step, files: Files | None = None, may_fail: str | None = None) -> Job:
    """Draws where these steps run, and how the user submits them and takes their result."""
    given = steps[0].input
    assert isinstance(given, Input)
    at_workers = rng.choice([{}, {"replicas": 1}, {"replicas": 2}]) | {"mesh": True}
    return Command(
        list(steps),
        placement=rng.choice([{}, at_workers]),
        as_file=len(steps) > 1 or rng.random() < 0.2,
        to_folder=steps[-1].args[0] == "write" or rng.random() < 0.3,
        files=given.files | (files or {}),
        may_fail=may_fail or given.may_fail,
        submissions=len(steps),
    )


def some_numbers(rng: Random) -> Input:
    return inputs.numbers(rng.choice([0, 0, 7, 1000]), rng.choice([1, 2, 3, 5, 8, 20]))


def first_step(rng: Random) -> Step:
    """Its output is lines of text."""
    kind = rng.choice([some_numbers, inputs.folder, inputs.archives, inputs.text, inputs.table])
    given = kind(rng)
    if kind is some_numbers:
        return Step(given, ["print", "{index}", *(small_size(rng) for _ in range(3))])
    if kind is inputs.archives:
        return Step(given, ["untar"])
    names = ["{input.name}", "{input.path}"] if given.paths else []
    return Step(given, ["digest", "{index}", rng.choice(inputs.WORDS), *names])


def merged(rng: Random, step: Step) -> Step:
    step.reduce = rng.choice(["digest", "distinct", "sum"])
    if step.reduce == "sum":
        step.options["fan_in"] = rng.choice([2, 3, "all"])
    return step


def plain(rng: Random) -> Job:
    step = first_step(rng)
    if "split" not in step.input.options and rng.random() < 0.3:
        step.options["tag"] = True
    return job(rng, step)


def copy(rng: Random) -> Job:
    given = rng.choice([inputs.folder, inputs.text, inputs.table])(rng)
    one_header = bool(given.options.get("header")) and rng.random() < 0.5
    return job(rng, Step(given, ["copy"], options={"one_header": one_header}))


def many_parts(rng: Random) -> Job:
    """Long enough for a shortage to begin between its tasks."""
    size = rng.choice([4000, 6000])
    parts = [inputs.filler(rng, size) for _ in range(rng.randint(50, 200))]
    given = Input({"input": ["a.txt"], "split": f"bytes={size}"}, parts, {"a.txt": b"".join(parts)})
    return job(rng, Step(given, ["copy"]))


def reduction(rng: Random) -> Job:
    return job(rng, merged(rng, first_step(rng)))


def steps(rng: Random) -> Job:
    between = [Step(rng.randint(30, 300), ["copy"])] * rng.randint(0, 1)
    last = Step(rng.randint(30, 300), ["digest", "{index}"])
    return job(rng, first_step(rng), *between, merged(rng, last) if rng.random() < 0.7 else last)


def shared_folder(rng: Random) -> Job:
    visible = inputs.visible_files(rng)
    step = Step(some_numbers(rng), ["tree", "/in/data"], None, {"input": ["data:data"]}, visible)
    return job(rng, step, files=visible | inputs.hidden_files(rng))


def written_files(rng: Random) -> Job:
    args = ["write", "{index}", rng.randint(1, 4), small_size(rng)]
    return job(rng, Step(inputs.numbers(0, rng.randint(1, 5)), args))


def seeded_by_clock(rng: Random) -> Job:
    """No two runs draw the same samples, but each draws as many different ones."""
    return job(rng, Step(inputs.numbers(0, rng.randint(2, 30)), ["clock"], "distinct"))


def failing_task(rng: Random) -> Job:
    count = rng.randint(1, 9)
    step = Step(inputs.numbers(0, count), ["fail", "{index}", rng.randrange(count)])
    return job(rng, rng.choice([step, merged(rng, step)]), may_fail="cannot digest this")


def script(rng: Random) -> Job:
    clean = b"".join(inputs.lines(rng, 6))
    files = {"a.txt": inputs.saved(rng, clean), "task.py": SCRIPT, "words.py": MODULE}
    given = Input({"input": ["a.txt"], "split": "lines=3"}, inputs.by_lines(clean, 3), files)
    return job(rng, Step(given, ["{index}"], rng.choice([None, "digest"]), script="task.py"))


@dataclass
class Rows(Job):
    """A native command for each row of a table, which reads one file and returns another."""

    rows: list[list[str]]
    SHELL = 'cat "reads/$1" | cksum > "sums/$1.txt"; echo "$1: $2"'

    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        options = ["--native", "--name", name, "--rows", "a.csv"]
        paths = ["--send", "reads/{sample}", "--return", "sums/{sample}.txt"]
        task = ["sh", "-c", self.SHELL, "sh", "{sample}", "{note}"]
        return [*mesh.native_command(folder), "run", *options, *paths, "--", *task]

    def result(self, folder: Path, printed: bytes) -> Files:
        return {"stdout": printed} | read(folder, "sums/*")

    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        if not all(sample for sample, _ in self.rows):
            return None
        (folder / "sums").mkdir()
        printed = [output_of(["sh", "-c", self.SHELL, "sh", *row], folder) for row in self.rows]
        return self.result(folder, b"".join(printed))


def rows(rng: Random) -> Job:
    samples = rng.sample(["liver", "left lung", "Größe", "s-01"], rng.randint(1, 3))
    files = {f"reads/{sample}": inputs.filler(rng, small_size(rng)) for sample in samples}
    flaw = rng.choice([None, None, None, "empty", "title"])
    cells = [[sample, rng.choice(inputs.CELLS)] for sample in samples]
    if flaw == "empty":
        cells.append(["", "was lost"])
    table = [["sample", "note"], *cells]
    sheet = inputs.sheet(rng, table, rng.choice(",;\t"), title=flaw == "title")
    files["a.csv"] = sheet.content
    causes = ["empty"] * (flaw == "empty") + ["title"] * sheet.seems_titled
    return Rows(cells, files=files, may_fail="|".join(causes) or None, native=True)
