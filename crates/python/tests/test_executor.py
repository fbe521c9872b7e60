"""`Executor` with real daemons: order, chunks, failures, cancelling, restarts and a cheat."""

import concurrent.futures
import itertools
import os
import random
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import daemons
import numpy as np
import pytest
from conftest import BINARY, cli, lone_daemon, python
from daemons import until

from pocketmesh import Client, DaemonUnavailable, Error, Executor, TaskFailed


def jobs_named(folder, name):
    return [job for job in Client(folder).jobs() if job["name"] == name]


def endless_unless(is_quick):
    return lambda x: x if is_quick(x) else sum(itertools.repeat(0))


def test_many_short_calls_become_few_tasks_and_return_in_order(data_dir):
    with Executor(data_dir, name="short") as ex:
        assert isinstance(ex, concurrent.futures.Executor)
        assert list(ex.map(pow, range(20_000), itertools.repeat(2))) == [
            x * x for x in range(20_000)
        ]
        assert list(ex.map(abs, [])) == []
    assert sum(job["tasks"] for job in jobs_named(data_dir, "short")) < 500
    with pytest.raises(RuntimeError, match="after shutdown"):
        ex.submit(abs, 1)


def test_submit_copies_its_arguments_at_once(data_dir):
    values, futures = [], []
    with Executor(data_dir) as ex:
        for x in range(100):
            values.append(x)
            futures.append(ex.submit(sum, values, start=x))
    assert [future.result() for future in futures] == [x * (x + 3) // 2 for x in range(100)]


def test_a_buffer_lets_map_take_endless_arguments(data_dir):
    with Executor(data_dir) as ex:
        results = ex.map(str, itertools.count(), buffersize=4)
        assert "".join(itertools.islice(results, 10)) == "0123456789"
        results.close()


def test_a_crash_takes_no_other_call_of_its_chunk_along(data_dir):
    with Executor(data_dir) as ex:
        futures = [ex.submit(lambda x: os.abort() if x == 500 else x, x) for x in range(1000)]
    assert isinstance(futures.pop(500).exception(), TaskFailed)
    assert [future.result() for future in futures] == [x for x in range(1000) if x != 500]


def test_calls_get_files_variables_and_their_own_random_numbers(data_dir, capsys):
    def work(_):
        print(open("data/a.txt").read(), os.environ["UNIT"], "\x1b[2J")
        return random.random(), np.random.rand(), np.random.default_rng().random()

    with Executor(data_dir, files={"data/a.txt": b"12"}, env={"UNIT": "kg"}) as ex:
        assert len(set(itertools.chain(*ex.map(work, range(4))))) == 12
    assert capsys.readouterr().out == "12 kg \\x1b[2J\n" * 4


def test_a_large_value_of_all_calls_is_sent_once(data_dir):
    table = random.randbytes(1 << 20)
    with Executor(data_dir, name="large") as ex:
        assert bytes(ex.map(lambda t, at: t[at], [table] * 8, range(8))) == table[:8]
    [job] = jobs_named(data_dir, "large")
    assert len(Client(data_dir)._send("GET", f"/v1/jobs/{job['id']}/tasks/0/input").content) < 2000


def test_results_come_while_others_run_and_cancelling_stops_those(data_dir, capsys):
    with Executor(data_dir, name="cancelled", fleet_only=True, progress=True) as ex:
        results = ex.map(endless_unless(bool), [1, 0])
        assert next(results) == 1
        until(lambda: "1/2" in capsys.readouterr().err)
        results.close()
        with pytest.raises(TimeoutError):
            next(ex.map(endless_unless(bool), [0, 0], timeout=0.1))
        future = ex.submit(endless_unless(bool), 0)
        assert future.cancel() and concurrent.futures.wait([future]).done
    assert {job["state"] for job in jobs_named(data_dir, "cancelled")} == {"stopped"}


def test_a_job_that_its_owner_stops_fails_its_calls(data_dir):
    with Executor(data_dir, name="stopped", fleet_only=True) as ex:
        future = ex.submit(endless_unless(bool), 0)
        [job] = until(lambda: jobs_named(data_dir, "stopped"))
        cli(data_dir, "job", "stop", job["id"])
        with pytest.raises(TaskFailed, match="is stopped"):
            future.result()


def test_ctrl_c_stops_the_jobs(data_dir):
    script = f"""import pocketmesh
ex = pocketmesh.Executor({str(data_dir)!r}, name="interrupted", fleet_only=True)
import signal; signal.signal(signal.SIGINT, signal.default_int_handler)
ex.submit(sum, range(10**15)).result()"""
    with subprocess.Popen([sys.executable, "-c", script]) as process:
        until(lambda: jobs_named(data_dir, "interrupted"))
        process.send_signal(signal.SIGINT)
    assert jobs_named(data_dir, "interrupted")[0]["state"] == "stopped"


@pytest.mark.parametrize("stop", [signal.SIGKILL, signal.SIGTERM])
def test_calls_survive_a_restart_of_the_daemon(tmp_path, caplog, stop):
    with lone_daemon(tmp_path / "peer", stop) as client:
        ex = Executor(client)
        results = ex.map(lambda x: x + sum(0 for _ in range(200_000)), range(30))
        assert next(results) == 0
    meanwhile = ex.submit(abs, -7)
    until(lambda: "when it is back" in caplog.text)
    with lone_daemon(tmp_path / "peer"), ex:
        assert (list(results), meanwhile.result()) == (list(range(1, 30)), 7)


def test_a_job_whose_confirmation_was_lost_is_not_submitted_twice(data_dir, monkeypatch):
    class Unlucky(Client):
        def post(self, path, body=None):
            answer = super().post(path, body)
            if path == "/v1/jobs":
                raise DaemonUnavailable("it died before it answered")
            return answer

    monkeypatch.setattr("pocketmesh._executor.runs._TASKS_MAX", 1)
    with Executor(Unlucky(data_dir), name="unlucky") as ex:
        assert [list(ex.map(abs, [-x, x])) for x in (1, 2)] == [[1, 1], [2, 2]]
    assert len(jobs_named(data_dir, "unlucky")) == 2


def test_the_settings_on_cost_and_privacy_hold(tmp_path, caplog):
    folder = tmp_path / "peer"
    cli(folder, "init", "--network", "lone")
    cli(folder, "config", "set", "jobs.ask_above", "1")
    cli(folder, "config", "set", "jobs.fleet_only", "true")
    with lone_daemon(folder):
        with Executor(folder, env={"PRIVATE": "1"}) as ex:
            assert ex.submit(abs, -1).result() == 1
        assert "your fleet, and to no others" in caplog.text
        with Executor(folder, fleet_only=False) as ex, pytest.raises(Error, match="ask_above"):
            ex.submit(abs, -1).result()


def test_the_notice_says_whether_calls_wait_for_a_mesh(tmp_path, caplog):
    def notice(variable, **options):
        caplog.clear()
        with Executor(tmp_path, env={variable: "1"}, **options) as ex:
            ex.submit(abs, -1).cancel()
        return caplog.text

    with ExitStack() as stack:
        daemons.Daemon(stack, BINARY, tmp_path).launch_on_loopback()
        assert "until you choose a mesh" in notice("AT_HOME")
        assert "other people's devices" in notice("LEFT_TO_OTHERS", mesh=True)
        cli(tmp_path, "config", "set", "network", "main")
        until(lambda: not Client(tmp_path).status()["lacks_mesh"])
        assert "other people's devices" in notice("CHOSEN")


def test_a_daemon_starts_only_with_consent_and_works_for_nobody_else(tmp_path, monkeypatch):
    folder = tmp_path / "peer"
    monkeypatch.setenv("PATH", str(Path(BINARY).parent), prepend=os.pathsep)
    with pytest.raises(DaemonUnavailable, match="start_daemon=True"):
        Executor(folder)
    assert not folder.exists()
    cli(folder, "init", "--network", "lone")
    cli(folder, "config", "set", "mdns", "false")
    cli(folder, "config", "set", "listen", '["/ip4/127.0.0.1/tcp/0"]')
    monkeypatch.setenv("POCKETMESH_AUTOSTART", "1")
    try:
        script = f"import pocketmesh; pocketmesh.Executor({str(folder)!r}).submit(print, 42)"
        assert python("-c", script).stdout == "42\n"
        assert cli(folder, "config", "get", "provide.private").strip() == "true"
    finally:
        Client(folder).post("/v1/stop")


def simulation():
    def simulate(seed):
        steps = np.random.default_rng(seed).normal(0, 0.01, (16, 64))
        prices = np.exp(steps.cumsum(axis=1))
        spectrum = np.abs(np.fft.rfft(np.sin(prices))).mean(axis=0)
        return np.concatenate([spectrum, np.linalg.eigvalsh(prices @ prices.T)])

    return simulate


def workers_of(folder, name):
    jobs = [Client(folder).job(job["id"]).describe() for job in jobs_named(folder, name)]
    return [worker for job in jobs for worker in job["workers"]]


def test_a_cheat_is_refuted_and_all_values_equal_a_local_run(tmp_path):
    with daemons.testnet(BINARY, "--peers", 4, "--saboteurs", 1, "--dir", tmp_path) as homes:
        folder, *honest, cheat = homes
        with Executor(folder, fleet_only=True) as ex:
            local = np.array(list(ex.map(simulation(), range(2000))))
        # The cheat begins alone, or the others might leave it nothing to lie about.
        for home in honest:
            cli(home, "provide", "never")
        with Executor(folder, mesh=True, name="shared") as ex:
            values = ex.map(simulation(), range(2000))
            until(lambda: any(it["done"] or it["voided"] for it in workers_of(folder, "shared")))
            for home in honest:
                cli(home, "provide", "auto")
            shared = np.array(list(values))
        workers = workers_of(folder, "shared")
        caught = {worker["peer"] for worker in workers if worker["state"] == "caught"}
        assert caught == {Client(cheat).status()["peer"]}
    assert any(worker["accepted"] for worker in workers)
    assert shared.tobytes() == local.tobytes()
    assert np.allclose(shared, list(map(simulation(), range(2000))))


@pytest.mark.skipif("POCKETMESH_ARM64" not in os.environ, reason="needs a binary for ARM64")
def test_arm64_computes_the_same_bits(data_dir):
    simulate = simulation()
    with Executor(data_dir, name="arm64") as ex:
        assert len(ex.submit(lambda: list(map(simulate, range(2000)))).result()) == 2000
    job = Client(data_dir).job(jobs_named(data_dir, "arm64")[0]["id"])
    # An emulated binary cannot start its own children.
    repeat = ["--data-dir", data_dir, "exec", "--in-process", "--job", job.id, "--task", "0"]
    output = subprocess.check_output([*os.environ["POCKETMESH_ARM64"].split(), *repeat])
    # It includes the time of the calls by the virtual clock, and so their fuel.
    assert output == job.output(0)
