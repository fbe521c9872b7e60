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
    "scales.SETTINGS['tray']": lambda scales: setattr(scales.SETTINGS["tray"], "factor", 3),
    "scales.SETTINGS['theme']._name": lambda scales: setattr(scales.SETTINGS["theme"], "name", ""),
    "scales.TABLE[999]": lambda scales: scales.TABLE.update({999: 1}),
    "scales.ORDER": lambda scales: scales.ORDER.reverse(),
    "scales.NUMBER": lambda scales: setattr(scales, "NUMBER", re.compile("[0-7]+")),
    "scales.LOCAL.is_exact": lambda scales: setattr(scales.LOCAL, "is_exact", True),
    "scales.HOOKS": lambda scales: scales.HOOKS["after"].append(abs),
    "scales.ON_ERROR": lambda scales: setattr(scales, "ON_ERROR", print),
    "scales_units.SYSTEM": lambda scales: setattr(scales.scales_units, "SYSTEM", "imperial"),
}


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
            scales.POOL = scales.Scale()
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
