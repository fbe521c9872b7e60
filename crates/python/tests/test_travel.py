"""What goes to the sandbox and comes back, and what is refused: the tables of the guide."""

import importlib
import os
import pty
import subprocess
import sys
import threading
import traceback

import mpmath
import nbclient
import nbformat
import numpy as np
import pytest
from conftest import PROJECT, python

from pocketmesh import CannotTravel, Client, Executor, RemoteError, TaskFailed

GUIDE = (PROJECT / "../../specs/guides/python.md").read_text()
ORDINARY = PROJECT / "tests/user/ordinary.py"


def test_ordinary_functions_work_and_only_what_they_use_leaves(data_dir):
    ran = python(ORDINARY, data_dir)
    assert int(ran.stdout) >= 25
    for name in ["other people's devices", "defaults", "TABLE", "geometry.units", "mpmath=="]:
        assert name in ran.stderr
    client = Client(data_dir)
    spec = client.get(f"/v1/jobs/{client.jobs()[0]['id']}/tasks/0")["spec"]
    files = client.download(spec["files"]["id"])
    assert b"geometry/units.py" in files and b"private" not in files


@pytest.mark.parametrize("version", ["3.12", "3.13", "3.14"])
def test_they_travel_from_other_versions_of_python(data_dir, version):
    if subprocess.run(["uv", "python", "find", "--no-project", version]).returncode:
        pytest.skip(f"needs Python {version}")
    packages = [f"--with={name}" for name in ("numpy>=2.4,<2.6", "mpmath", PROJECT)]
    command = ["uv", "run", "--no-project", "--isolated", "--python", version, *packages]
    assert int(subprocess.check_output([*command, ORDINARY, data_dir])) >= 25


def test_the_cells_of_a_notebook_travel_in_their_newest_form(data_dir):
    cells = [
        f"import dataclasses, pocketmesh\nex = pocketmesh.Executor({str(data_dir)!r})",
        "%pwd\n@dataclasses.dataclass\nclass R:\n    a: int\ndef f(x):\n    return R(x)",
        "assert list(ex.map(f, [1, 2])) == [R(1), R(2)]",
        "@dataclasses.dataclass\nclass R:\n    a: int\n    b: int = 5",
        "assert ex.submit(lambda: f(1).b).result() == 5",
        "%%time\ndef g(x):\n    return -x\nassert ex.submit(g, 1).result() == -1",
        "%time assert ex.submit(lambda x: x + 1, 1).result() == 2",
    ]
    nbclient.execute(nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells))))


TYPED = """import pocketmesh
def f(x):
    return x + 1

print(list(pocketmesh.Executor().map(lambda x: f(x) * 111, [1, 2])))
exit()
"""


def test_functions_travel_from_a_command_and_from_the_prompt(data_dir, tmp_path, monkeypatch):
    monkeypatch.setenv("POCKETMESH_HOME", str(data_dir))
    monkeypatch.setenv("HOME", str(tmp_path))
    assert python("-c", TYPED).stdout == "[222, 333]\n"
    ours, theirs = pty.openpty()
    os.write(ours, TYPED.encode())
    subprocess.run([sys.executable, "-q"], stdin=theirs, stdout=theirs, check=True, timeout=300)
    assert b"[222, 333]" in os.read(ours, 1 << 16)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "cp1252"])
def test_a_script_and_its_module_travel_as_windows_saves_them(data_dir, tmp_path, encoding):
    head = "# coding: cp1252\n" if encoding == "cp1252" else ""
    (tmp_path / "unit.py").write_text(f"{head}SIGN = '€'\n", encoding, newline="\r\n")
    script = f"""{head}import pocketmesh, unit
if True:
\tdef f(x):
\t\treturn 'é' + unit.SIGN + x
print(pocketmesh.Executor({str(data_dir)!r}).submit(f, '!').result())"""
    (tmp_path / "main.py").write_text(script, encoding, newline="\r\n")
    assert python(tmp_path / "main.py").stdout == "é€!\n"


def test_objects_return_from_the_sandbox_unless_a_package_defines_their_class(data_dir):
    class Tally:
        __slots__ = ("values", "itself")

        def add(self, values):
            self.values = np.ma.masked_less(values, 0)
            self.itself = self
            return self

    with Executor(data_dir) as ex:
        tally = ex.submit(lambda: Tally().add([3, -1])).result()
        with pytest.raises(TypeError, match="`MPContext` cannot come back"):
            ex.submit(lambda: mpmath.mp).result()
    assert (type(tally), tally.itself, tally.values.tolist()) == (Tally, tally, [3, None])


