"""Calls on the devices of other people whom the user trusts."""

import collections
import dataclasses
import enum
import os
import pickle
import sys
import time
from fractions import Fraction
from pathlib import Path
from string import Template

import dask
import pytest
from conftest import PROJECT, python
from daemons import until

from pocketmesh import ApiError, BadResult, Client, Executor, RemoteError


@pytest.fixture(scope="module")
def borrower(devices):
    """It allows itself, and has one lender. Their labels are `own` and `lent`."""
    borrower, lender = (devices.add(name).init("lending") for name in ("borrower", "lender"))
    borrower.set("provide.labels", ["own"])
    lender.set("provide.cores", 2)
    borrower.launch_on_loopback("--dedicated")
    lender.launch_on_loopback("--dedicated", near=borrower)
    lender.cli("lend", borrower.id, "--label", "lent", "--yes")
    borrower.cli("trust", lender.id)
    borrower.cli("native", "allow", "self", "--yes")
    until(lambda: Client(borrower.home).get("/v1/native")["lent_slots"])
    yield borrower
    lender.stop()
    borrower.stop()


def at(label, borrower, **options):
    return Executor(borrower.home, native=True, extras=False, needs={"labels": [label]}, **options)


def test_ordinary_functions_work_at_a_lender(borrower):
    ran = python(PROJECT / "tests/user/ordinary.py", borrower.home, "native", "mesh")
    assert "were not checked" in ran.stderr


def test_values_and_exceptions_of_a_lender_keep_their_classes(borrower, capsys, caplog):
    @dataclasses.dataclass(frozen=True)
    class Point:
        x: Fraction

    class Refusal(Exception):
        pass

    def refuse():
        print("\x1b[2J")
        raise Refusal("no")

    colour = enum.Enum("Colour", "RED").RED
    values = [Point(Fraction(1, 3)), colour, collections.namedtuple("Pair", "a b")(1, 2)]
    with at("lent", borrower) as ex:
        returned = list(ex.map(lambda it: it, values))
        error = ex.submit(refuse).exception()
    assert returned == values and list(map(type, returned)) == list(map(type, values))
    assert type(error) is Refusal and "in refuse" in str(error.__cause__)
    assert capsys.readouterr().out == "\\x1b[2J\n"
    assert caplog.text.count("were not checked") == 1


def test_other_objects_come_from_a_lender_only_on_request(borrower):
    with at("lent", borrower) as ex, pytest.raises(TypeError, match="unpickle_lenders=True"):
        ex.submit(Template, "x").result()
    for executor in (at("lent", borrower, unpickle_lenders=True), at("own", borrower)):
        with executor as ex:
            assert ex.submit(Template, "x").result().template == "x"


def test_the_sender_decides_whether_a_hostile_pickle_is_read(borrower, tmp_path):
    def forge(answer):
        # As a lender could, this makes the task answer with any bytes.
        sys.modules["pocketmesh._task.main"]._raised = lambda *_: answer
        raise ValueError

    mark = tmp_path / "unpickled"
    harmful = f"cos\nmkdir\n(V{mark}\ntR.".encode()
    answers = [harmful, pickle.PROTO + b"\5" + harmful, (harmful, "Error", "")]
    # With this variable, no other test gets the changed processes.
    with at("lent", borrower, env={"FORGED": "1"}) as ex:
        errors = [type(ex.submit(forge, it).exception()) for it in answers]
    assert errors == [BadResult, BadResult, RemoteError] and not mark.exists()
    with at("own", borrower, env={"FORGED": "1"}) as ex:
        ex.submit(forge, harmful).result()
    assert mark.exists()


