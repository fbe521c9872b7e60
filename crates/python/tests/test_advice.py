"""A correct run misses no path, and following an advice helps."""

import importlib
import sys
from pathlib import Path

import pytest

from pocketmesh import CannotTravel, Executor
from pocketmesh._executor.advice import advice_for
from pocketmesh._executor.daemon import Daemon
from pocketmesh._executor.roads import Native, Sandbox

PACKAGE = """import importlib.metadata, importlib.resources, pkgutil, shutil

def plugins():
    return sorted(module.name for module in pkgutil.iter_modules(__path__))

def data():
    return importlib.resources.files(__name__).joinpath("data.txt").read_text()

def explore():
    list(pkgutil.iter_modules()), shutil.which("ls")
    [point] = importlib.metadata.entry_points(group=__name__)
    return point.load()(), len(plugins())
"""


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    yield tmp_path
    sys.modules.pop("atlas", None)


def test_a_package_that_explores_itself_misses_nothing(road, project, monkeypatch):
    files = {f"atlas/land_{x}/__init__.py": "" for x in range(3)} | {
        "atlas/__init__.py": PACKAGE,
        "atlas/__init__.pyi": "",
        "atlas/data.txt": "7",
        "atlas-1.dist-info/METADATA": "Name: atlas\nVersion: 1\n",
        "atlas-1.dist-info/entry_points.txt": "[atlas]\ndata = atlas:data\n",
        "atlas-1.dist-info/direct_url.json": '{"url": "file:///atlas"}',
    }
    files["atlas-1.dist-info/RECORD"] = "".join(f"{name},,\n" for name in files)
    write(project / "site-packages", files)
    monkeypatch.syspath_prepend(project / "site-packages")
    with Executor(**road) as ex:
        assert ex.submit(importlib.import_module("atlas").explore).result() == ("7", 3)


def test_reads_gives_a_package_of_the_user_what_it_has_missed(road, project):
    write(project, {"atlas/__init__.py": PACKAGE, "atlas/north.py": "", "atlas/__pycache__/x": ""})
    atlas = importlib.import_module("atlas")
    with Executor(**road, modules=["atlas.north"]) as ex:
        assert ex.submit(atlas.plugins).result() == ["north"]
        write(project, {"atlas/south.py": "", "atlas/data.txt": "7"})
        with pytest.raises(CannotTravel, match=f"looked for `{project}/atlas`"):
            ex.submit(atlas.plugins).result()
    with Executor(**road, reads=["atlas"]) as ex:
        assert ex.submit(atlas.plugins).result() == ["north", "south"]
        assert ex.submit(atlas.data).result() == "7"


def load(ex, name):
    return ex.submit(lambda: importlib.import_module(name).__name__)


def test_modules_is_advised_where_it_helps(alone, project):
    Path("atlas.py").touch()
    names = ["atlas", "iniconfig", "numpy"]
    with Executor(alone) as plain, Executor(alone, modules=names) as advised:
        for name in names:
            assert f'modules=["{name}"]' in load(plain, name).exception().__notes__[0]
            assert load(advised, name).result() == name


def test_native_is_advised_for_what_the_sandbox_lacks(alone, own):
    with Executor(alone) as plain, Executor(own, native=True) as advised:
        for name in ("ctypes", "ssl", "sqlite3", "multiprocessing.shared_memory"):
            [note] = load(plain, name).exception().__notes__
            assert "native=True" in note and "modules=" not in note
            assert load(advised, name).result() == name


@pytest.mark.parametrize(
    ("message", "wanted"),
    [
        ("No module named 'matplotlib'", "`Executor(native=True)`, and add `import matplotlib`"),
        ("No module named 'scipy.odr'", "the sandbox has no `scipy.odr`"),
        ("No module named 'winreg'", "no module `winreg` either"),
        ("no engine\n - `Import nowhere` failed.", "`nowhere` is not installed here"),
        ("cannot import name 'getuid' from 'os'", "native=True"),
    ],
)
def test_modules_is_not_advised_where_it_cannot_help(alone, message, wanted):
    advice = advice_for(ImportError(message), "", Sandbox(Daemon(alone, False)))
    assert wanted in advice and "modules=" not in advice


def test_a_forged_name_is_neither_imported_nor_trusted(project):
    write(project, {"atlas/__init__.py": "import mpmath", "atlas/north.py": ""})
    road = Native(None)
    assert "atlas.north" in advice_for(ImportError(), "No module named 'atlas.north'", road)
    assert "atlas" not in sys.modules and not road.classes.libraries
