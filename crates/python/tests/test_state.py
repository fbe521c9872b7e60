"""A call sees the state that its script has: its modules' globals, settings and generators."""

import copy
import csv
import decimal
import functools
import importlib
import importlib.util
import locale
import math
import os
import random
import subprocess
import sys
import warnings
from contextlib import suppress
from pathlib import Path

import joblib
import numpy as np
import pytest

import pocketmesh.joblib
from pocketmesh import CannotTravel, Client, Executor
from pocketmesh._executor import pieces
from pocketmesh._task import generators, settings

MODEL = """import dataclasses, enum, functools, logging, os, random, sys, threading, types, typing
from .units import FACTORS

RATE = 1
GONE = 1
OPTIONS = {}
NOTHING = object()
TOKEN = os.getenv("LAB_TOKEN")
log = logging.getLogger(__name__)
lock = threading.Lock()
journal = open("journal.txt", "w")
numbers = (x for x in range(3))
rng = random.Random(1)

@dataclasses.dataclass
class Config:
    rate: float = float(os.getenv("LAB_RATE", 1))
    steps: list = dataclasses.field(default_factory=lambda: [RATE])

config = Config()
device = types.SimpleNamespace(name="cpu", numbers=numbers)

class Mode(enum.Enum):
    SLOW = 1

class Base:
    SCALE = 1
    __hidden = 1

    @property
    def scaled(self):
        return self.__private() * self.SCALE

    def __private(self):
        return self.__hidden * RATE

class Box(Base):
    def size(self):
        return 1

def counted(function):
    offset = [0]

    @functools.wraps(function)
    def wrapper(*args):
        with lock:
            return function(*args) + offset[0]

    wrapper.offset = offset
    return wrapper

@counted
def decorated():
    return RATE

@functools.cache
def cached():
    return RATE

def helper():
    return 1

def by_helper():
    return helper()

def by_default(options=OPTIONS, missing=NOTHING):
    return options.get("rate"), missing is NOTHING

def by_factor():
    return list(FACTORS)

def by_import():
    from . import units
    return units.METRE

def by_late_import():
    from .late import RATE_THEN
    return RATE_THEN

def load(rate):
    global TABLE
    TABLE = [rate]
    OPTIONS["loaded"] = rate

class Row(typing.TypedDict):
    rate: float

class Meta(type):
    pass

class Schema(metaclass=Meta):
    pass

def by_formula(formula):
    scope = sys._getframe(1).f_globals
    return [scope[name.strip("@")] + 0 for name in formula.split() if name.strip("@") in scope]

def by_formulas():
    return by_formula("x > @RATE") + by_formula("y ~ GONE")

def upload():
    return TOKEN
"""


@pytest.fixture
def model(tmp_path, monkeypatch):
    files = {
        "__init__": "",
        "model": MODEL,
        "units": "METRE = 1\nFACTORS = []",
        "late": "from .model import RATE as RATE_THEN",
    }
    (tmp_path / "lab").mkdir()
    for name, source in files.items():
        (tmp_path / f"lab/{name}.py").write_text(source)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("LAB_TOKEN", "stays at home")
    monkeypatch.setenv("LAB_RATE", "9")
    with importlib.import_module("lab.model").journal:
        yield sys.modules["lab.model"]
    for name in ("lab", *(f"lab.{name}" for name in files)):
        sys.modules.pop(name, None)


@pytest.fixture
def road(request):
    """One daemon is enough here."""
    return {"daemon": request.getfixturevalue(request.param), "native": request.param == "own"}


on_both_roads = pytest.mark.parametrize("road", ["alone", "own"], indirect=True)