def test_a_lender_returns_files_but_no_code(borrower, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with at("lent", borrower, writes="results") as ex:
        ex.submit(Path("results/a.txt").write_text, "a").result()
        with pytest.raises(BadResult, match="could run"):
            ex.submit(Path("results/__init__.py").write_text, "a").result()
    assert os.listdir("results") == ["a.txt"]
    with pytest.raises(ValueError, match="could replace code"):
        at("lent", borrower, writes=".")
    at("own", borrower, writes=".", fleet_only=True)


@pytest.mark.parametrize(
    ("setting", "options", "is_lent"),
    [
        (False, {}, True),
        (False, {"fleet_only": True}, False),
        (True, {}, False),
        (True, {"fleet_only": False}, True),
        (True, {"trusted_only": True}, True),
    ],
)
def test_the_notice_says_where_calls_go(borrower, caplog, monkeypatch, setting, options, is_lent):
    def is_confined(_):
        time.sleep(0.3)
        return "POCKETMESH_CONFINED" in os.environ

    monkeypatch.setattr("pocketmesh._executor.display._disclosed", set())
    borrower.set("jobs.fleet_only", setting)
    try:
        with Executor(borrower.home, native=True, mesh=is_lent, **options) as ex:
            assert set(ex.map(is_confined, range(6))) == {is_lent}
    finally:
        borrower.set("jobs.fleet_only", False)
    assert ("whom you trust may read" if is_lent else "and to no others") in caplog.text
    assert ("were not checked" in caplog.messages[-1]) == is_lent


def test_chunks_are_cut_for_the_slots_of_trusted_devices(borrower):
    def unchecked(**options):
        return Executor(borrower.home, **options)._road.slots().unchecked

    assert unchecked(native=True) == unchecked(native=True, fleet_only=True) + 2
    assert unchecked(native=True, needs={"cores": 2}) == unchecked(native=True) // 2
    assert unchecked() > unchecked(check_trusted=True) == unchecked(fleet_only=True)


def test_a_call_gets_threads_for_the_cores_that_it_needs(borrower):
    with Executor(borrower.home, native=True, mesh=True, needs={"cores": 2}) as ex:
        assert list(ex.map(os.getenv, ["POCKETMESH_CORES", "OMP_NUM_THREADS"])) == ["2", "2"]


def test_a_lender_installs_optional_dependencies(borrower, monkeypatch):
    lines = ("--only-binary mpmath", "mpmath")
    monkeypatch.setattr("pocketmesh._executor.executor.requirements", lambda _: lines)
    with Executor(borrower.home, native=True, mesh=True) as ex:
        assert ex.submit(lambda: int(__import__("mpmath").sqrt(4))).result() == 2


def test_dask_runs_at_a_lender(borrower):
    total = dask.delayed(sum)([dask.delayed(pow)(x, 2) for x in range(4)])
    with at("lent", borrower) as ex:
        assert total.compute(scheduler=ex) == 14


@pytest.mark.parametrize("checks", [False, True])
def test_sandboxed_results_of_a_trusted_worker_are_checked_on_request(borrower, caplog, checks):
    with Executor(borrower.home, mesh=True, trusted_only=True, check_trusted=checks) as ex:
        assert list(ex.map(abs, range(-8, 0))) == list(range(8, 0, -1))
    assert ("were not checked" in caplog.text) != checks


def test_a_python_without_an_environment_is_not_sent(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    for marks in ([], ["conda-meta", "condabin"]):
        for name in marks:
            (tmp_path / name).mkdir()
        with pytest.raises(ValueError, match="environment of its own"):
            Executor(native=True, send_environment=True)


def test_options_that_cannot_hold_are_refused(own):
    for options in (
        {"needs": {"cores": 2}},
        {"unpickle_lenders": True},
        {"send_environment": True},
    ):
        with pytest.raises(ValueError, match="native=True"):
            Executor(own, **options)
    with pytest.raises(ValueError, match="check_trusted"):
        Executor(own, native=True, check_trusted=True)
    with Executor(own, native=True, needs={"gpu": 1}) as ex, pytest.raises(ApiError, match="gpu"):
        ex.submit(abs, 1).result()
