"""A small call is one request on a kept connection, and still runs exactly once."""

import concurrent.futures
import multiprocessing
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import joblib
import pytest
from conftest import lone_daemon
from daemons import until

from pocketmesh import BadResult, Client, DaemonUnavailable, Executor, TaskFailed
from pocketmesh._executor import dispatcher, runs
from pocketmesh._executor.calls import Batch
from pocketmesh._executor.connection import Connection
from pocketmesh._executor.display import say_once
from pocketmesh._executor.state import Snapshot
from pocketmesh._task.plain import encode
from pocketmesh.joblib import Backend


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    """However slow the machine is, no call falls back to polling."""
    monkeypatch.setattr(runs, "_FOLLOW_SECONDS", 600)
    monkeypatch.setattr(runs, "_FOLLOW_SEVERAL_SECONDS", 600)
    monkeypatch.setattr(dispatcher, "_LINGER_SECONDS", 600)


@pytest.fixture
def gathering(monkeypatch):
    """However slow the machine is, calls are gathered until somebody waits for one."""
    for name in ("_GATHER_SECONDS", "_GATHER_SECONDS_MAX", "_SLOTS_SECONDS"):
        monkeypatch.setattr(dispatcher, name, 600)


def record(monkeypatch, kind, name):
    """Returns a list that gets the arguments of each call of a method, once it has returned."""
    calls = []
    original = getattr(kind, name)

    def method(*args, **options):
        result = original(*args, **options)
        calls.append(args)
        return result

    monkeypatch.setattr(kind, name, method)
    return calls


def jobs_named(folder, name):
    return [job for job in Client(folder).jobs() if job["name"] == name]


def test_each_warm_call_is_one_request_on_the_same_connection(road, monkeypatch):
    with Executor(**road) as ex:
        ex.submit(abs, 0).result()
        posts = record(monkeypatch, Connection, "post")
        others = record(monkeypatch, Client, "_send")
        assert [ex.submit(abs, -x).result() for x in range(5)] == list(range(5))
        assert not others
    assert len({connection for connection, _, _ in posts}) == 1
    assert [len(body["fetched"]) for _, _, body in posts] == [1] * 5
    assert [path.rpartition("/")[2] for _, _, path in others] == ["fetched"]


@pytest.mark.usefixtures("gathering")
def test_calls_that_arrive_together_are_one_request(road, monkeypatch):
    def eight_calls():
        futures = [ex.submit(abs, -x) for x in range(8)]
        concurrent.futures.wait(futures)
        return [future.result() for future in futures]

    # A larger batch needs the count of slots. On a single core, it would be timed first.
    monkeypatch.setattr(Batch, "is_small", lambda _: False)
    with Executor(**road) as ex:
        eight_calls()
        posts = record(monkeypatch, Connection, "post")
        others = record(monkeypatch, Client, "_open")
        assert [eight_calls(), eight_calls()] == [list(range(8))] * 2
        assert (len(posts), others) == (2, [])


@pytest.mark.usefixtures("gathering")
def test_a_task_cannot_answer_for_the_next_of_its_job(alone):
    def forge(output):
        os.write(1, output)
        os._exit(0)

    with Executor(alone, name="shifted") as ex:
        answer = encode(([encode("forged")], 0.0, "", "", {}))
        futures = [ex.submit(forge, 2 * answer), ex.submit(forge, b""), ex.submit(forge, answer)]
        assert futures.pop().result() == "forged"
    assert [type(future.exception()) for future in futures] == [BadResult, TaskFailed]
    assert [job["tasks"] for job in jobs_named(alone, "shifted")] == [3]


def test_the_next_call_releases_the_result_of_the_last(alone):
    with Executor(alone, name="released") as ex:
        ex.submit(bytes, 10_000).result()
        [job] = jobs_named(alone, "released")
        ex.submit(abs, 1).result()
        assert until(lambda: list(alone.glob(f"*/{job['id']}/released")))