def test_a_dataclass_returns_from_a_module_with_a_standard_name(data_dir, tmp_path, monkeypatch):
    source = "import dataclasses\n@dataclasses.dataclass\nclass Letter:\n    words: int"
    (tmp_path / "mailbox.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    from mailbox import Letter

    with Executor(data_dir) as ex:
        assert ex.submit(Letter, 3).result() == Letter(3)


def cannot_travel():
    lock = threading.Lock()

    def compiled():
        import matplotlib

        return matplotlib

    def absent():
        import ctypes

        return ctypes

    def missing():
        import nowhere

        return nowhere

    return [
        (compiled, "the package `matplotlib` has compiled code that the sandbox cannot run"),
        (absent, "the sandbox has no `ctypes`"),
        (missing, "the module `nowhere` is not installed here"),
        (lambda: lock, "the variable `lock` cannot be sent"),
        (eval("lambda: 1"), "Python has kept no source of `<lambda>`"),
    ]


@pytest.mark.parametrize(("function", "message"), cannot_travel())
def test_what_cannot_travel_is_named_before_anything_is_submitted(data_dir, function, message):
    jobs = len(Client(data_dir).jobs())
    with Executor(data_dir) as ex:
        with pytest.raises(CannotTravel, match=message):
            ex.map(lambda it: it(), [int, function])
        assert len(Client(data_dir).jobs()) == jobs
        assert ex.submit(abs, -1).result() == 1
    assert message in GUIDE


@pytest.mark.parametrize(
    ("function", "kind", "message"),
    [
        (lambda: (x for x in "a"), TypeError, "the type `generator` cannot come back"),
        (lambda: print, TypeError, "the function or class `print` cannot come back"),
        (lambda: (a := []).append(a) or a, ValueError, "more than 100 deep, or contains itself"),
        (lambda: threading.Thread().start(), RuntimeError, "can't start new thread"),
        (lambda: open("x", "w"), OSError, "Read-only file system"),
        (lambda: bytearray(1 << 30), MemoryError, "MemoryError"),
        (lambda: np.ones(1 << 27), MemoryError, "MemoryError"),
        (lambda: bytes(17 << 20), TaskFailed, "its result is too large"),
        (lambda: sys.exit(3), RemoteError, "SystemExit: 3"),
        (lambda: os._exit(3), TaskFailed, "it ended with exit code 3"),
    ],
)
def test_what_a_task_cannot_do_says_so(data_dir, function, kind, message):
    with Executor(data_dir) as ex:
        error = ex.submit(function).exception()
    assert type(error) is kind and message in traceback.format_exception_only(error)[0]
    assert message in GUIDE


def test_a_file_that_nobody_has_is_missing_as_usual(data_dir, caplog):
    caplog.set_level("INFO")
    with Executor(data_dir) as ex:
        assert "files=" in ex.submit(open, "data.csv").exception().__notes__[0]
    assert "/grid" not in caplog.text


def test_an_edited_module_goes_anew_and_stale_source_is_refused(data_dir, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    file = tmp_path / "edited.py"
    file.write_text("def named(): return 1\nunnamed = lambda: 1\n")
    import edited

    with Executor(data_dir) as ex:
        assert ex.submit(edited.named).result() == 1
        file.write_text("def named(): return 2\n\nunnamed = lambda: 2\n")
        for function in (edited.named, edited.unnamed):
            with pytest.raises(CannotTravel, match="has changed"):
                ex.submit(function)
        assert ex.submit(importlib.reload(edited).named).result() == 2


@pytest.mark.parametrize("dtype", ["f4", "f8"])
def test_a_matrix_product_adds_its_terms_in_order(data_dir, dtype):
    def pairs(m):
        return (m, m.T), (m[::2, ::3], m[:30]), (m[::-1], m)

    matrix = np.random.default_rng(1).normal(size=(90, 90)).astype(dtype)
    with Executor(data_dir) as ex:
        products = ex.submit(lambda m: [(a @ b, a.dot(b)) for a, b in pairs(m)], matrix).result()
    for (a, b), both in zip(pairs(matrix), products, strict=True):
        assert (np.array(both) == sum(map(np.outer, a.T, b))).all()
