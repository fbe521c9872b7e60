"""Both clients, over the socket and over HTTP."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from conftest import GUESTS, lone_daemon, read

from pocketmesh import ApiError, AsyncClient, Client, DaemonUnavailable, Error, Executor, JobFailed

PRIMES = GUESTS / "primes.wasm"
PER_HUNDRED = ["{index}", "0", "100", "--text"]


@pytest.fixture(params=["socket", "http"])
def address(request: pytest.FixtureRequest, data_dir: Path) -> dict[str, Any]:
    if request.param == "socket":
        return {"data_dir": data_dir}
    return {"url": read(data_dir, "api.url"), "token": read(data_dir, "api.token")}


def test_a_job_runs_on_the_mesh(address: dict[str, Any]) -> None:
    with Client(**address) as client:
        job = client.submit(PRIMES, PER_HUNDRED, indices=range(1, 4), mesh=True, name="a\u2028b")
        *_, last = job.stream()
        assert (last["state"], last["done"]) == ("complete", 3)
        result = client.job(job.id[:8]).result()
        assert result.stdout.split() == [b"21", b"16", b"16"]
        assert result.report["workers"]
        assert int(job.output(1)) == 21
        job.remove()
        assert job.id not in [summary["id"] for summary in client.jobs()]


def test_a_checking_program_audits_the_results(data_dir: Path) -> None:
    with Client(data_dir=data_dir) as client:
        check = GUESTS / "factor-check.wasm"
        job = client.submit(GUESTS / "factor.wasm", inputs=[b"91"], check=check, mesh=True)
        result = job.result()
        assert result.stdout == b"7 13\n"
        assert result.report["promise"]["by_check"]


def test_a_paused_job_resumes_with_a_new_budget(address: dict[str, Any]) -> None:
    job = Client(**address).submit(PRIMES, PER_HUNDRED, mesh=True, max_price=1)
    job.pause()
    assert job.describe()["summary"]["paused"]
    job.resume(budget=str(10**15))
    resumed = job.describe()
    assert not resumed["summary"]["paused"]
    assert resumed["spending"]["budget"] == str(10**15)
    job.stop(now=True)


def test_one_waiting_job_does_not_block_the_event_loop(address: dict[str, Any]) -> None:
    async def main() -> None:
        async with AsyncClient(**address) as client:
            too_cheap = await client.submit(PRIMES, PER_HUNDRED, mesh=True, max_price=1)
            waiting = asyncio.create_task(too_cheap.result())
            job = await client.submit(PRIMES, PER_HUNDRED)
            assert int((await job.result()).stdout) == 25
            await too_cheap.stop()
            with pytest.raises(JobFailed, match="stopped"):
                await waiting

    asyncio.run(main())


def test_inputs_are_split_and_outputs_reduced(data_dir: Path) -> None:
    job = Client(data_dir).submit(
        GUESTS / "wordcount.wasm",
        inputs=[b"a b\nb\n", b"b\n"],
        split={"lines": 1},
        reduce=GUESTS / "wordmerge.wasm",
    )
    result = job.result()
    assert result.report["tasks"] == 3
    assert result.stdout.split() == [b"1", b"a", b"3", b"b"]


def test_a_failed_task_raises_and_the_files_of_the_others_remain(data_dir: Path) -> None:
    client = Client(data_dir)
    text = b"line\n" * 100_000
    job = client.submit(
        GUESTS / "filecopy.wasm", ["/in/{index}"], indices=range(2), files={"0": text}
    )
    with pytest.raises(JobFailed) as raised:
        job.result()
    assert [task["index"] for task in raised.value.failed] == [1]
    assert b"100000" in job.result(partial=True).stdout
    (task,) = job.files()
    assert client.download(task["files"][0]["blob"]) == text.upper()


def test_wrong_jobs_are_refused(data_dir: Path) -> None:
    client = Client(data_dir)
    with pytest.raises(ApiError) as raised:
        client.submit(b"no program")
    assert raised.value.code == "bad_program"
    with pytest.raises(TypeError, match="brackets"):
        client.submit(PRIMES, "{index}")
    with pytest.raises(ValueError, match="step"):
        client.submit(PRIMES, indices=range(0, 10, 2))


def test_a_daemon_of_another_release_does_nothing(
    address: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    client = Client(**address)
    with pytest.raises(ApiError, match="no such request"):
        client.get("/v1/unknown")
    with monkeypatch.context() as patch:
        patch.setattr("pocketmesh._transport._VERSION", "0.0.1")
        with pytest.raises(Error, match="restart the daemon"):
            client.submit(PRIMES, PER_HUNDRED, name="refused")
        with pytest.raises(Error, match="restart the daemon"):
            Executor(client)
    assert "refused" not in [job["name"] for job in client.jobs()]


def test_a_stream_that_is_cut_raises_and_its_job_survives(tmp_path: Path) -> None:
    # The path is too long for a socket.
    folder = tmp_path / ("long" * 30)
    with lone_daemon(folder) as client:
        job = client.submit(PRIMES, PER_HUNDRED, mesh=True)
        stream = job.stream()
        next(stream)
    with pytest.raises(DaemonUnavailable, match="pocketmesh daemon"):
        list(stream)
    with lone_daemon(folder):
        assert job.describe()["summary"]["state"] == "waiting"


@pytest.mark.parametrize("split", ["file", {"lines": 2}])
def test_small_inputs_share_uploads_and_give_the_tasks_of_separate_ones(
    data_dir, tmp_path, monkeypatch, split
):
    (tmp_path / "small.txt").write_bytes(b"no end of line")
    large = b"x" * (256 << 10) + b"\n"
    inputs = [b"a\nb\nc", b"", tmp_path / "small.txt", large, *[b"same\n"] * 50]
    client = Client(data_dir)
    uploads = []
    upload = client.upload
    monkeypatch.setattr(client, "upload", lambda data: uploads.append(data) or upload(data))

    def run():
        uploads.clear()
        job = client.submit("builtin:kernels", ["data"], inputs=inputs, split=split)
        stdout = job.result().stdout
        outputs = client._send("GET", f"/v1/jobs/{job.id}/outputs").content
        return len(uploads), stdout, outputs

    count, *packed = run()
    assert count == 3
    assert b'"small.txt"' in packed[1]
    monkeypatch.setattr("pocketmesh._packs.SMALL_BYTES_MAX", -1)
    assert run() == (len(inputs), *packed)


@pytest.fixture
def requests(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The path of each request. However slow the machine is, no output that was read expires."""
    monkeypatch.setattr("pocketmesh._ahead._KEEP_SECONDS", 600)
    paths, original = [], Client._open

    def note(client: Client, method: str, path: str, **request: Any) -> Any:
        paths.append(path)
        return original(client, method, path, **request)

    monkeypatch.setattr(Client, "_open", note)
    return paths