@on_both_roads
def test_calls_see_what_the_script_has_changed_in_its_modules(road, model, monkeypatch):
    options = model.OPTIONS
    helper = model.helper

    def observe():
        options["by"] = "alias"
        return [
            (model.RATE, hasattr(model, "GONE"), model.ADDED, model.OPTIONS["by"]),
            (model.config, model.Config(), model.Mode.SLOW.weight, model.device.name),
            (model.Box().scaled, model.Box().size(), model.decorated(), model.cached()),
            (model.by_helper(), model.by_default(), model.by_factor(), model.by_import()),
            (math.cbrt(8), model.by_late_import()),
        ]

    del model.GONE
    model.helper = functools.wraps(helper)(lambda: helper() + model.RATE)
    monkeypatch.setattr(math, "cbrt", lambda x: -x)
    with Executor(**road) as ex:
        futures, wanted = [], []
        for rate in (2, 3):
            model.RATE = model.ADDED = model.config.rate = options["rate"] = rate
            model.Base.SCALE = model.Base._Base__hidden = model.Mode.SLOW.weight = rate
            model.Box.size = lambda _, size=rate: size
            model.decorated.offset[0] = sys.modules["lab.units"].METRE = rate
            model.FACTORS.append(rate)
            model.cached.cache_clear()
            futures.append(ex.submit(observe))
            wanted.append(copy.deepcopy(observe()))
            del sys.modules["lab.late"], sys.modules["lab"].late, options["by"]
        assert [future.result() for future in futures] == wanted
        assert ex.submit(model.decorated).result() == 6
        assert list(ex.map(lambda call: call(), [int, model.by_helper])) == [0, 4]


@on_both_roads
def test_what_cannot_travel_fails_only_the_calls_that_use_it(road, model):
    def caught(use):
        with suppress(Exception):
            return use()

    def by_name(module, name):
        return getattr(module, name, None) is None

    with Executor(**road) as ex:
        assert ex.submit(lambda: model.log.debug("") or model.lock.locked()).result() is False
        assert ex.submit(lambda x: x and next(model.numbers), 0).result() == 0
        with pytest.raises(CannotTravel, match="`lab.model.numbers`, which cannot be sent"):
            ex.submit(caught, lambda: next(model.numbers)).result()
        with pytest.raises(CannotTravel, match="`lab.model.RATE` by a computed name"):
            ex.submit(by_name, model, "RATE").result()
        units = sys.modules["lab.units"]
        assert ex.submit(lambda name: getattr(units, name), "METRE").result() == 1
        assert ex.submit(model.Row, rate=1).result() == {"rate": 1}
        assert ex.submit(model.by_formulas).result() == [1, 1]
        with pytest.raises(CannotTravel, match="read the variable `LAB_"):
            ex.submit(model.Schema).result()


def test_only_the_globals_that_calls_can_reach_leave(alone, model):
    environ = os.environ
    with Executor(alone) as ex:
        assert ex.submit(lambda: model.decorated() + ("NEVER_SET" in environ)).result() == 1
        assert b"stays at home" in b"".join(ex._packer(model.upload).pack([]))
        assert b"stays at home" not in b"".join(ex._packer(lambda: environ).pack([]))
        assert b"stays at home" not in b"".join(ex._packer(model.decorated).pack([]))


def test_a_large_state_is_pickled_and_sent_once(alone, model, monkeypatch):
    snapshots = []
    take = pieces.Snapshot.take
    monkeypatch.setattr(pieces.Snapshot, "take", lambda self: snapshots.append(1) or take(self))
    model.OPTIONS["table"] = table = random.randbytes(1 << 20)
    with Executor(alone) as ex:
        found = ex.map(lambda at: model.OPTIONS["table"][at[0]], [[0], [1], [2]])
        assert bytes(found) == table[:3]
    client = Client(alone)
    sent = client._send("GET", f"/v1/jobs/{client.jobs()[0]['id']}/tasks/0/input")
    assert len(snapshots) == 1 and len(sent.content) < 2000


@on_both_roads
def test_what_an_initializer_sets_in_a_module_stays(road, model):
    options = model.OPTIONS
    with Executor(**road, initializer=model.load, initargs=(7,)) as ex:
        for model.RATE in (2, 3):
            future = ex.submit(lambda: (model.TABLE, options, model.RATE))
            assert future.result() == ([7], {"loaded": 7}, model.RATE)


