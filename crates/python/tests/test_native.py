"""`Executor(native=True)`, and joblib and Dask on both roads."""

import os
import shutil
import subprocess
import traceback
from importlib.metadata import version

import dask
import joblib
import numpy as np
import pytest
from conftest import PROJECT, examples, python
from daemons import Daemon, until
from devices import internet
from sklearn.datasets import load_digits
from sklearn.model_selection import GridSearchCV
from sklearn.svm import SVC

import pocketmesh.joblib
from pocketmesh import CannotTravel, Client, Executor, TaskFailed


def test_ordinary_functions_work(own):
    ran = python(PROJECT / "tests/user/ordinary.py", own, "native")
    assert int(ran.stdout) >= 25 and "your fleet, and to no others" in ran.stderr


def test_any_object_returns_from_packages_of_the_same_versions(own):
    with Executor(own, native=True) as ex:
        model = ex.submit(SVC().fit, [[0], [1]], ["a", "b"]).result()
        assert ex.submit(lambda: np.__version__).result() == version("numpy")
    assert list(model.predict([[1]])) == ["b"]


def test_processes_stay_and_a_dead_one_fails_only_its_call(own):
    def noisy(x):
        subprocess.run(["sh", "-c", "cat; echo no frame"], check=True)
        return os.abort() if x == 150 else os.getpid()

    with Executor(own, native=True) as ex:
        assert len(set(ex.map(noisy, range(100)))) <= os.cpu_count()
        futures = [ex.submit(noisy, x) for x in range(200)]
    assert isinstance(futures.pop(150).exception(), TaskFailed)
    assert not any(future.exception() for future in futures)


def test_an_exception_has_its_type_and_the_lines_of_the_task(road):
    def invert(x):
        return 1 / x

    with Executor(**road) as ex:
        results = ex.map(invert, [2, 0])
        assert next(results) == 0.5
        with pytest.raises(ZeroDivisionError) as raised:
            next(results)
    line = invert.__code__.co_firstlineno + 1
    shown = "".join(traceback.format_exception(raised.value))
    assert f'test_native.py", line {line}, in invert\n    return 1 / x' in shown


def test_joblib_returns_results_and_exceptions(road):
    with joblib.parallel_config(backend="pocketmesh", **road):
        calls = (joblib.delayed(int)(str(x), base=16) for x in range(300))
        assert joblib.Parallel(batch_size=7)(calls) == [int(str(x), 16) for x in range(300)]
        assert joblib.Parallel()([joblib.delayed(lambda: os.getcwd())()]) != [os.getcwd()]
        with pytest.raises(ValueError, match="invalid literal"):
            joblib.Parallel()(joblib.delayed(int)(x) for x in "12x4")
        with pytest.raises(CannotTravel):
            joblib.Parallel()([joblib.delayed(list)(x for x in "a")])


def test_dask_takes_it_as_its_scheduler(road):
    total = dask.delayed(sum)([dask.delayed(lambda x: x * x)(x) for x in range(10)])
    with Executor(**road, name="dask") as ex:
        assert total.compute(scheduler=ex) == 285
    assert Client(road["daemon"]).jobs()[0]["name"] == "dask"


def test_the_native_examples_of_the_guide_run(own, monkeypatch):
    monkeypatch.setenv("POCKETMESH_HOME", str(own))
    for block in examples("specs/guides/python", native=True):
        assert python("-c", block).stdout


@pytest.mark.skipif(os.geteuid() or not shutil.which("nft"), reason="needs root and nftables")
def test_a_grid_search_on_a_fleet_behind_nats_gives_the_local_result(devices):
    def search():
        grid = {"C": [0.1, 1, 10, 100], "gamma": [1e-4, 1e-3, 1e-2]}
        images, digits = load_digits(return_X_y=True)
        found = GridSearchCV(SVC(), grid, cv=2).fit(images[:400], digits[:400])
        return found.best_params_, list(found.cv_results_["mean_test_score"])

    def start(name: str, *flags: str) -> Daemon:
        return devices.add(name).launch("--no-mdns", "--dedicated", *flags, wrapper=inside[name])

    with internet() as inside:
        server = "/ip4/11.0.1.2/tcp/4001"
        start("server", "--listen", server)
        home2, home3 = (start(name, "--bootstrap", server) for name in ("home2", "home3"))
        laptop, desktop = Client(home2.home), Client(home3.home)
        until(lambda: laptop.status()["reach"]["relays"] and desktop.status()["reach"]["relays"])
        home3.cli("fleet", "join", home2.json("fleet", "invite")["code"])
        home3.cli("native", "allow", laptop.status()["peer"], "--yes")
        home2.cli("native", "allow", "self", "--yes")
        until(lambda: laptop.get("/v1/native")["slots"] > len(os.sched_getaffinity(0)))

        local = search()

        def both_took_part():
            backend = pocketmesh.joblib.Backend(daemon=laptop, native=True)
            with joblib.parallel_config(backend=backend):
                assert search() == local
            has_own_runs = any(job["own_runs"] for job in laptop.jobs())
            return has_own_runs and desktop.status()["work"]["executed"]

        # One device can finish a search while the other still installs its packages.
        until(both_took_part)