def test_a_loop_over_outputs_takes_few_requests(alone: Path, requests: list[str]) -> None:
    client = Client(alone)
    job = client.submit(PRIMES, PER_HUNDRED, indices=range(5, 205))
    expected = job.result().stdout.splitlines(keepends=True)
    requests.clear()
    assert [job.output(index) for index in range(5, 205)] == expected
    assert len(requests) <= 12
    with pytest.raises(ApiError, match="has no task 205"):
        job.output(205)

    assert [job.output(index) for index in range(5, 25)] == expected[:20]
    client.job(job.id[:8]).remove()
    with pytest.raises(ApiError, match="no job"):
        job.output(25)


def test_no_output_is_read_ahead_while_it_can_be_retracted(
    alone: Path, requests: list[str]
) -> None:
    job = Client(alone).submit(PRIMES, PER_HUNDRED, indices=range(40), mesh=True)
    requests.clear()
    for index in range(40):
        job.output(index)
    assert [path.rpartition("/")[2] for path in requests].count("stdout") == 40
    assert len(requests) <= 43 and not any("logs" in path for path in requests)
    job.stop(now=True)


def test_large_outputs_are_read_ahead_only_within_the_bound(
    alone: Path, requests: list[str]
) -> None:
    client = Client(alone)
    inputs = [bytes([number]) * 200_000 for number in range(30)]
    job = client.submit("builtin:kernels", ["data"], inputs=inputs)
    job.result()
    for number in range(30):
        assert job.output(number) == bytes([number ^ 0x5A]) * 200_000
        assert sum(map(len, client._ahead._outputs.values())) <= 1 << 20
    assert sum("logs" in path for path in requests) == 2