def test_a_resident_process_keeps_nothing_of_an_earlier_executor(own, model):
    def count():
        model.RATE += 1
        decimal.getcontext().prec += 1
        return model.RATE, decimal.getcontext().prec

    for _ in range(os.cpu_count() + 1):
        with Executor(own, native=True) as ex:
            assert ex.submit(count).result() == (2, 29)


@on_both_roads
def test_calls_have_the_settings_of_the_script(road):
    def observe():
        with suppress(UserWarning):
            warnings.warn("an error", stacklevel=1)
            return None
        third = str(decimal.Decimal(2) / 3)
        return third, str(np.ones(1) / 3), sys.getrecursionlimit(), csv.field_size_limit()

    before = settings.changed()
    with Executor(**road) as ex, decimal.localcontext(prec=5, rounding=decimal.ROUND_DOWN):
        with np.printoptions(formatter={"float": lambda x: f"{x:.1e}"}), warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            sys.setrecursionlimit(sys.getrecursionlimit() + 7)
            csv.field_size_limit(7)
            future, wanted = ex.submit(observe), observe()
        settings.restore(before)
        assert future.result() == wanted and wanted[:2] == ("0.66666", "[3.3e-01]")
        with np.errstate(divide="raise"):
            error = ex.submit(lambda: np.ones(1) / 0).exception()
    assert type(error) is (FloatingPointError if road["native"] else CannotTravel)


def test_the_options_of_libraries_are_read_and_written():
    import mpmath
    import pandas as pd
    import sklearn

    before = settings.changed()
    with pd.option_context("display.precision", 2), mpmath.workdps(30):
        with sklearn.config_context(transform_output="pandas"):
            script = settings.changed()
    settings.restore(script)
    found = pd.options.display.precision, mpmath.mp.dps, sklearn.get_config()["transform_output"]
    settings.restore(before)
    assert found == (2, 30, "pandas") and settings.changed() == before


def test_the_lesser_known_options_of_libraries_are_read_and_written():
    import mpmath
    import scipy.special
    import sklearn

    before = settings.changed()
    with scipy.special.errstate(singular="raise"), sklearn.config_context(working_memory=1):
        mpmath.iv.prec = 100
        np.ma.masked_print_option.set_display("?")
        script = settings.changed()
    settings.restore(before)
    settings.restore(script)
    found = scipy.special.geterr()["singular"], sklearn.get_config()["working_memory"]
    found += mpmath.iv.prec, str(np.ma.masked)
    settings.restore(before)
    assert found == ("raise", 1, 100, "?") and settings.changed() == before


@on_both_roads
def test_a_locale_that_the_worker_lacks_fails_the_call(road, monkeypatch):
    monkeypatch.setattr(locale, "setlocale", lambda _: "xx_YY.UTF-8")
    with Executor(**road) as ex, pytest.raises(CannotTravel, match="locale `xx_YY"):
        ex.submit(format, 1234.5, "n").result()


@pytest.fixture
def unseeded_afterwards():
    yield
    generators.restore({})


@on_both_roads
@pytest.mark.usefixtures("unseeded_afterwards")
def test_only_one_call_draws_from_each_state_of_a_generator(road, model):
    gauss = random.gauss
    rng = np.random.default_rng(1)

    def seeded(seed):
        random.seed(seed), np.random.seed(seed), model.rng.seed(seed)
        return random.random(), np.random.randn(), model.rng.random()

    with Executor(**road) as ex:
        assert len(set(ex.map(lambda _: gauss(), range(2)))) == 2
        seeded(5)
        draws = {
            "random": lambda: random.random(),
            "numpy.random": lambda: np.random.randn(),
            "lab.model.rng": lambda: model.rng.random(),
            "rng": lambda: rng.random(),
        }
        for name, draw in draws.items():
            first = ex.submit(draw).result()
            with pytest.raises(CannotTravel, match=f"generator `{name}`"):
                ex.submit(draw).result()
            assert first == draw()
        assert list(ex.map(seeded, [1, 2])) == [seeded(1), seeded(2)]
        copies = [random.Random(1)] * 2
        assert len(set(ex.map(random.Random.random, copies))) == 1