def test_large_arguments_and_results_take_further_requests(alone):
    with Executor(alone) as ex:
        assert ex.submit(len, bytes(20_000)).result() == 20_000
        assert ex.submit(bytes, 20_000).result() == bytes(20_000)


@pytest.mark.parametrize("method", ["post", "read"])
def test_a_call_whose_answer_is_lost_runs_once(alone, monkeypatch, method):
    original = getattr(Connection, method)

    def lose(connection, *args):
        original(connection, *args)
        connection.close()
        raise DaemonUnavailable("it died before it answered")

    monkeypatch.setattr(Connection, method, lose)
    with Executor(alone, name=method) as ex:
        assert [ex.submit(abs, -x).result() for x in (1, 2)] == [1, 2]
        assert list(ex.map(abs, [-3, -4])) == [3, 4]
    assert len(jobs_named(alone, method)) == 3


@pytest.mark.parametrize("stop", [signal.SIGKILL, signal.SIGTERM])
def test_a_call_survives_a_restart_and_runs_once(tmp_path, monkeypatch, stop):
    posts = record(monkeypatch, Connection, "post")
    with lone_daemon(tmp_path / "peer", stop) as client:
        ex = Executor(client)
        future = ex.submit(sum, range(5_000_000))
        until(lambda: posts)
    with lone_daemon(tmp_path / "peer"), ex:
        assert future.result() == sum(range(5_000_000))
        assert ex.submit(abs, -1).result() == 1
        assert len(client.jobs()) == 2


def test_a_followed_call_blocks_no_other_and_can_be_cancelled(alone):
    with Executor(alone, name="followed") as ex:
        endless = ex.submit(sum, range(10**15))
        until(lambda: jobs_named(alone, "followed"))
        other = ex.submit(abs, -1)
        until(lambda: len(jobs_named(alone, "followed")) == 2)
        assert endless.cancel() and other.result() == 1
    assert {job["state"] for job in jobs_named(alone, "followed")} == {"complete", "stopped"}


def test_threads_get_their_own_results(alone):
    with Executor(alone, name="threads") as ex, ThreadPoolExecutor(12) as threads:
        assert list(threads.map(lambda x: ex.submit(abs, -x).result(), range(36))) == [*range(36)]


def test_a_forked_process_leaves_the_calls_and_the_connection_to_its_parent(alone):
    def work(start):
        for x in range(start, start + 3):
            assert ex.submit(abs, -x).result() == x

    with Executor(alone, name="forked") as ex:
        work(0)
        pending = ex.submit(abs, -7)
        child = multiprocessing.get_context("fork").Process(target=work, args=(10,), daemon=True)
        child.start()
        work(20)
        child.join(600)
        assert (child.exitcode, pending.result()) == (0, 7)
    assert sum(job["tasks"] for job in jobs_named(alone, "forked")) == 10


def test_the_daemon_keeps_few_connections_and_only_on_request(alone):
    def is_kept(stack):
        connection = Connection(Client(alone)._endpoint)
        stack.callback(connection.close)
        connection._send("/v1/run", b"{}")
        return (b"connection", b"close") not in connection._next_event(blocks=True).headers

    with ExitStack() as stack:
        assert {is_kept(stack) for _ in range(40)} == {True, False}
    assert Client(alone)._send("GET", "/v1/status").headers["connection"] == "close"


def test_the_warnings_of_a_job_are_shown_once(alone, caplog, monkeypatch):
    class Lagging(Client):
        def get(self, path):
            answer = super().get(path)
            if "summary" in answer:
                finding = {"code": "checkpoints_lag", "text": "they lag", "remedy": "save less"}
                answer["summary"]["warnings"] = [finding]
            return answer

    say_once.cache_clear()
    monkeypatch.setattr(runs, "_TASKS_MAX", 1)
    with Executor(Lagging(alone)) as ex:
        assert [list(ex.map(abs, [x, x])) for x in (1, 2)] == [[1, 1], [2, 2]]
    assert caplog.text.count("they lag: save less") == 1


