"""The blocking client. Generated from `_async.py`."""

import io
import math
import os
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, BinaryIO, Self, Unpack, cast

import httpx

from . import types
from ._ahead import BYTES_MAX, ReadAhead
from ._errors import Error, JobFailed
from ._job import ENDED, Data, Options, Result, name_of, open_data, refuse_retractions
from ._packs import sources_of
from ._transport import TIMEOUT, Endpoint, JsonLines, prefixed, refusal


class Client:
    """A client of one daemon.

    It uses the Unix socket of `data_dir`, whose default is that of the command line. For HTTP, give
    `url` and `token` instead: the contents of `api.url` and `api.token` in the data folder.

    No connection stays open between requests, so closing a client is optional.
    """

    def __init__(
        self,
        data_dir: str | os.PathLike[str] | None = None,
        *,
        url: str | None = None,
        token: str | None = None,
    ) -> None:
        self._endpoint = Endpoint.find(data_dir, url, token)
        self._http = httpx.Client(
            transport=httpx.HTTPTransport(uds=self._endpoint.socket),
            base_url=self._endpoint.url,
            headers=self._endpoint.headers,
            timeout=TIMEOUT,
            # A proxy from the environment must never see the token.
            trust_env=False,
        )
        self._ahead = ReadAhead()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._http.close()

    def submit(
        self,
        program: Data,
        args: Sequence[str] = (),
        *,
        indices: range | None = None,
        inputs: Sequence[Data] | None = None,
        split: types.Split = "file",
        header: bool = False,
        files: Mapping[str, Data] | None = None,
        env: Mapping[str, str] | None = None,
        reduce: Data | None = None,
        fan_in: int | None = None,
        check: Data | None = None,
        **options: Unpack[Options],
    ) -> "Job":
        """Uploads a job and starts it. Workers see its program, arguments, environment and data.

        Args:
            program: A WASI preview 1 command, or `builtin:NAME`.
            args: Its arguments, in which `{index}` becomes the number of the task.
            indices: Runs one task for each of these numbers.
            inputs: Runs one task for each part of these, with the part on standard input.
            split: Cuts the inputs into parts: `"file"`, `{"lines": N}`, `{"records": N}` of CSV,
                `{"raw_lines": N}` or `{"bytes": N}`.
            header: Repeats the first row of each table in all of its parts.
            files: What every task finds under /in, by path.
            env: Environment variables.
            reduce: A program that merges the outputs of the tasks, in one run.
            fan_in: Lets `reduce` merge large outputs in a tree, this many in a run. It then also
                reads its own outputs.
            check: A checking program, which auditors run instead of `program`.
        """
        if isinstance(args, str) or isinstance(inputs, str | bytes | os.PathLike):
            raise TypeError("`args` and `inputs` are lists: put a single value in brackets")
        if indices is not None and inputs is not None:
            raise ValueError("give either `indices` or `inputs`")
        if indices is not None and indices.step != 1:
            raise ValueError("`indices` must have a step of 1: let the program multiply")
        if header and "records" not in split and "raw_lines" not in split:
            raise ValueError('`header` is for tables: give `split={"records": N}`')

        job: dict[str, Any] = {
            "name": name_of(program, "job").removesuffix(".wasm"),
            "program": self._program(program),
            "args": list(args),
            "env": list((env or {}).items()),
            "files": [self._file(data, path=path) for path, data in (files or {}).items()],
            **options,
        }
        if indices is not None:
            job["input"] = {"range": {"start": indices.start, "end": indices.stop}}
        if inputs is not None:
            sources = [self._file(it.data, **it.fields) for it in sources_of(inputs)]
            job["input"] = {"split": {"sources": sources, "split": split, "header": header}}
        if check is not None:
            job["check"] = self._program(check)
        if reduce is not None:
            job["reduce"] = {"program": self._program(reduce), "fan_in": fan_in}
        submitted = self.post("/v1/jobs", job)
        for note in submitted.get("notes", ()):
            warnings.warn(note, stacklevel=2)
        return self.job(submitted["id"])

    def job(self, id: str) -> "Job":
        """Returns an earlier job by its id, or by at least six of its first digits."""
        return Job(self, id)

    def jobs(self) -> list[types.JobSummary]:
        """Lists all jobs, newest first."""
        return cast(list[types.JobSummary], self.get("/v1/jobs"))

    def status(self) -> types.Status:
        """Returns the state of the daemon."""
        return cast(types.Status, self.get("/v1/status"))

    def upload(self, data: Data) -> types.Blob:
        """Stores a blob of at most 8 GiB."""
        headers = {"Content-Type": "application/octet-stream"}
        with open_data(data) as file:
            response = self._send("POST", "/v1/blobs", headers=headers, content=_chunks(file))
        return cast(types.Blob, response.json())

    def download(self, blob: str) -> bytes:
        """Returns the bytes of the blob with this id."""
        return self._bytes(f"/v1/blobs/{blob}")

    def get(self, path: str) -> Any:
        """Returns the JSON answer to any GET request of the API, such as `/v1/wallet`."""
        return (self._send("GET", path)).json()

    def post(self, path: str, body: object = None) -> Any:
        """Returns the JSON answer to any POST request of the API."""
        return (self._send("POST", path, json=body)).json()

    def _program(self, program: Data) -> str:
        if (
            isinstance(program, str)
            and program.startswith("builtin:")
            and not os.path.exists(program)
        ):
            ids = {f"builtin:{row['name']}": row["id"] for row in self.get("/v1/programs")}
            if program not in ids:
                raise FileNotFoundError(f"there is no {program}: choose one of {', '.join(ids)}")
            return str(ids[program])
        return (self.upload(program))["id"]

    def _file(self, data: Data, **fields: object) -> dict[str, object]:
        blob = self.upload(data)
        return {**fields, "blob": blob["id"], "len": blob["len"]}

    def _send(self, method: str, path: str, **request: Any) -> httpx.Response:
        with self._open(method, path, **request) as response:
            response.read()
            return response

    def _bytes(self, path: str, enough: float = math.inf) -> bytes:
        """httpx would keep all chunks until it joins them, and so hold the answer twice."""
        whole = io.BytesIO()
        with self._open("GET", path) as response:
            for chunk in response.iter_bytes():
                whole.write(chunk)
                if whole.tell() >= enough:
                    break
        return whole.getvalue()

    def _lines(self, path: str) -> Iterator[Any]:
        lines = JsonLines()
        with self._open("GET", path) as response:
            for chunk in response.iter_bytes():
                yield from lines.feed(chunk)

    @contextmanager
    def _open(self, method: str, path: str, **request: Any) -> Iterator[httpx.Response]:
        try:
            with self._http.stream(method, prefixed(path), **request) as response:
                if not response.is_success:
                    raise refusal(response.status_code, response.headers, response.read())
                yield response
        except httpx.TransportError as error:
            raise self._endpoint.unavailable(error) from None


