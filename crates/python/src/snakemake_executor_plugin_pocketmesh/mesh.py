"""Runs tasks through the daemon. The command line moves their files, and the API follows them."""

import json
import math
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError

from pocketmesh import Client, DaemonUnavailable, Error
from pocketmesh._binary import find_binary

from .luggage import MustStay
from .processes import Finished
from .task import Task

ENDED = ("complete", "partial", "failed", "stopped")
# The exit code of a shell that lacks a command, and of a task that lacks the locale.
NOT_FOUND = 127
POLL_S = 0.2
# The list grows with the jobs, and should take at most this share of the time.
POLL_SHARE = 0.04
# A lender that has just connected needs a moment to say what it has.
UNMET_S = 3
# Tasks outlast a restart of the daemon.
OUTAGE_S = 120
# Each is a mount, and a confined task has at most 2,000.
PATHS_MAX = 1500
# The daemon would keep its copy of larger outputs for a day, also of `temp()` ones.
KEPT_BYTES_MAX = 64 << 20


class Mesh:
    """Any number of threads may wait in `run`. They share one request for the list of jobs."""

    def __init__(self, say_once: Callable[[str, str], None]) -> None:
        binary = find_binary()
        if binary is None:
            raise WorkflowError("the program pocketmesh is not on PATH: install it")
        self._binary = binary
        self._say_once = say_once
        self._client = Client()
        self._cancelled = threading.Event()
        self._asking = threading.Lock()
        self._next_question = 0.0
        self._answered = 0.0
        self._failed_since = math.inf
        self._jobs: dict[str, Any] = {}
        # Each is a process with open files.
        self._commands = threading.Semaphore(8)

    def most_cores(self) -> int:
        """Those of the largest device. 0 if none says so at the moment."""
        try:
            native = self._client.get("/v1/native")
        except Error as error:
            raise WorkflowError(f"pocketmesh: {error}") from None
        own = [it["slots"] for it in native["devices"]]
        lent = [it["cores"] for it in native.get("lenders", ()) if it["is_trusted"]]
        return int(max(own + lent, default=0))

    def cancel(self) -> None:
        """Makes each thread stop its task."""
        self._cancelled.set()

    def raise_if_cancelled(self) -> None:
        if self._cancelled.is_set():
            raise KeyboardInterrupt

    def run(self, task: Task, scratch: Path, failed_on: set[str]) -> Finished:
        """Returns when the task's files are in place. Avoids `failed_on`, and adds to it."""
        job = self._submit(task, scratch, failed_on)
        try:
            summary = self._wait(task, job)
        except BaseException:
            with suppress(Error, WorkflowError):
                self._client.job(job).stop()
                task.take_logs(self._fetch(job, scratch))
            raise
        attempts = self._client.get(f"/v1/jobs/{job}/attempts")["ended"]
        last = attempts[-1] if attempts else {}
        outcome = last.get("outcome", {})
        has_failed = summary["state"] != "complete"
        if has_failed and last:
            failed_on.add(last["device"])
        if outcome.get("exit") == {"Code": NOT_FOUND}:
            # Programs and locales in /usr do not travel, and not all devices have the same.
            if self._has_other_device(task, failed_on):
                return self.run(task, scratch, failed_on)
            raise MustStay(f"{task.what_is_missing(self._fetch(job, scratch))}: {_hint(job)}")
        out = self._fetch(job, scratch)
        task.refuse_strays(out)
        task.take_logs(out)
        self._print_output(job, scratch)
        if has_failed:
            raise WorkflowError(f"{_end_of(last) or summary['message']}: {_hint(job)}")
        task.take_outputs(out)
        if outcome.get("files_bytes", 0) > KEPT_BYTES_MAX:
            self._client.post(f"/v1/jobs/{job}/discard")
        return Finished(*task.seconds(out), last.get("peak_memory"))

    def _print_output(self, job: str, scratch: Path) -> None:
        with self._commands:
            logs = self._cli(scratch, "job", "logs", job, "--task", "0")
        print(logs.stdout, end="", flush=True)
        errors = logs.stderr.replace("`--needs memory=SIZE`", "the resource `mem_mb`")
        print(errors, end="", file=sys.stderr, flush=True)

    def _submit(self, task: Task, scratch: Path, failed_on: set[str]) -> str:
        sent = task.luggage.to_send()
        if len(sent) > PATHS_MAX:
            raise MustStay(f"it has more than {PATHS_MAX} inputs")
        args = ["--json", "run", "--native", "--detach", "--yes", f"--name={task.name}"]
        args += [f"--send={path}" for path in sent]
        args += [f"--needs=cores={task.cores}"]
        if task.memory:
            args += [f"--needs=memory={task.memory}"]
        if task.gpus:
            args += [f"--needs=gpus={task.gpus}"]
        if failed_on and self._has_other_device(task, failed_on):
            args += [f"--exclude={it}" for it in failed_on]
        for name, text in task.files().items():
            (scratch / name).write_text(text, errors="surrogateescape")
            args += [f"--input={name}:"]
        with self._commands:
            self.raise_if_cancelled()
            ran = self._cli(scratch, *args, "--", "bash", "job")
        if ran.returncode:
            message = _error_of(ran)
            if "cannot send" in message or "paths to send" in message:
                raise MustStay(message)
            raise WorkflowError(f"pocketmesh: {message}")
        submitted = json.loads(ran.stdout)
        for note in submitted.get("notes", ()):
            self._say_once(note, "")
        return str(submitted["id"])

    def _has_other_device(self, task: Task, failed_on: set[str]) -> bool:
        native = self._client.get("/v1/native")
        able = [it for it in native["devices"] if it["slots"] >= task.cores]
        for lender in native.get("lenders", ()):
            fits = lender["cores"] >= task.cores and lender["memory"] >= (task.memory or 0)
            if fits and lender["is_connected"] and lender["is_trusted"]:
                able.append(lender)
        return not task.gpus and any(it["peer"] not in failed_on for it in able)

    def _wait(self, task: Task, job: str) -> Any:
        submitted = met = time.monotonic()
        while not self._cancelled.wait(POLL_S):
            asked, jobs = self._list()
            if asked < submitted:
                continue
            summary = jobs.get(job)
            if summary is None:
                raise WorkflowError(f"the pocketmesh job {job[:12]} was removed")
            if summary["state"] in ENDED:
                return summary
            for warning in summary.get("warnings", ()):
                self._say_once(warning["text"], "")
            if summary["waits_for"] not in ("no_consent", "needs_unmet"):
                met = asked
            elif asked - met > UNMET_S:
                message = f"rule {task.name}: {summary['message']}"
                if summary["waits_for"] == "needs_unmet" and self._are_all_at_work():
                    raise WorkflowError(f"pocketmesh: {message.partition('): ')[0]})")
                self._say_once(message, "")
                met = asked
        raise KeyboardInterrupt

    def _are_all_at_work(self) -> bool:
        """Otherwise a device that is off or paused may yet meet a task's needs."""
        native = self._client.get("/v1/native")
        lent = [it["cores"] for it in native.get("lenders", ()) if it["is_trusted"]]
        own = [it["slots"] for it in native["devices"] if it["name"] != "self" or it["allows_us"]]
        return all(lent + own)

    def _list(self) -> tuple[float, dict[str, Any]]:
        """All jobs by their ids, and the time before the daemon was asked for them."""
        with self._asking:
            now = time.monotonic()
            if now >= self._next_question:
                try:
                    self._jobs = {it["id"]: it for it in self._client.jobs()}
                    self._answered = now
                except DaemonUnavailable as error:
                    self._say_once(str(error), "outage")
                    self._failed_since = min(self._failed_since, now)
                    if now - self._failed_since > OUTAGE_S:
                        raise WorkflowError(f"pocketmesh: {error}") from None
                else:
                    self._failed_since = math.inf
                self._next_question = now + max(POLL_S, (time.monotonic() - now) / POLL_SHARE)
            return self._answered, self._jobs

    def _fetch(self, job: str, scratch: Path) -> Path:
        """Returns the folder with the task's files."""
        with self._commands:
            ran = self._cli(scratch, "--json", "job", "get", job, "--output", "result")
        # 3 means that the task has failed.
        if ran.returncode not in (0, 3):
            raise WorkflowError(f"pocketmesh: {_error_of(ran)}")
        out = scratch / "result/tasks/0"
        out.mkdir(parents=True, exist_ok=True)
        return out

    def _cli(self, folder: Path, *args: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self._binary, "--quiet", *args],
            cwd=folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            # Otherwise Ctrl-C could end it after it has submitted a job, whose id would be lost.
            start_new_session=True,
        )


def _error_of(ran: subprocess.CompletedProcess[str]) -> str:
    for text in (ran.stdout, ran.stderr):
        with suppress(ValueError, KeyError, TypeError):
            return str(json.loads(text)["error"]["message"])
    return ran.stderr.strip()


def _end_of(attempt: Any) -> str | None:
    match attempt:
        case {"outcome": {"exit": {"Code": code}}, "device_name": device}:
            return f"exit code {code} on {device}"
    return None


def _hint(job: str) -> str:
    return f"see `pocketmesh job attempts {job[:12]}`"