@pytest.mark.usefixtures("gathering")
def test_many_calls_of_joblib_share_their_state_and_their_jobs(alone, monkeypatch):
    # joblib waits for no future, so only this ends the gathering.
    def retrieval_context(backend):
        backend._executor._dispatcher.end_gathering()
        return ExitStack()

    monkeypatch.setattr(Backend, "retrieval_context", retrieval_context)
    snapshots = record(monkeypatch, Snapshot, "take")
    batches = record(monkeypatch, Batch, "__init__")
    calls = [joblib.delayed(int)(str(x), base=16) for x in range(2000)]
    calls[700] = joblib.delayed(int)("700")
    calls[900] = joblib.delayed(str)(object=900)
    expected = [function(*args, **named) for function, args, named in calls]
    with joblib.parallel_config(backend=Backend(daemon=alone), n_jobs=2):
        assert joblib.Parallel()(calls) == expected
    assert len(snapshots) < 200 and len(batches) == 1


@pytest.fixture
def submitted(monkeypatch):
    """The futures of joblib's calls, which only the test settles."""
    calls = []
    monkeypatch.setattr(dispatcher.Dispatcher, "add", lambda *args, **_: calls.extend(args[3]))
    return calls


def test_joblib_raises_without_waiting_for_the_rest_of_a_batch(alone, submitted):
    parallel = joblib.Parallel(2, Backend(daemon=alone))
    with ThreadPoolExecutor(1) as thread:
        results = thread.submit(parallel, map(joblib.delayed(abs), range(1000)))
        until(lambda: len(parallel._backend._pending) == 1000)
        submitted[700].settle(error=KeyError(700))
        assert results.exception(600).args == (700,)
    assert sum(call.cancelled() for call in submitted) == 999


def test_batches_let_joblib_take_no_more_calls_ahead(alone, submitted, monkeypatch):
    monkeypatch.setattr("pocketmesh.joblib._CALLS_AHEAD", 500)
    parallel = joblib.Parallel(2, Backend(daemon=alone))
    with ThreadPoolExecutor(1) as thread:
        results = thread.submit(parallel, map(joblib.delayed(abs), range(3000)))
        until(lambda: len(parallel._backend._pending) == 500)
        ahead = []
        for number, call in enumerate(submitted):
            ahead.append(len(submitted) - number)
            call.settle(number)
        assert results.result(600) == [*range(3000)]
    assert max(ahead) <= 600


@pytest.mark.parametrize(
    "options", [{"timeout": 600}, {"return_as": "generator"}, {"pre_dispatch": 300}, {"verbose": 1}]
)
def test_joblib_makes_no_batches_where_they_would_show(alone, monkeypatch, options):
    batches = record(monkeypatch, Backend, "submit")
    parallel = joblib.Parallel(2, Backend(daemon=alone), **options)
    assert list(parallel(map(joblib.delayed(abs), range(200)))) == [*range(200)]
    assert len(batches) == 200


def test_a_map_makes_no_future_for_its_calls(alone, monkeypatch):
    futures = record(monkeypatch, concurrent.futures.Future, "__init__")
    with Executor(alone) as ex:
        assert list(ex.map(abs, range(-300, 0))) == [*range(300, 0, -1)]
    assert len(futures) == 0


def test_a_map_times_out_raises_and_is_cancelled_like_futures(alone, submitted):
    ex = Executor(alone)
    with pytest.raises(TimeoutError):
        next(ex.map(abs, range(2), timeout=0))
    assert [call.cancelled() for call in submitted] == [True, True]

    submitted.clear()
    results = ex.map(abs, range(3))
    submitted[1].settle(error=KeyError(1))
    submitted[0].settle("first")
    submitted[0].settle("second")
    assert next(results) == "first"
    with pytest.raises(KeyError):
        next(results)
    assert [call.cancelled() for call in submitted] == [False, False, True]

    results = ex.map(abs, [0])
    submitted[-1].hold_back(submitted[-1].cancel)
    with pytest.raises(concurrent.futures.CancelledError):
        next(results)