@dataclass(frozen=True)
class Job:
    """A job of the daemon. It goes on when Python is interrupted or exits."""

    _client: Client = field(repr=False)
    id: str

    def stream(self) -> Iterator[types.JobSummary]:
        """Yields the job's progress as it changes, and ends when the job has ended."""
        has_ended = False
        for update in self._client._lines(f"/v1/jobs/{self.id}/events"):
            if progress := update.get("progress"):
                has_ended = progress["state"] in ENDED
                yield progress
        if not has_ended:
            raise self._client._endpoint.unavailable("it stopped before the job ended")

    def result(self, *, partial: bool = False) -> Result:
        """Waits until the job has ended, and returns its result.

        Raises `JobFailed` unless every task succeeded. With `partial`, it does so only if the job
        was stopped without any result. If there are no output files, the daemon may drop its copy
        afterwards. Without `partial`, it raises `WrongResult` if an output that was fetched while
        the job ran has proved wrong.
        """
        for progress in self.stream():
            state = progress["state"]
            is_empty = state == "stopped" and progress["done"] == 0
        if is_empty or (state != "complete" and not partial):
            raise JobFailed(self.describe())
        report = self._client.get(f"/v1/jobs/{self.id}/report")
        if not partial:
            refuse_retractions(report)
        stdout = self._client._bytes(f"/v1/jobs/{self.id}/stdout")
        if report["files"] == 0:
            self._client.post(f"/v1/jobs/{self.id}/fetched")
        return Result(stdout, report)

    def output(self, index: int) -> bytes:
        """Returns the standard output of one task that has a result.

        Once the job has ended, a loop over its tasks in their order takes few requests.
        """
        output = self._client._ahead.take(self.id, index)
        if output is None:
            output = self._read_ahead(index)
        if output is not None:
            return output
        return self._client._bytes(f"/v1/jobs/{self.id}/tasks/{index}/stdout")

    def _read_ahead(self, index: int) -> bytes | None:
        ahead = self._client._ahead
        # An error may be that of a later task.
        with suppress(Error):
            count = ahead.plan(index)
            # Until the end, a result can be retracted, and the daemon notes which were fetched.
            if count and (self.describe())["summary"]["state"] in ENDED:
                path = f"/v1/jobs/{self.id}/logs?from={index}&count={count}"
                return ahead.keep(self.id, index, self._client._bytes(path, BYTES_MAX))
        return None

    def files(self) -> Iterator[types.TaskFiles]:
        """Lists the files that the tasks of an ended job left under /out. Each is a blob."""
        return self._client._lines(f"/v1/jobs/{self.id}/files")

    def describe(self) -> types.JobDetail:
        """Returns the job's state, workers, cost and events."""
        return cast(types.JobDetail, self._client.get(f"/v1/jobs/{self.id}"))

    def pause(self) -> None:
        """Begins no further task until `resume`. Tasks that are under way still finish."""
        self._client.post(f"/v1/jobs/{self.id}/pause")

    def resume(self, *, budget: str | None = None) -> None:
        """Continues the job. `budget` is its new total, in atto-credits."""
        self._client.post(f"/v1/jobs/{self.id}/resume", {"budget": budget})

    def stop(self, *, now: bool = False) -> None:
        """Stops the job, and waits for the audits of its delivered results. `now` drops those."""
        query = "?now=true" if now else ""
        summary = self._client.post(f"/v1/jobs/{self.id}/stop{query}")
        if summary.get("ending") and not now:
            for _ in self.stream():
                pass

    def remove(self) -> None:
        """Removes an ended job and its result."""
        self._client.post(f"/v1/jobs/{self.id}/rm")
        self._client._ahead.clear()


def _chunks(file: BinaryIO) -> Iterator[bytes]:
    while chunk := file.read(1 << 20):
        yield chunk