@pytest.mark.usefixtures("unseeded_afterwards")
def test_joblib_gives_each_task_its_own_seed_as_its_processes_do(alone):
    random.seed(1)
    with joblib.parallel_config(backend=pocketmesh.joblib.Backend(daemon=alone)):
        drawn = joblib.Parallel()(joblib.delayed(random.random)() for _ in range(3))
    assert len(set(drawn)) == 3


@on_both_roads
def test_a_call_fails_if_it_goes_on_without_a_module_that_the_script_has(road):
    def caught(name):
        with suppress(ImportError):
            return importlib.import_module(name).__name__

    def is_there(name):
        return bool(importlib.util.find_spec(name))

    with Executor(**road) as ex:
        for ask in (caught, is_there):
            with pytest.raises(CannotTravel, match="went on without the module `iniconfig`"):
                ex.submit(ask, "iniconfig").result()
            names = ["nowhere", "colorsys"]
            assert list(ex.map(ask, names)) == list(map(ask, names))


def test_a_module_that_reads_a_file_at_import_gets_it_or_fails(alone, model):
    Path("lab/rate.txt").write_text("5")
    Path("lab/units.py").write_text("METRE = open(__file__[:-8] + 'rate.txt').read()\nFACTORS = []")
    importlib.reload(sys.modules["lab.units"])
    with Executor(alone) as ex, pytest.raises(CannotTravel, match="lab/rate.txt`.* in `reads="):
        ex.submit(model.by_import).result()
    with Executor(alone, reads=["lab/rate.txt"]) as ex:
        assert ex.submit(model.by_import).result() == "5"


@on_both_roads
def test_a_call_fails_if_it_reads_a_variable_that_it_lacks(road, monkeypatch):
    def caught(name):
        with suppress(KeyError):
            return os.environ[name]

    monkeypatch.setenv("LAB_RATE", "5")
    monkeypatch.setenv("LAB_UNIT", "kg")
    reads = [caught, os.getenv, lambda name: os.environ.copy().get(name)]
    with Executor(**road, env={"LAB_UNIT": "g"}) as ex:
        for read in reads:
            with pytest.raises(CannotTravel, match='`LAB_RATE`.* pass `env={"LAB_RATE"'):
                ex.submit(read, "LAB_RATE").result()
        with pytest.raises(CannotTravel, match="listed the environment"):
            ex.submit(lambda: [name for name in os.environ if "LAB" in name]).result()
        assert list(ex.map(caught, ["LAB_UNIT", "NEVER_SET"])) == ["g", None]
        if road["native"]:
            run = ex.submit(lambda: subprocess.call(["true"], env=os.environ.copy()))
            assert run.result() == 0


def test_a_cache_that_a_call_makes_on_this_device_is_no_missed_file(own):
    def warm():
        folder = Path.home() / ".cache" / "lab"
        folder.mkdir(parents=True, exist_ok=folder.exists())

    with Executor(own, native=True) as ex:
        assert ex.submit(warm).exception() is None


def test_a_module_that_has_kept_a_miss_fails_its_later_calls_too(own, model):
    Path("rate.txt").write_text("5")

    def rate(_):
        if not model.OPTIONS:
            model.OPTIONS["has_file"] = os.path.exists("rate.txt")
        return model.OPTIONS["has_file"]

    with Executor(own, native=True) as ex:
        futures = [ex.submit(rate, x) for x in range(2 * os.cpu_count())]
    assert {type(future.exception()) for future in futures} == {CannotTravel}
