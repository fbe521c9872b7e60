"""A call raises if it lacks what the script has set for an installed package."""

import importlib
import re
import subprocess
import sys

import pytest
from conftest import python
from test_advice import write
from test_state import on_both_roads, road  # noqa: F401

from pocketmesh import CannotTravel, Executor
from pocketmesh._executor import libraries
from pocketmesh._task import places

PACKAGE = """
import collections, contextvars, decimal, enum, re, threading
import scales_units

Mode = enum.Enum("Mode", "NET GROSS")
MODE = Mode.NET
STEP = decimal.Decimal("0.1")
TARE = contextvars.ContextVar("tare", default=0)
RATE = 1
OPTIONS = {"unit": "kg", "round": round}
_digits = 1
_seen = {}

class Scale:
    factor = 1

config = Scale()
config.offset = 0

class Settings(dict):
    pass

class Theme:
    __slots__ = ("_name",)
    name = property(lambda self: self._name, lambda self, name: setattr(self, "_name", name))

SETTINGS = Settings(tray=Scale(), theme=Theme())
SETTINGS["theme"].name = "light"
TABLE = dict.fromkeys(range(1000), 0)
ORDER = ["net", "gross"]
FROM_A_SET = list({"net", "gross"})
NUMBER = re.compile("[0-9]+")
LOCAL = threading.local()
LOCAL.is_exact = False
HOOKS = collections.defaultdict(list)
ON_ERROR = None
POOL = None

def set_digits(digits):
    global _digits
    _digits = digits

def weigh():
    global POOL
    if POOL is None:
        POOL = Scale()
    _seen[len(_seen)] = True
    return RATE, OPTIONS["unit"], _digits, Scale.factor, config.offset
"""

CHANGES = {
    "scales.RATE": lambda scales: setattr(scales, "RATE", 2),
    "scales.MODE": lambda scales: setattr(scales, "MODE", scales.Mode.GROSS),
    "scales.STEP": lambda scales: setattr(scales, "STEP", scales.STEP * 5),
    "scales.TARE.get()": lambda scales: scales.TARE.set(3),
    "scales.OPTIONS['unit']": lambda scales: scales.OPTIONS.update(unit="secret"),
    "scales._digits": lambda scales: scales.set_digits(2),
    "scales.Scale.factor": lambda scales: setattr(scales.Scale, "factor", 2),
    "scales.config.offset": lambda scales: setattr(scales.config, "offset", 2),
    "scales.OPTIONS['round']": lambda scales: scales.OPTIONS.update(round=int),
    "scales.SETTINGS['tray'].factor": lambda scales: setattr(scales.SETTINGS["tray"], "factor", 3),
    "scales.SETTINGS['theme']._name": lambda scales: setattr(scales.SETTINGS["theme"], "name", ""),
    "scales.TABLE[999]": lambda scales: scales.TABLE.update({999: 1}),
    "scales.ORDER": lambda scales: scales.ORDER.reverse(),
    "scales.NUMBER": lambda scales: setattr(scales, "NUMBER", re.compile("[0-7]+")),
    "scales.LOCAL.is_exact": lambda scales: setattr(scales.LOCAL, "is_exact", True),
    "scales.HOOKS[...]": lambda scales: scales.HOOKS["after"].append(abs),
    "scales.ON_ERROR": lambda scales: setattr(scales, "ON_ERROR", print),
    "scales_units.SYSTEM": lambda scales: setattr(scales.scales_units, "SYSTEM", "imperial"),
}

# The shapes of astropy's `conf`, pint's registry, rich's console and humanize's locale.
LAZY_PACKAGE = """
import functools, threading, types

_sections = {}

def _section(name):
    if name not in _sections:
        _sections[name] = {}
    return _sections[name]

class Item:
    def __set_name__(self, owner, name):
        self.name = name
    def __get__(self, conf, owner):
        return _section("table").setdefault(self.name, 20)
    def __set__(self, conf, value):
        _section("table")[self.name] = value

class Conf:
    max_lines = Item()

class Registry:
    def __init__(self):
        self.system = "mks"
        self._units = {"m": 1}
    def define(self, name, size):
        self._units[name] = size
    def size(self, name):
        if name not in self._units:
            self._units[name] = 1000 * self._units[name.removeprefix("k")]
        return self._units[name]

class Lazy:
    def __getattr__(self, name):
        self.__class__ = Registry
        self.__init__()
        return getattr(self, name)

conf = Conf()
registry = Lazy()
_console = None
_languages = {}
_current = threading.local()
_profile = None
_is_strict = False
_calls = 0
_squares = {}

def console():
    global _console
    if _console is None:
        _console = types.SimpleNamespace(width=80)
    return _console

@functools.cache
def options():
    return {"digits": 3}

def language(name):
    if name not in _languages:
        _languages[name] = types.SimpleNamespace(comma=".")
    return _languages[name]

def activate(name):
    if name not in _languages:
        _languages[name] = types.SimpleNamespace(comma=".")
    _current.name = name
    return _languages[name]

def load(text):
    global _profile
    _profile = text.upper()
    return _profile

def strict():
    global _is_strict
    _is_strict = True

def _counter():
    step = 1
    def tune(new):
        nonlocal step
        step = new
    return tune, lambda: step

tune, step = _counter()

def square(x):
    global _calls
    _calls += 1
    if x not in _squares:
        _squares[x] = x * x
    return _squares[x]

_hooks = {"round": round}

def hook(name):
    if name not in _hooks:
        _hooks[name] = abs
    return _hooks[name]

def unhook(name):
    del _hooks[name]

def show():
    return conf.max_lines, registry.system, registry.size("km"), console().width

_log = None

def log():
    global _log
    if _log is None:
        _log = open("gauge.log", "w")
    return _log
"""

