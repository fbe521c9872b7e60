"""Runs a small job in one request, `POST /v1/run`. specs/protocol/executor.md §2."""

import io
import time
from contextlib import suppress
from typing import Any

from .._errors import DaemonUnavailable, Error
from .._sync import Client
from ..types import JobSummary, RunResult
from .connection import Connection, wait_for_any

TOO_EXPENSIVE = "the calls may cost more than `jobs.ask_above`: give a `budget`"

ATTACHED_BYTES_MAX = 16 << 10
"""The daemon's limit for an input within the request."""
_RUNS_MAX = 8
"""Each takes one of the daemon's 128 connections."""
_FOLLOW_SECONDS = 1
"""Polling adds little to the time of a longer job, and frees the connection."""
_FOLLOW_SEVERAL_SECONDS = 0.05
"""The answer comes with the last task, and the first should not wait longer for it. Guess."""
_TASKS_MAX = 64
"""More tasks seldom end in that time, and their outputs would not fit the answer. Guess."""


class Run:
    """The answer to one request. If it ends without a result, the job still goes on."""

    def __init__(self, job: str, connection: Connection, lines: list[Any], tasks: int) -> None:
        self.job = job
        self.connection = connection
        self.summary: JobSummary | None = None
        self.result: RunResult | None = None
        self._deadline = time.monotonic() + (
            _FOLLOW_SECONDS if tasks == 1 else _FOLLOW_SEVERAL_SECONDS
        )
        self._note(lines)

    def follow(self) -> bool:
        """Reads what has arrived. Returns whether to wait for more."""
        with suppress(DaemonUnavailable):
            self._note(self.connection.read())
        return self.connection.is_busy() and time.monotonic() < self._deadline

    def outputs(self) -> list[bytes]:
        """Of each task. There are none unless all have succeeded, and fit the answer together."""
        if not (self.result and self.result["stdout"]):
            return []
        report, joined = self.result["report"], bytes.fromhex(self.result["stdout"])
        # By the daemon's lengths, so that no task can forge the output of the next.
        lengths = [task["stdout"] for task in report["results"]]
        is_whole = len(lengths) == report["tasks"] and sum(lengths) == len(joined)
        if report["state"] != "complete" or not is_whole:
            return []
        return list(map(io.BytesIO(joined).read, lengths))

    def _note(self, lines: list[Any]) -> None:
        for line in lines:
            self.summary = line.get("update", {}).get("progress", self.summary)
            self.result = line.get("result", self.result)


class Runs:
    """The runs of one dispatcher, and the connections between them. Only its thread uses this."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._has_socket = client._endpoint.socket is not None
        self._active: set[Run] = set()
        self._idle: list[Connection] = []
        self._fetched: list[str] = []

    def accepts(self, tasks: int) -> bool:
        """If not, the job must be submitted in the general way."""
        return self._has_socket and tasks <= _TASKS_MAX and len(self._active) < _RUNS_MAX

    def start(self, job: dict[str, Any], attached: bytes | None) -> Run:
        """`attached` is the input of a job that lists no source."""
        request = {
            "job": job,
            "source": attached.hex() if attached else None,
            "agreed": "budget" in job,
            "with_result": True,
            "fetched": self._fetched,
        }
        connection = self._connection()
        first, *lines = connection.post("/v1/run", request)
        if "not_agreed" in first["start"]:
            connection.close()
            raise Error(TOO_EXPENSIVE)
        self._fetched = []
        submitted = first["start"]["submitted"]["job"]
        run = Run(submitted["id"], connection, lines, submitted["tasks"])
        self._active.add(run)
        return run

    def is_active(self) -> bool:
        return bool(self._active)

    def wait(self, seconds: float) -> None:
        """Returns early if a run has news."""
        wait_for_any((run.connection for run in self._active), seconds)

    def finish(self, run: Run) -> None:
        self._active.remove(run)
        if run.connection.is_reusable():
            self._idle.append(run.connection)
        else:
            run.connection.close()

    def mark_fetched(self, job: str) -> None:
        """The daemon learns of it with the next run, or from `flush`."""
        self._fetched.append(job)

    def flush(self) -> None:
        while self._fetched:
            # If this fails, the daemon only keeps a small result for longer.
            with suppress(Error):
                self._client.post(f"/v1/jobs/{self._fetched.pop()}/fetched")

    def close(self) -> None:
        """Closes all connections. A later run opens a new one."""
        for connection in [*self._idle, *(run.connection for run in self._active)]:
            connection.close()
        self._idle.clear()
        self._active.clear()

    def _connection(self) -> Connection:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_reusable():
                return connection
            connection.close()
        return Connection(self._client._endpoint)
