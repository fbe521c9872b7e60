"""A call means what it means in a local pool, or it fails: objects, time and files."""

import datetime
import glob
import logging
import os
import shutil
import sqlite3
import subprocess
import tempfile
import time
from contextlib import nullcontext, suppress
from pathlib import Path

import joblib
import numpy as np
import pytest
from dateutil import parser

import pocketmesh.joblib  # noqa: F401
from pocketmesh import BadResult, CannotTravel, Client, Error, Executor
from pocketmesh._executor import output
from pocketmesh._executor.calls import Call
from pocketmesh._executor.effects import Effects, Report
from pocketmesh._executor.folders import Folders
from pocketmesh._executor.zone import zone_file
from pocketmesh._task import main
from pocketmesh._task.paths import PATHS_MAX
from pocketmesh._task.pieces import Loader
from pocketmesh._task.plain import encode

MODEL = None


@pytest.fixture
def project(tmp_path, monkeypatch):
    """The working directory. Native tasks of another user cannot look into it."""
    (tmp_path / "data/deep").mkdir(parents=True)
    for name, text in {"data/1.txt": "1", "data/deep/é.txt": "20", "secret": "300"}.items():
        (tmp_path / name).write_text(text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    return tmp_path


def test_an_object_that_function_and_arguments_share_stays_one(road):
    class Node:
        NOTHING = object()

        def __init__(self):
            self.value = Node.NOTHING

    def as_one_chunk(calls):
        return [function(*values) for function, *values in map(Loader(nullcontext).load, calls)]

    nodes = [Node() for _ in range(8)]
    weights = {node: at for at, node in enumerate(nodes)}
    large = {"padding": [bytes(1000) for _ in range(300)]} | weights
    with Executor(**road) as ex:
        assert ex.submit(lambda a, b, c: a is b[0] is c, nodes[0], nodes, c=nodes[0]).result()
        calls = [ex._packer(lambda table: nodes[7] in table).pack([large])]
        for check in (lambda node: node in weights, lambda node: node.value is node.NOTHING):
            calls += map(ex._packer(check).pack, zip(nodes))
        assert ex.submit(as_one_chunk, calls).result() == [True] * 17
        assert list(ex.map(lambda node, table: table.get(node), nodes, [large] * 3)) == [0, 1, 2]
    client = Client(road["daemon"])
    sent = client._send("GET", f"/v1/jobs/{client.jobs()[0]['id']}/tasks/0/input")
    assert len(sent.content) < 4000


@pytest.mark.parametrize("size", [0, 20_000])
def test_a_generator_may_change_an_argument_that_the_function_has_too(own, size):
    state = {"padding": bytes(size), "step": 0}

    def states():
        for state["step"] in range(6):
            yield state

    with Executor(own, native=True) as ex:
        assert list(ex.map(lambda it: it is state and it["step"], states())) == list(range(6))


def test_a_call_may_leave_broken_files_and_its_caller_need_no_folder(own, project):
    def work():
        os.mkdir("locked", 0)
        os.kept = open("/dev/full", "w")
        return os.kept.write("x")

    os.chdir("data/deep")
    shutil.rmtree(project / "data")
    with Executor(own, native=True, files={"unit": b"kg"}) as ex:
        assert ex.submit(work).result() == 1


def test_an_initializer_runs_once_before_the_calls_of_a_process(road):
    def load(rate):
        global MODEL
        MODEL = 1 / rate
        os.environ["LOADS"] = os.getenv("LOADS", "") + "x"

    calls = [joblib.delayed(lambda: (MODEL, os.getenv("LOADS")))()] * 3
    with joblib.parallel_config(backend="pocketmesh", **road):
        assert joblib.Parallel(initializer=load, initargs=(4,))(calls) == [(0.25, "x")] * 3
        assert joblib.Parallel()(calls) == [(None, None)] * 3
        with pytest.raises(ZeroDivisionError):
            joblib.Parallel(initializer=load, initargs=(0,))(calls[:1])


@pytest.mark.parametrize("zone", ["America/New_York", "ACST-9:30ACDT,M10.1.0,M4.1.0/3"])
def test_local_time_is_that_of_the_caller(road, zone):
    def describe(stamp):
        class Formatter(logging.Formatter):
            converter = time.localtime

        moment = datetime.datetime.fromtimestamp(stamp)
        fields = Formatter().converter(stamp)
        return [
            repr((moment, moment.astimezone(), moment.astimezone(datetime.UTC), fields)),
            (moment.timestamp(), datetime.date.fromtimestamp(stamp), time.ctime(stamp)),
            (time.mktime(fields), time.mktime((2023, 19, 35, 0, 0, 0, 0, 0, 0))),
            time.strftime("%H %z %Z %%Z %s", fields),
            (time.timezone, time.altzone, time.daylight, time.tzname),
            [abs(now().timestamp() - time.time()) < 1000 for now in (moment.now, moment.today)],
        ]

    # In New York, the last two are the same time of the night in which summer ends.
    stamps = [1700010000.5, 1690000000, 1699162200, 1699165800]
    with Executor(**road) as ex:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", zone)
            time.tzset()
            wanted = list(map(describe, stamps))
            future = ex.submit(lambda: list(map(describe, stamps)))
        time.tzset()
        assert ex.submit(time.ctime, 0).result() == time.ctime(0)
        assert future.result() == wanted


def test_local_time_in_numpy_is_refused(data_dir):
    def local():
        return np.datetime_as_string(np.datetime64(0, "s"), timezone="local")

    for call in ((np.datetime64, "today"), (local,)):
        with Executor(data_dir, env={"TZ": "UTC"}) as ex:
            ex.submit(*call).cancel()
        with Executor(data_dir, env={"TZ": "JST-9"}) as ex:
            with pytest.raises(CannotTravel, match="in the sandbox, numpy takes"):
                ex.submit(*call)


def test_a_zone_that_has_no_file_is_not_taken_for_utc(monkeypatch):
    # Android has no `/etc/localtime`.
    with monkeypatch.context() as patch, pytest.raises(CannotTravel, match="zone has no file"):
        patch.setattr(Path, "is_file", lambda _: False)
        patch.setattr(time, "timezone", -3600)
        zone_file.__wrapped__(None)


def test_a_package_takes_its_own_randomness_and_date_at_import(data_dir, tmp_path, monkeypatch):
    about = tmp_path / "site-packages/dice-1.dist-info"
    about.mkdir(parents=True)
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: dice\nVersion: 1\n")
    (about / "RECORD").write_text("dice.py,,\n")
    source = "import random, time\nSOURCE = random.Random()\nLOADED = time.time_ns()"
    (about.parent / "dice.py").write_text(source)
    monkeypatch.syspath_prepend(about.parent)
    import dice

    with Executor(data_dir) as ex:
        drawn = dict(ex.map(lambda _: (dice.SOURCE.random(), dice.LOADED), range(4)))
    assert len(set(drawn.values())) == 4 and min(drawn.values()) > dice.LOADED - 10**10


def test_dateutil_knows_the_century_after_a_warm_up(monkeypatch):
    # In the largest runtime, pandas imports it in the warm-up.
    with monkeypatch.context() as patch:
        patch.setattr(time, "localtime", lambda: time.gmtime(0))
        monkeypatch.setattr(parser.DEFAULTPARSER, "info", parser.parserinfo())
    assert parser.parse("1/2/25").year == 1925
    monkeypatch.setattr(time, "sleep", lambda _: None)
    main._set_clock()
    assert parser.parse("1/2/25").year == 2025


def test_a_call_reads_a_memmap_but_cannot_write_to_it(data_dir, project):
    table = np.memmap("table", "u1", "w+", shape=4)
    with Executor(data_dir) as ex:
        assert ex.submit(lambda: int(table.sum())).result() == 0
        for view in (table, np.asarray(table)[1:]):
            assert "`memmap`" in ex.submit(view.fill, 1).exception().__notes__[0]
        ex.submit(table.copy().fill, 1).result()


def test_a_call_fails_for_a_file_that_it_misses_or_loses(road, project, monkeypatch):
    def harmless():
        with tempfile.NamedTemporaryFile(delete=False) as file:
            file.write(b"scratch")
        return os.path.exists("nowhere"), bool(Path(project, "secret").resolve())

    faults = {
        "looked for `.*data/deep`": lambda: list(Path("deep").glob("*")),
        "looked for `.*secret`": lambda: os.path.exists("../secret"),
        "lost.txt`, which would be lost": lambda: Path(tempfile.gettempdir(), "lost.txt").touch(),
    }
    monkeypatch.chdir("data")
    with Executor(**road) as ex:
        for message, work in faults.items():
            with pytest.raises(CannotTravel, match=message):
                ex.submit(work).result()
        assert ex.submit(harmless).result() == (False, True)


def test_all_that_a_call_prints_comes_back(alone, capsys):
    with Executor(alone) as ex:
        ex.submit(print, "x" * 100_000).result()
    assert len(capsys.readouterr().out) == 100_001


@pytest.mark.parametrize("is_absolute", [False, True])
def test_named_folders_go_and_written_files_come_back(road, project, is_absolute):
    base = project if is_absolute else Path()

    def work(x):
        paths = sorted((base / "data").rglob("*.txt"))
        total = sum(int(path.read_text()) for path in paths)
        os.makedirs(base / f"out/{x}/empty")
        (base / f"out/ready/{x}.part").write_text(f"{x * total} {Path('unit').read_text()}")
        os.replace(base / f"out/ready/{x}.part", base / f"out/ready/{x}")
        shutil.copy(paths[0], base / f"out/{x}")
        logging.basicConfig(filename=base / "out/log", format="%(message)s")
        logging.warning(x)
        return paths

    Path("out/ready").mkdir(parents=True)
    Path("out/log").write_text("old\n")
    Path("out/0").mkdir()
    Path("out/0/1.txt").write_text("of an earlier run")
    with Executor(**road, reads=["data"], writes="out", files={"unit": b"kg"}) as ex:
        for x, paths in enumerate(ex.map(work, range(3))):
            assert paths == [base / "data/1.txt", base / "data/deep/é.txt"]
            assert Path(f"out/ready/{x}").read_text() == f"{x * 21} kg"
            assert sorted(os.listdir(f"out/{x}")) == ["1.txt", "empty"]
    assert sorted(Path("out/log").read_text().split()) == [*"012", "old"]


def test_calls_see_folders_as_they_are_now_and_change_only_the_output(road, project):
    source = "import pathlib\nFILE = pathlib.Path(__file__).parent / 'data/1.txt'"
    name = f"beside_{road['native']}"
    Path(f"{name}.py").write_text(source)
    module = __import__(name)

    def copy():
        if not os.path.exists("out/copy"):
            Path("out/copy").write_text(module.FILE.read_text())

    with Executor(**road, reads=["data"], writes="out") as ex:
        Path("out/copy").write_text("precious")
        with pytest.raises(CannotTravel, match="looked for `.*out/copy`"):
            ex.submit(copy).result()
        assert Path("out/copy").read_text() == "precious"
        os.remove("out/copy")
        ex.submit(copy).result()
        assert Path("out/copy").read_text() == "1"
        module.FILE.write_text("55")
        assert ex.submit(lambda: module.FILE.read_text()).result() == "55"
        ex.submit(Path("out/copy").write_text, "later").result()
        with pytest.raises(CannotTravel, match="1.txt`, which would be lost"):
            ex.submit(Path("data/1.txt").write_text, "no").result()
        with pytest.raises(CannotTravel, match="removed or renamed its copy"):
            ex.submit(os.remove, "data/deep/é.txt").result()
        with pytest.raises(CannotTravel, match="several calls wrote"):
            list(ex.map(Path("out/both").write_text, "ab"))
        os.chdir("data")
        with pytest.raises(CannotTravel, match="after `os.chdir`"):
            ex.submit(abs, 1)
    assert module.FILE.read_text() == "55" and glob.glob("deep/*")
    assert Path("../out/copy").read_text() == "later"


def test_the_copies_do_not_count_as_output(data_dir, monkeypatch):
    # Unlike `tmp_path`, this folder is not below `/tmp`, which the sandbox discards anyway.
    monkeypatch.chdir("/usr/share")
    zone = "zoneinfo/America/New_York"
    with Executor(data_dir, reads=[zone], limits={"output": 1000}) as ex:
        assert ex.submit(os.path.getsize, zone).result() == os.path.getsize(zone) > 1000


def apply(report, writes=None):
    Effects(Folders([], writes, {}), []).apply(Report.read(report), [Call((), (), {})])


def test_a_native_call_fails_for_a_file_that_it_left_on_another_device(project):
    inode = os.stat("secret").st_ino
    apply({"outside": {"secret": inode}})
    with pytest.raises(CannotTravel, match="`data/1.txt`, which would be lost"):
        apply({"outside": {"data/1.txt": inode}})


def test_compiled_code_replaces_no_file_that_it_could_not_see(project):
    with pytest.raises(CannotTravel, match="meant to update"):
        apply({"written": [("1.txt", b"new", "update")]}, "data")
    assert Path("data/1.txt").read_text() == "1"


def test_stored_files_and_their_folders_are_synced_in_their_final_state(project, monkeypatch):
    def state(file):
        about = os.stat(file)
        return about.st_ino, frozenset(os.listdir(file)) if os.path.isdir(file) else about.st_size

    synced = set()
    monkeypatch.setattr(os, "fsync", lambda file: synced.add(state(file)))
    written = [("a", None, "replace"), ("a/new", b"1", "replace"), ("log", b"2", "append")]
    apply({"written": written}, "runs/out")
    for path in (".", "runs", "runs/out", "runs/out/a", "runs/out/a/new", "runs/out/log"):
        assert state(path) in synced, path


def test_absolute_paths_that_miss_their_copies_fail_the_call(own, project):
    def connect(path):
        with suppress(sqlite3.OperationalError):
            sqlite3.connect(path).close()

    uses = {
        "data/1.txt": lambda path: subprocess.call(["cat", path]),
        "data/deep/é.txt": lambda path: os.system(f"cat <'{path}'"),
        "out/a.db": connect,
        # As pyarrow does with each path.
        "out/b": lambda path: eval(
            f"os.path.expanduser('{path}')", {"__name__": "pyarrow", "os": os}
        ),
    }
    with Executor(own, native=True, reads=["data"], writes="out") as ex:
        assert ex.submit(subprocess.check_output, ["cat", "data/1.txt"]).result() == b"1"
        for name, use in uses.items():
            with pytest.raises(CannotTravel, match=f"gave `{project}/{name}` to another program"):
                ex.submit(use, project / name).result()


def test_unusable_folders_are_refused(data_dir, project):
    with pytest.raises(FileNotFoundError, match="nowhere"):
        Executor(data_dir, reads=["nowhere"])
    with pytest.raises(ValueError, match="could replace code"):
        Executor(data_dir, writes=".")
    Path("data/deep/link").symlink_to(project / "secret")
    with Executor(data_dir, reads=["data"]) as ex, pytest.raises(Error, match="link out of"):
        ex.submit(abs, 1).result()
    os.truncate("data/1.txt", 2 << 30)
    with Executor(data_dir, reads=["data"]) as ex, pytest.raises(Error, match="1 GiB"):
        ex.submit(abs, 1).result()


NAMES = ["", ".", "..", "../x", "/x", "a/../../x", "a//x", "a/", "a", "b/x", "..\\x", "x\0", "x\n"]
NAMES += ["\x1b[2J", "\ud800", "é" * 128, "a/" * 10**6, b"x", None]
FORGED = [{"written": [("a", None, "replace"), (name, b"", "replace")]} for name in NAMES] + [
    {"written": [(str(x), b"", "replace") for x in range(output.ENTRIES_MAX + 1)]},
    {"written": [("a" + "/a" * depth, None, "replace") for depth in range(40)]},
    {"written": [("a", b"", "replace"), ("a/x", b"", "replace")]},
    {"sought": ["x"] * (PATHS_MAX + 1)},
    {"drawn": [("rng", [])]},
    {"modules": [1]},
    {"dropped": [1]},
    {"outside": []},
    {"variables": {"PATH": np.ones(2)}},
]


@pytest.mark.parametrize("report", FORGED)
def test_a_forged_report_is_refused(report):
    with pytest.raises(BadResult):
        Report.read(report)


def test_a_forged_file_never_lands_outside_the_folder(data_dir, project):
    def forge(answer):
        os.write(1, answer)
        os._exit(0)

    def outcome(ex, *written):
        odd = ["\0", "\ud800", "x" * 10_000]
        report = {"written": list(written), "sought": odd}
        return type(ex.submit(forge, encode(([encode(1)], 0.0, "", "", report))).exception())

    with Executor(data_dir, writes="out") as ex:
        os.symlink("../data", "out/folder")
        os.symlink("../secret", "out/soft")
        os.link("data/1.txt", "out/hard")
        assert outcome(ex, ("fine", b"x", "replace"), ("../secret", b"x", "replace")) is BadResult
        assert outcome(ex, ("folder", None, "replace"), ("folder/1.txt", b"x", "replace")) is Error
        for name in ("__init__.py", ".Git"):
            assert outcome(ex, ("fine", b"x", "replace"), (name, b"x", "replace")) is BadResult
        for link in ("soft", "hard"):
            assert outcome(ex, (link, b"x", "append")) is Error
            assert outcome(ex, (link, b"x", "replace")) is type(None)
    with Executor(data_dir) as ex:
        assert outcome(ex, ("secret", b"x", "replace")) is BadResult
    assert sorted(os.listdir("out")) == ["folder", "hard", "soft"]
    assert (Path("secret").read_text(), Path("data/1.txt").read_text()) == ("300", "1")