LAZY_CHANGES = {
    "gauge.conf.max_lines = 5": "gauge._sections['table']['max_lines']",
    "gauge.registry.system = 'cgs'": "gauge.registry.system",
    "gauge.registry.define('secret', 7)": "gauge.registry._units[...]",
    "gauge.console().width = 20": "gauge._console.width",
    "gauge.options()['digits'] = 1": "gauge.options()['digits']",
    "gauge.language('en').comma = ','": "gauge._languages[...].comma",
    "gauge.activate('de')": "gauge._current.name",
    "gauge.load('fast')": "gauge._profile",
    "gauge.strict()": "gauge._is_strict",
    "gauge.unhook('round')": "gauge._hooks['round']",
    "gauge.tune(2)": "gauge.tune.<step>",
}


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Installs and imports a package of one file."""
    names = []

    def install(name, source):
        files = {
            f"{name}.py": source,
            f"{name}-1.dist-info/METADATA": f"Name: {name}\nVersion: 1\n",
            f"{name}-1.dist-info/direct_url.json": '{"url": "file:///package"}',
        }
        files[f"{name}-1.dist-info/RECORD"] = "".join(f"{path},,\n" for path in files)
        write(tmp_path / "site-packages", files)
        monkeypatch.syspath_prepend(tmp_path / "site-packages")
        names.append(name)
        return importlib.import_module(name)

    yield install
    for name in names:
        del sys.modules[name]


@pytest.fixture
def scales(tmp_path, monkeypatch):
    # A package that falls back to Python without its compiled part can travel as files.
    files = {
        "scales/__init__.py": PACKAGE,
        "scales/_fast.so": "\0SCALES_MODE\0",
        "msgpack-1.dist-info/METADATA": "Name: msgpack\nVersion: 1\nRequires-Dist: scales-units\n",
        "msgpack-1.dist-info/direct_url.json": '{"url": "file:///scales"}',
    }
    files["msgpack-1.dist-info/RECORD"] = "".join(f"{name},,\n" for name in files)
    units = {
        "scales_units.py": "SYSTEM = 'metric'",
        "scales_units-1.dist-info/METADATA": "Name: scales-units\nVersion: 1\n",
        "scales_units-1.dist-info/direct_url.json": '{"url": "file:///units"}',
    }
    units["scales_units-1.dist-info/RECORD"] = "".join(f"{name},,\n" for name in units)
    write(tmp_path / "site-packages", files | units)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    yield importlib.import_module("scales")
    del sys.modules["scales"], sys.modules["scales_units"]


@on_both_roads
def test_a_changed_setting_fails_calls_until_the_initializer_changes_it_too(road, scales):  # noqa: F811
    with Executor(**road) as ex:
        for place, change in CHANGES.items():
            assert scales.weigh() == ex.submit(scales.weigh).result()
            change(scales)
            advice = f"has changed `{re.escape(place)}`.*`initializer=`"
            with pytest.raises(CannotTravel, match=advice):
                ex.submit(scales.weigh).result()
            assert ex.submit(abs, -1).result() == 1
            importlib.reload(scales.scales_units)
            importlib.reload(scales)

    def change_all():
        for change in CHANGES.values():
            change(scales)

    change_all()
    with Executor(**road, initializer=change_all) as ex:
        assert ex.submit(scales.weigh).result() == (2, "secret", 2, 2, 2)


def changed(package):
    return {places.show(place) for place in libraries.changed_places(package)}


@pytest.mark.parametrize(("change", "place"), LAZY_CHANGES.items())
def test_a_setting_in_private_or_lazily_built_state_is_told_from_use(install, change, place):
    gauge = install("gauge", LAZY_PACKAGE)
    gauge.show(), gauge.options(), gauge.language("en"), gauge.square(3)
    assert changed("gauge") == set()
    exec(change)
    assert place in changed("gauge")
    assert "secret" not in repr(libraries.changed_places("gauge"))


def test_the_comparison_builds_nothing_and_repeats_no_effect(install, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    gauge = install("gauge", LAZY_PACKAGE)
    with gauge.log() as log:
        log.write("kept")
    assert changed("gauge") == set()
    assert (type(gauge.registry), gauge._sections, gauge._console) == (gauge.Lazy, {}, None)
    assert (tmp_path / "gauge.log").read_text() == "kept"


def test_a_name_that_points_to_another_object_of_its_class_is_a_change(install):
    source = "PRESETS = {'a': {'rate': 1}, 'b': {'rate': 2}}; CHOSEN = PRESETS['a']"
    presets = install("presets", source)
    presets.CHOSEN = presets.PRESETS["b"]
    assert changed("presets") == {"presets.CHOSEN['rate']"}


@on_both_roads
def test_a_setting_that_is_made_on_first_use_fails_calls_until_they_make_it(road, install):  # noqa: F811
    gauge = install("gauge", LAZY_PACKAGE)

    def shorten():
        gauge.conf.max_lines = 5

    def show_in_cgs():
        gauge.console(), gauge.registry.size("km")
        gauge.registry.system = "cgs"
        return gauge.show()

    with Executor(**road) as ex:
        assert gauge.show() == ex.submit(gauge.show).result()
        shorten()
        with pytest.raises(CannotTravel, match=r"max_lines.*`initializer=`"):
            ex.submit(gauge.show).result()
    wanted = show_in_cgs()
    with Executor(**road, initializer=shorten) as ex:
        with pytest.raises(CannotTravel, match=r"`gauge\.registry\.system`"):
            ex.submit(gauge.show).result()
        assert ex.submit(show_in_cgs).result() == wanted == (5, "cgs", 1000, 80)


@on_both_roads
def test_a_compiled_setter_without_a_getter_must_be_called_in_the_task_too(road, install):  # noqa: F811
    dial = install("dial", "set_notch = [].append\ndef notches(): return set_notch.__self__[-1:]")

    def turn():
        dial.set_notch(3)

    turn()
    with Executor(**road) as ex, pytest.raises(CannotTravel, match="`set_notch` of `dial`"):
        ex.submit(dial.notches).result()
    with Executor(**road, initializer=turn) as ex:
        assert ex.submit(dial.notches).result() == dial.notches() == [3]


def test_an_entry_in_a_registry_of_python_fails_the_call(data_dir, tmp_path):
    script = f"""if True:
        import mimetypes, pocketmesh, pytest
        def guess():
            return mimetypes.guess_type("a.mesh")[0]
        def add_and_guess():
            mimetypes.add_type("text/mesh", ".mesh")
            return guess()
        with pocketmesh.Executor({str(data_dir)!r}) as ex:
            assert add_and_guess() == ex.submit(add_and_guess).result() == "text/mesh"
            pytest.raises(pocketmesh.CannotTravel, ex.submit(guess).result).match("`add_type`")"""
    write(tmp_path, {"script.py": script})
    python(tmp_path / "script.py")


def test_a_variable_that_compiled_code_or_a_shell_reads_fails_the_call(own, scales, monkeypatch):
    def echo():
        return subprocess.getoutput("echo $SCALES_MODE")

    monkeypatch.setenv("SCALES_OTHER", "unread")
    with Executor(own, native=True) as ex:
        assert ex.submit(scales.weigh).result() == scales.weigh()
        monkeypatch.setenv("SCALES_MODE", "fine")
        for function in (scales.weigh, echo):
            with pytest.raises(CannotTravel, match='pass `env={"SCALES_MODE"'):
                ex.submit(function).result()
    with Executor(own, native=True, env={"SCALES_MODE": "fine"}) as ex:
        assert ex.submit(scales.weigh).result() == scales.weigh()
        assert ex.submit(echo).result() == "fine"


def test_ordinary_use_of_packages_is_told_from_a_change_of_their_settings():
    script = """if True:
        import dask, httpx, io, jinja2, tqdm, yaml
        import matplotlib.pyplot as plt
        from pocketmesh._executor import libraries
        dask.delayed(sum)([1, 2]).compute(), httpx.Client(), jinja2.Template("{{ 1 }}").render()
        list(tqdm.tqdm(range(3))), yaml.safe_load(yaml.dump({"a": 1}))
        plt.plot([1, 2]), plt.savefig(io.BytesIO()), plt.close()
        for name in "dask", "httpx", "jinja2", "matplotlib", "tqdm", "yaml":
            assert not (changed := libraries.changed_places(name)), changed
        plt.rcParams["font.size"] = 3
        yaml.SafeLoader.add_constructor("!length", len)
        assert libraries.changed_places("matplotlib") and libraries.changed_places("yaml")"""
    python("-c", script)
