"""How the executor has results checked as a whole, and reports those that prove wrong."""

import concurrent.futures
import subprocess
import sys
from contextlib import ExitStack

import joblib
import pytest
from conftest import BINARY, GUESTS
from daemons import Daemon, until

import pocketmesh.joblib  # noqa: F401
from pocketmesh import ApiError, Client, Executor, WrongResult
from pocketmesh._executor.job import Job


def test_answer_risk_reaches_the_job_and_is_validated(data_dir):
    client = Client(data_dir)
    with Executor(data_dir, mesh=True, answer_risk=0.01, name="whole") as ex:
        assert list(ex.map(abs, range(-4, 0))) == [4, 3, 2, 1]
    job = next(job for job in client.jobs() if job["name"] == "whole")
    detail = client.job(job["id"]).describe()
    assert detail["promise"]["answer_risk"] <= 0.01
    assert detail["cost"]["ran_once"] == 0

    for options in ({"answer_risk": 2}, {"answer_risk": 0.1, "verification": {"replicas": 2}}):
        with pytest.raises(ValueError, match="answer_risk"):
            Executor(data_dir, **options)
        with pytest.raises(ApiError) as refusal:
            client.submit(GUESTS / "noop.wasm", **options)
        assert refusal.value.code == "invalid"


def test_a_program_that_never_learns_of_a_wrong_result_fails(alone, tmp_path):
    script = f"""import pocketmesh
file = open({str(tmp_path / "notes")!r}, "w")
file.write("kept")
pocketmesh.Executor({str(alone)!r})._dispatcher._retract([0])"""
    ran = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert ran.returncode == 1 and "proved wrong" in ran.stderr
    assert (tmp_path / "notes").read_text() == "kept"


def test_joblib_raises_for_a_result_that_proves_wrong(alone, monkeypatch):
    monkeypatch.setattr(Job, "_wrong_tasks", lambda *_: {0})
    with joblib.parallel_config(backend="pocketmesh", daemon=alone), pytest.raises(WrongResult):
        joblib.Parallel()([joblib.delayed(abs)(-1)])


def test_the_client_raises_for_an_output_that_proves_wrong(alone):
    class Cheated(Client):
        def get(self, path):
            retracted = {"retracted": {"handed_out": 1, "handed_out_tasks": [0]}}
            return super().get(path) | retracted if path.endswith("/report") else super().get(path)

    job = Cheated(alone).submit("builtin:wordcount", inputs=[b"word"])
    with pytest.raises(WrongResult) as raised:
        job.result()
    assert raised.value.calls == [0] and job.result(partial=True).stdout == job.output(0)


@pytest.mark.usefixtures("data_dir")
def test_a_returned_result_that_proves_wrong_is_raised_at_the_end(tmp_path, caplog):
    def slow_word(number):
        sum(range(3_000_000))
        return f"right {number}"

    with ExitStack() as stack:
        own, cheat, honest = (Daemon(stack, BINARY, tmp_path / it).init("lone") for it in "abc")
        own.launch_on_loopback()
        cheat.set("provide.cores", 1)
        cheat.launch_on_loopback("--dedicated", "--sabotage", "edit:right=wrong", near=own)
        client = Client(own.home)
        ex = Executor(own.home, mesh=True, verification={"replicas": 1})
        futures = [ex.submit(slow_word, number) for number in range(12)]
        concurrent.futures.wait(futures, return_when="FIRST_COMPLETED")
        running = [client.job(job["id"]) for job in client.jobs() if not job["finished"]]
        for job in running:
            job.pause()

        # This device checks every task of a small job, and so refutes the cheat.
        client.submit("builtin:wordcount", inputs=[b"right"], mesh=True)
        until(lambda: any(job.describe()["cost"]["reopened"] for job in running))
        honest.launch_on_loopback("--dedicated", near=own)
        for job in running:
            job.resume()
        with pytest.raises(WrongResult) as end:
            ex.shutdown()
    wrong = [number for number, it in enumerate(futures) if it.result().startswith("wrong")]
    assert end.value.calls == wrong
    assert "ran only once" in caplog.text and "proved wrong" in caplog.text
