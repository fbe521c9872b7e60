"""One job of an executor: submits chunks, and settles their calls as the tasks become final."""

import base64
import binascii
import hashlib
import math
import os
import pickle
import re
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple, Self

from .. import types
from .._errors import (
    ApiError,
    BadResult,
    CannotTravel,
    Error,
    RemoteError,
    RemoteTraceback,
    TaskFailed,
)
from .._job import ENDED
from .._task.main import NONCE_BYTES
from .._task.plain import HEAD
from ..types import JobDetail, JobSummary
from . import extras, forms, plain
from .advice import advice_for
from .blocks import Blocks
from .calls import AnyCall, Batch, Chunk, Setup
from .daemon import Daemon
from .display import echo, printable, say, say_checks, say_findings, say_gain
from .effects import Effects, Report
from .environment import with_hint
from .roads import SITE, Road
from .runs import ATTACHED_BYTES_MAX, TOO_EXPENSIVE, Run, Runs

_EXPLAIN_SECONDS = 2
"""So often we ask the daemon whether a job waits, or why nobody helps with it."""

_ENDINGS = {
    "OutOfFuel": 'it used all its fuel: raise it with `limits={"fuel": …}`',
    "OutputLimit": 'its result is too large: raise the limit with `limits={"output": BYTES}`',
    "Trap": "Python crashed",
}
# How a device ends a task with a sent environment: crates/runtime/native/src/mount.
_MISS = re.compile(r'^pocketmesh on \S+: the task ((?:looked for|listed|wrote) ".*"), ', re.M)

_ONE_ANSWER = HEAD.pack(b"t", 5) + HEAD.pack(b"l", 1) + b"b"
"""How the output of a single call begins if that has returned. The answer's length follows."""


class Output(NamedTuple):
    """What a task has written."""

    data: bytes
    size: int
    digest: bytes
    answer: Blocks | None = None
    """Stands for the empty answer in `data`."""

    @classmethod
    def of(cls, data: bytes) -> Self:
        return cls(data, len(data), _digest(data))

    @classmethod
    def receive(cls, parts: Iterable[bytes]) -> Self:
        """Keeps the answer of a single call apart, so that reading the rest does not copy it."""
        blocks = Blocks()
        digest = hashlib.sha256()
        for part in parts:
            blocks.append(part)
            digest.update(part)
        size = len(blocks)
        if not blocks.startswith(_ONE_ANSWER):
            return cls(blocks.readall(), size, digest.digest())
        head = blocks.split_off(3 * HEAD.size).readall()
        answer = blocks.split_off(int.from_bytes(head[len(_ONE_ANSWER) :], "little"))
        return cls(_ONE_ANSWER + bytes(4) + blocks.readall(), size, digest.digest(), answer)


