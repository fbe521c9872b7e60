"""Python scripts that change some state, and then map a function that depends on it.

One script runs with a process pool and with `pocketmesh.Executor`.
"""

import sys
from dataclasses import dataclass
from pathlib import Path
from random import Random

from .job import Files, Job, output_of, read
from .mesh import Mesh

MODEL = """\
import decimal, enum, functools, glob, os, pathlib, random, sys, types
from lab import units

RATE = 1
OPTIONS = {}
HISTORY = []
TABLE = None
settings = types.SimpleNamespace(rate=1)
generator = random.Random(0)

class Config:
    rate = 1

class Mode(enum.Enum):
    SLOW = 1
    FAST = 2

mode = Mode.SLOW

def scale(x, by=1):
    return x * by

def load(rate):
    global TABLE
    TABLE = [rate] * 3

def call(x):
    return [%s]
"""

SCRIPT = """\
import concurrent.futures, decimal, functools, hashlib, multiprocessing, os, random, sys
import lab.units, model

OFFSET = 0

def call(x):
    return OFFSET, model.call(x)

if len(sys.argv) == 1:
    fork = multiprocessing.get_context("fork")
    executor = concurrent.futures.ProcessPoolExecutor(2, fork)
else:
    import pocketmesh
    executor = pocketmesh.Executor(sys.argv[1], name=sys.argv[2], **{options!r})

OFFSET = {offset}
{setup}
with executor:
    results = {results}
print({shown})
"""


@dataclass(frozen=True)
class State:
    setup: str
    """What the script does first. `$N` stands for a random number."""
    use: str
    """What `model.call(x)` evaluates."""
    may_fail: str | None = None
    options: tuple[tuple[str, object], ...] = ()


# The state of the user's own modules must travel.
OF_MODULES = [
    State("model.RATE = $N", "x * RATE"),
    State("model.OPTIONS['rate'] = $N", "x * OPTIONS.get('rate', 1)"),
    State("model.HISTORY.append($N)", "x + sum(HISTORY)"),
    State("model.settings.rate = $N", "x * settings.rate"),
    State("model.Config.rate = $N", "x * Config().rate"),
    State("model.mode = model.Mode.FAST", "mode is Mode.FAST"),
    State("model.load($N)", "TABLE"),
    State("model.ADDED = $N", "globals().get('ADDED')"),
    State("model.scale = functools.partial(model.scale, by=$N)", "scale(x)"),
    State("lab.units.METRE = $N", "x * units.METRE"),
    State("lab.units.convert = lambda x: x + $N", "units.convert(x)"),
    State("", "pathlib.Path('data/a.csv').read_text()", options=(("reads", ("data",)),)),
    State(
        "os.makedirs('out', exist_ok=True)",
        "pathlib.Path(f'out/{x}.txt').write_text(str(x))",
        options=(("writes", "out"),),
    ),
]
# The state of the process must travel too, or the call must raise.
OF_PROCESS = [
    State("os.environ['RATE'] = '$N'", "os.environ.get('RATE')", "RATE"),
    State("os.environ['LAB_RATE'] = '$N'", "'LAB_RATE' in dict(os.environ)", "LAB_RATE|environ"),
    State("decimal.getcontext().prec = $N", "str(decimal.Decimal(x + 1) / 7)", "decimal"),
    State("", "os.path.exists('other/b.csv')", "other"),
    State("", "glob.glob('other/*.csv')", "other"),
    State("", "pathlib.Path(f'{x}.txt').write_text('kept')", r"\d\.txt"),
]
FILES = {
    "lab/__init__.py": b"",
    "lab/units.py": b"METRE = 1\ndef convert(x): return x\n",
    "data/a.csv": b"1,2\n",
    "other/b.csv": b"3,4\n",
}


@dataclass
class Calls(Job):
    def command(self, mesh: Mesh, folder: Path, name: str) -> list[object]:
        return [sys.executable, "main.py", mesh.submitter(native=self.native).home, name]

    def result(self, folder: Path, printed: bytes) -> Files:
        return {"stdout": printed} | read(folder, "**/*.txt")

    def run_locally(self, mesh: Mesh, folder: Path) -> Files | None:
        printed = output_of([sys.executable, "main.py"], folder)
        assert printed is not None, "the script fails with a process pool"
        return self.result(folder, printed)


def job(
    rng: Random,
    states: list[State],
    results: str,
    shown: str = "results",
    may_fail: str | None = None,
) -> Job:
    native = rng.random() < 0.25
    options = {"native": True} if native else {"mesh": rng.random() < 0.3}
    for state in states:
        options |= state.options
    setup = "\n".join(state.setup.replace("$N", str(rng.randint(2, 20))) for state in states)
    script = SCRIPT.format(
        options=options, offset=rng.randrange(9), setup=setup, results=results, shown=shown
    )
    model = MODEL % ", ".join(state.use for state in states)
    causes = [cause for cause in (may_fail, *(state.may_fail for state in states)) if cause]
    files = FILES | {"main.py": script.encode(), "model.py": model.encode()}
    return Calls(files=files, may_fail="|".join(causes) or None, native=native)


def with_state(rng: Random) -> Job:
    states = rng.sample(OF_MODULES, rng.randint(1, 4)) + rng.sample(OF_PROCESS, rng.randint(0, 1))
    function = rng.choice(["call", "model.call"])
    mapped = f"list(executor.map({function}, range({rng.randint(1, 4)})))"
    return job(rng, states, rng.choice([mapped, f"executor.submit({function}, 3).result()"]))


def with_generator(rng: Random) -> Job:
    if rng.random() < 0.5:
        # Which process takes a later call is left to chance in a pool too.
        state = State("model.generator.seed($N)", "generator.random()", "generator")
        return job(rng, [state], "executor.submit(call, 0).result()")
    # A pool seeds `random` anew in each process.
    state = State("random.seed($N)", "random.random()", "random")
    return job(rng, [state], "executor.map(model.call, range(4))", "len(set(map(str, results)))")


def sized(rng: Random, use: str, results: str, may_fail: str | None = None) -> Job:
    """For large arguments or results, of which only a hash is printed."""
    shown = "hashlib.sha256(repr(results).encode()).hexdigest()"
    return job(rng, [State("", use)], results, shown, may_fail)
