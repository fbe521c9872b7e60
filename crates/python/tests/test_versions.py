"""A call raises if the sandbox's version of a library could change its result."""

import importlib
import re

import numpy as np
import pytest
from conftest import PROJECT
from packaging.specifiers import SpecifierSet
from test_advice import write

from pocketmesh import CannotTravel, Client, Executor


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Puts the record of another version before that of the installed package."""

    def install(name, version):
        record = tmp_path / f"site-packages/{name}-{version}.dist-info"
        record.mkdir(parents=True)
        (record / "METADATA").write_text(f"Name: {name}\nVersion: {version}\n")
        (record / "top_level.txt").write_text(name)
        monkeypatch.syspath_prepend(record.parent)
        # Only a package in the same folder as its record counts as installed.
        monkeypatch.setattr("pocketmesh._executor.installed.Package.holds", lambda *_: True)

    return install


def is_pair(value):
    match value:
        case [_, _]:
            return True
    return False


def test_another_minor_version_is_refused_until_the_user_accepts_the_sandbox_s(alone, install):
    install("numpy", "2.2.6")
    for modules in ([], ["numpy==2.2"], ["scipy==1.18"]):
        with Executor(alone, modules=modules) as ex:
            with pytest.raises(CannotTravel, match="you have 2.2.6.*pip install") as refusal:
                ex.submit(np.sum, range(5))
            assert ex.submit(abs, -1).result() == 1
    advised = re.findall(r'modules=\["(.*?)"\]', str(refusal.value))
    with Executor(alone, modules=advised) as ex:
        assert ex.submit(np.sum, range(5)).result() == 10


def test_the_dependencies_of_a_library_count(alone, install):
    install("scipy", "1.11.0")
    with Executor(alone, modules=["sklearn"]) as ex:
        with pytest.raises(CannotTravel, match="has scipy .* you have 1.11.0"):
            ex.submit(abs, -1)


def test_the_last_numpy_of_python_3_11_is_refused_only_for_changed_functions(alone, install):
    install("numpy", "2.4.6")
    with Executor(alone) as ex:
        assert ex.submit(np.sum, range(5)).result() == 10
        changed = np.linalg.eigvals, np.random.default_rng(1).binomial, lambda a: np.linalg.eig(a)
        for function in changed:
            with pytest.raises(CannotTravel, match="the results of `(eig|eigvals|binomial)`"):
                ex.submit(function, np.eye(2))
        # These are real in numpy 2.4, and complex in 2.5.
        with pytest.raises(CannotTravel, match="the results of `roots`"):
            ex.submit(lambda: np.polynomial.Chebyshev([1, 2, 3]).roots())
        # In numpy 2.4, this is the array itself.
        with pytest.raises(CannotTravel, match="the results of `real`"):
            ex.submit(lambda: np.array([1 + 2j], object).real)
        # Only from numpy 2.5 on does an array match.
        with pytest.raises(CannotTravel, match=r"the results of `case \[...\]`"):
            ex.submit(is_pair, np.ones(2))


def test_a_package_on_top_of_that_numpy_is_refused(alone, install, tmp_path):
    install("numpy", "2.4.6")
    files = {
        "spectra.py": "import numpy\ndef largest(a): return max(numpy.linalg.eigvals(a))",
        "spectra-1.dist-info/METADATA": "Name: spectra\nVersion: 1\nRequires-Dist: numpy\n",
    }
    files["spectra-1.dist-info/RECORD"] = "".join(f"{name},,\n" for name in files)
    write(tmp_path / "site-packages", files)
    largest = importlib.import_module("spectra").largest
    with Executor(alone) as ex, pytest.raises(CannotTravel, match="the results of `spectra`"):
        ex.submit(largest, np.eye(2))


def test_readme_installs_the_numpy_of_the_sandbox(alone):
    [wanted] = re.findall(r"pip install \. 'numpy(.*?)'", (PROJECT / "../../README.md").read_text())
    [row] = [it for it in Client(alone).get("/v1/programs") if it["name"].endswith("python-numpy")]
    major, minor, _ = row["python"]["packages"]["numpy"].split(".")
    assert f"{major}.{minor}" in SpecifierSet(wanted)
    assert f"{major}.{int(minor) + 1}" not in SpecifierSet(wanted)


@pytest.mark.parametrize(("pin", "native"), [("tqdm==4.66", False), ("numpy==2.5", True)])
def test_a_version_that_would_be_ignored_is_refused(pin, native):
    with pytest.raises(ValueError, match=pin):
        Executor(modules=[pin], native=native)