class Job:
    """`step` does what is due. If that raises because the daemon is away, it can be repeated."""

    def __init__(
        self,
        daemon: Daemon,
        runs: Runs,
        road: Road,
        effects: Effects,
        batch: Batch,
        chunks: list[Chunk],
    ) -> None:
        self._daemon = daemon
        self._client = daemon.client
        self._runs = runs
        self._run: Run | None = None
        self._road = road
        self._effects = effects
        self.batch = batch
        self._open = dict(enumerate(chunks))
        self._tasks = len(chunks)
        self._nonce = os.urandom(NONCE_BYTES)
        self.id = ""
        self._may_exist = False
        self._has_extras = False
        self._digests: dict[int, bytes] = {}
        self._numbers: dict[int, list[int]] = {}
        self._began = self._explained = self.due = time.monotonic()
        self._reasons: set[str] = set()
        self.is_over = False
        self.unchecked: set[str] = set()
        """Once it is over: the names of the trusted devices whose results nobody has checked."""
        self.wrong: list[int] = []
        """Once it is over: the numbers of the calls that have returned wrong results."""

    def is_wanted(self) -> bool:
        return any(not call.done() for chunk in self._open.values() for call in chunk)

    def fail(self, error: BaseException) -> None:
        for chunk in self._open.values():
            for call in chunk:
                call.settle(error=error)

    def step(self, advance: Callable[[int], None]) -> None:
        """`advance` is told how many calls are about to be settled."""
        if not self.id:
            self.id = self._find() if self._may_exist else ""
        is_new = not self.id and self.is_wanted()
        if is_new:
            self.id = self._submit()
        if self._run:
            # The job stays due: the dispatcher waits on the connection instead.
            self._follow(self._run, advance)
            return
        if not self.is_wanted():
            self._end()
        elif not is_new:
            is_due = time.monotonic() - self._explained > _EXPLAIN_SECONDS
            # Asked first, so that the grid has every result of a job that has ended.
            summary = self._client.job(self.id).describe()["summary"] if is_due else None
            self._fetch(advance)
            if summary:
                self._explain(summary)
        now = time.monotonic()
        # An answer waits for a tenth of the job's age, and a long job costs five looks a second.
        pause = min(max((now - self._began) / 10, 0.002), 0.2 if len(self._open) > 8 else 0.05)
        self.due = now + (pause if self._open else 0.002)

    def _submit(self) -> str:
        fields = self.batch.setup.fields
        if optional := self.batch.setup.extras:
            self._has_extras = self._road.can_install_extras
            fields = (extras.add_to if self._has_extras else extras.leave_out)(fields, optional)
        setup = self._effects.folders.add_to(Setup(fields, self.batch.setup.files))
        lines = b"".join(part for chunk in self._open.values() for part in self._line(chunk))
        try:
            return self._post(setup, lines)
        except ApiError as error:
            if error.code != "not_found":
                raise
            # The daemon drops uploads that no job needs.
            self._daemon.forget_uploads()
            return self._post(setup, lines)

    def _line(self, chunk: Chunk) -> tuple[bytes, bytes]:
        """In two parts, which saves copies of a large one."""
        calls = [(self.batch.sent(call), call.keywords) for call in chunk]
        return base64.b64encode(self._nonce), binascii.b2a_base64(pickle.dumps(calls, 5))

    def _post(self, setup: Setup, lines: bytes) -> str:
        shared = {f"{SITE}/{piece.name}": piece.data for piece in self.batch.shared}
        files = self._daemon.files(setup.files, shared)
        job = setup.fields | {"name": self.batch.name, "files": files}
        is_run = self._runs.accepts(self._tasks)
        attached = lines if is_run and len(lines) <= ATTACHED_BYTES_MAX else None
        sources = [] if attached else [self._client._file(lines, name="calls")]
        split = "file" if self._tasks == 1 else {"raw_lines": 1}
        job["input"] = {"split": {"sources": sources, "split": split}}
        if is_run:
            self._may_exist = True
            self._run = self._runs.start(job, attached)
            return self._run.job
        if self._daemon.settings.get("jobs.ask_above") and "budget" not in job:
            quote = self._client.post("/v1/quote", job)
            if quote["ask_above"] and int(quote["ceiling"]) > int(quote["ask_above"]):
                raise Error(TOO_EXPENSIVE)
        self._may_exist = True
        return str(self._client.post("/v1/jobs", job)["id"])

    def _follow(self, run: Run, advance: Callable[[int], None]) -> None:
        """Whatever the run leaves undone, later steps do by polling."""
        if self.is_wanted() and run.follow():
            return
        self._runs.finish(run)
        self._run = None
        if not (run.result and run.summary and self.is_wanted()):
            return
        # The report and the output are read apart, so a run does not prove who has sent a result.
        if not self._road.guards_against_lenders and (outputs := run.outputs()):
            for task, data in enumerate(outputs):
                self._deliver(task, Output.of(data), False, advance)
                del self._open[task]
            self._conclude(run.summary, run.result["report"])
            self._runs.mark_fetched(self.id)
            self.is_over = True

    def _find(self) -> str:
        """The daemon may have stored the job and died before it answered. Nothing is paid twice."""
        for job in self._client.jobs():
            if (job["name"], job["tasks"]) == (self.batch.name, self._tasks):
                start = self._stream(job["id"], 0, "input")
                if start.startswith(base64.b64encode(self._nonce)):
                    return job["id"]
        return ""

    def _stream(self, job: str, task: int, name: str) -> bytes:
        try:
            return self._client._send("GET", f"/v1/jobs/{job}/tasks/{task}/{name}").content
        except ApiError as error:
            if error.code != "not_found":
                raise
            return b""

    def _fetch(self, advance: Callable[[int], None]) -> None:
        first = next(iter(self._open))
        grid = self._client.get(f"/v1/jobs/{self.id}/grid?from={first}&cells={self._tasks}")
        for task, stage in enumerate(grid["cells"], first):
            if stage == "f" and task in self._open:
                output, is_lent = self._output(task)
                self._deliver(task, output, is_lent, advance)
                del self._open[task]

    def _deliver(
        self, task: int, output: Output, is_lent: bool, advance: Callable[[int], None]
    ) -> None:
        chunk = self._open[task]
        may_run_again = self._has_extras and chunk[0].pieces
        if may_run_again and not output.size and self._give_up_extras(task):
            self.batch.put_back(chunk)
            return
        try:
            answers, seconds, stdout, stderr, report = read_chunk(output.data, len(chunk))
        except BadResult as refusal:
            self._effects.folders.renew()
            if len(chunk) > 1:
                self.batch.divide(chunk)
                return
            error = self._failure(task) or refusal
            self.batch.learn(1, self._road.chunk_seconds, output.size)
            advance(1)
            chunk[0].settle(error=error)
            return
        if output.answer is not None:
            answers = [output.answer]
        self._digests[task] = output.digest
        self._numbers[task] = [call.number for call in chunk if not call.cancelled()]
        self.batch.learn(len(chunk), seconds, output.size)
        echo(stdout, stderr)
        advance(len(chunk))
        try:
            self._effects.apply(report, chunk, self.batch.setup.files)
        except Error as failure:
            self._effects.renew()
            for call in chunk:
                call.settle(error=failure)
            return
        for call, answer in zip(chunk, answers, strict=True):
            _settle(call, answer, self._road, is_lent)

    def _output(self, task: int) -> tuple[Output, bool]:
        """Also returns whether to read it as a lender's. Only the daemon knows who has sent it."""
        if not (self._road.guards_against_lenders or self._road.fails_after_answers):
            return Output.receive(self._download(task)), False
        path = f"/v1/jobs/{self.id}/tasks/{task}"
        about = self._client.get(path)
        has_failed = about["outcome"] is None or about["outcome"]["exit"] != {"Code": 0}
        output = Output.receive([] if has_failed else self._download(task))
        if not self._road.guards_against_lenders:
            return output, False
        is_own = not has_failed and about.get("trusted") is None
        # Should the result be replaced meanwhile, the data may be that of another sender.
        return output, not (is_own and self._client.get(path) == about)

    def _download(self, task: int) -> Iterable[bytes]:
        chunk = self._open[task]
        with self._client._open("GET", f"/v1/jobs/{self.id}/tasks/{task}/stdout") as response:
            for part in response.iter_bytes():
                # A single call that has begun never runs again. Its arguments make room.
                if len(chunk) == 1:
                    chunk[0].pieces = ()
                yield part

    def _give_up_extras(self, task: int) -> bool:
        """Does so if the task never began, because its device could not install the packages.

        The job goes on: other devices may be running its calls, which must not run twice.
        """
        stderr = self._stream(self.id, task, "stderr").decode(errors="replace")
        if not extras.is_install_failure(stderr):
            return False
        self._road.can_install_extras = False
        return True

    def _failure(self, task: int) -> Error | None:
        """Says why a task has no answer, unless it claims to have one."""
        outcome = self._client.get(f"/v1/jobs/{self.id}/tasks/{task}")["outcome"]
        if outcome is None:
            why = 'no device could finish it. For more time, set `limits={"wall_ms": …}`'
        elif isinstance(outcome["exit"], str):
            why = _ENDINGS[outcome["exit"]]
        elif outcome["exit"]["Code"] or not outcome["stdout"]["len"]:
            why = f"it ended with exit code {outcome['exit']['Code']}"
        else:
            return None
        said = printable(self._stream(self.id, task, "stderr")[-2000:].decode(errors="replace"))
        if miss := _MISS.search(said):
            return CannotTravel(
                f"a call {miss[1]}, which stays on this device: name it in `reads=[…]` or "
                "`writes=`, and give programs and compiled code a relative path"
            )
        said = with_hint(said.rstrip())
        return TaskFailed(f"task {task} of job {self.id[:8]} failed: {why}\n{said}".strip())

    def _explain(self, summary: JobSummary) -> None:
        self._explained = time.monotonic()
        say_findings(summary)
        reason = summary["waits_for"] or summary.get("refused_for")
        if summary["state"] in ENDED and self._open:
            error = TaskFailed(f"job {self.id[:8]} is {summary['state']}: {summary['message']}")
            self.fail(error)
            self.batch.fail(error)
        elif reason and reason not in self._reasons:
            self._reasons.add(reason)
            say(with_hint(f"{summary['message']}. See `pocketmesh job explain {self.id[:8]}`"))

    def _end(self) -> None:
        if self.id:
            job = self._client.job(self.id)
            if self._open:
                job.stop(now=True)
                self._effects.folders.renew()
            detail = job.describe()
            summary = detail["summary"]
            if summary["state"] not in ENDED:
                return
            self._conclude(summary, detail)
            self._client.post(f"/v1/jobs/{self.id}/fetched")
        self.is_over = True

    def _conclude(self, summary: JobSummary, about: JobDetail | types.Report) -> None:
        self.wrong = sorted(
            number for task in self._wrong_tasks(summary, about) for number in self._numbers[task]
        )
        say_gain(summary)
        say_checks(summary, about)
        say_findings(summary)
        self.unchecked = {row["name"] for row in about.get("unchecked", [])}

    def _wrong_tasks(self, summary: JobSummary, about: JobDetail | types.Report) -> set[int]:
        """A final result can be corrected, or taken back. specs/protocol/executor.md §2."""
        retracted = about.get("retracted")
        wrong = self._digests.keys() & (retracted["handed_out_tasks"] if retracted else ())
        # The daemon's list is short.
        if summary["voided"] or about["cost"].get("reopened"):
            job = self._client.job(self.id)
            wrong |= {task for task, it in self._digests.items() if _digest(job.output(task)) != it}
        return wrong


def read_chunk(data: bytes, calls: int) -> tuple[list[object], float, str, str, Report]:
    """Returns an answer for each call, their time, what they printed, and what else they did."""
    match plain.decode(data, forms.Classes()):
        case (list(answers), float(seconds), str(stdout), str(stderr), dict(report)):
            if len(answers) == calls and 0 <= seconds < math.inf:
                return answers, seconds, stdout, stderr, Report.read(report)
    raise BadResult("a result was refused: it does not answer the calls of its task")


def _settle(call: AnyCall, answer: object, road: Road, is_lent: bool) -> None:
    match answer:
        case bytes() | Blocks():
            try:
                call.settle(road.decode(answer, is_lent))
            except BadResult as refusal:
                call.settle(error=refusal)
        case (bytes(data), str(summary), str(trace)):
            try:
                error = road.decode(data, is_lent)
            except BadResult:
                error = None
            # A `SystemExit` in a task must not end the requester.
            if not isinstance(error, Exception):
                error = RemoteError(printable(summary))
            if advice := advice_for(error, trace, road):
                error.add_note(advice)
            # Even a frozen dataclass gets its cause.
            BaseException.__setattr__(error, "__cause__", RemoteTraceback(f"\n{printable(trace)}"))
            call.settle(error=error)
        case _:
            call.settle(error=BadResult("a result was refused: it answers no call"))


def _digest(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()
