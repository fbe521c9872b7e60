"""Runs tasks through the daemon. The command line moves their files, and the API follows them."""

import json
import math
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError

from pocketmesh import Client, DaemonUnavailable, Error
from pocketmesh._binary import find_binary
from pocketmesh._job import ENDED

from .processes import Finished
from .task import NO_LOCALE, MustStay, Task

# The exit code of a shell that lacks a command, and of a task that lacks the locale.
NOT_FOUND = 127
POLL_S = 0.2
# The list grows with the jobs, and should take at most this share of the time.
POLL_SHARE = 0.04
# A lender that has just connected needs a moment to say what it has.
UNMET_S = 3
# Tasks outlast a restart of the daemon.
OUTAGE_S = 120
# How a device ends a task that has used more of this device's files than it was given.
MISS = re.compile(
    r'pocketmesh on \S+: the task ((?:looked for|listed|read|changed|deleted|wrote) ["f].*)'
)
CHANGED = re.compile(r'pocketmesh on \S+: (".*" has changed or gone)')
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
        # Two tasks may have made the same undeclared file. The second must find its path taken.
        self._placing = threading.Lock()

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

    def run(self, task: Task, failed_on: set[str]) -> Finished:
        """Returns when the task's files are in place. Avoids `failed_on`, and adds to it."""
        job = self._earlier_job(task) or self._submit(task, failed_on)
        try:
            summary = self._wait(task, job)
        except BaseException:
            with suppress(Error, WorkflowError):
                self._client.job(job).stop()
                self._fetch_logs(task, job)
            raise
        finally:
            task.record.unlink(missing_ok=True)
        attempts = self._client.get(f"/v1/jobs/{job}/attempts")["ended"]
        last = attempts[-1] if attempts else {}
        outcome = last.get("outcome", {})
        with self._commands:
            logs = self._cli("job", "logs", job, "--task", "0")
        if summary["state"] != "complete":
            if miss := MISS.search(logs.stderr):
                raise MustStay(f"it {_in_our_terms(miss[1])}")
            if changed := CHANGED.search(logs.stderr):
                raise MustStay(changed[1])
            if last:
                failed_on.add(last["device"])
            if outcome.get("exit") == {"Code": NOT_FOUND}:
                # Programs and locales in /usr do not travel, and not all devices have the same.
                if self._has_other_device(task, failed_on):
                    return self.run(task, failed_on)
                lack = NO_LOCALE if NO_LOCALE in logs.stderr else "a program is missing elsewhere"
                raise MustStay(f"{lack}: {_hint(job)}")
            self._fetch_logs(task, job)
            _print(logs)
            raise WorkflowError(f"{_end_of(last) or summary['message']}: {_hint(job)}")
        lists = list(self._client.job(job).files())
        has_new_files = any(file.get("is_added") for it in lists for file in it["files"])
        with self._placing if has_new_files else nullcontext(), self._commands:
            task.check_files(lists)
            _print(logs)
            ran = self._cli("--json", "job", "get", job)
        if ran.returncode:
            raise WorkflowError(f"pocketmesh: {_error_of(ran)}")
        if outcome.get("files_bytes", 0) > KEPT_BYTES_MAX:
            self._client.post(f"/v1/jobs/{job}/discard")
        return Finished(*task.seconds(), last.get("peak_memory"))

    def _earlier_job(self, task: Task) -> str | None:
        """The job that a killed Snakemake has left for the same work. One for other work stops."""
        if not task.record.is_file():
            return None
        identity, _, job = task.record.read_text().partition(" ")
        with suppress(Error):
            state = self._client.get(f"/v1/jobs/{job}")["summary"]["state"]
            if identity == task.identity and (state == "complete" or state not in ENDED):
                self._say_once(f"rule {task.name} goes on with the jobs of an earlier run", "")
                return job
            self._client.job(job).stop()
        return None

    def _submit(self, task: Task, failed_on: set[str]) -> str:
        args = ["--json", "run", "--native", "--detach", "--yes", f"--name={task.name}"]
        args += [f"--needs=cores={task.cores}"]
        if task.memory:
            args += [f"--needs=memory={task.memory}"]
        if task.gpus:
            args += [f"--needs=gpus={task.gpus}"]
        if failed_on and self._has_other_device(task, failed_on):
            args += [f"--exclude={it}" for it in failed_on]
        with self._commands:
            self.raise_if_cancelled()
            ran = self._cli(*args, *task.arguments())
        if ran.returncode:
            message = _error_of(ran)
            if re.search("cannot (send|return)|paths to send|no task can run in", message):
                raise MustStay(message)
            raise WorkflowError(f"pocketmesh: {message}")
        submitted = json.loads(ran.stdout)
        for note in submitted.get("notes", ()):
            self._say_once(note, "")
        task.record.write_text(f"{task.identity} {submitted['id']}")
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
                if "cannot mount" in message:
                    raise MustStay("no device can mount your folder: see `pocketmesh doctor`")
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

    def _fetch_logs(self, task: Task, job: str) -> None:
        """For a task that has failed, whose files do not return by themselves."""
        if task.logs:
            result = task.scratch / "result"
            with self._commands:
                self._cli("job", "get", job, "--output", str(result))
            task.take_logs(result / "tasks/0")

    def _cli(self, *args: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self._binary, "--quiet", *args],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            # Otherwise Ctrl-C could end it after it has submitted a job, whose id would be lost.
            start_new_session=True,
        )


def _print(logs: subprocess.CompletedProcess[str]) -> None:
    print(logs.stdout, end="", flush=True)
    print(_in_our_terms(logs.stderr), end="", file=sys.stderr, flush=True)


def _in_our_terms(text: str) -> str:
    text = text.replace("`--needs memory=SIZE`", "the resource `mem_mb`")
    text = re.sub(r"add `--return [^`]*`", "declare it as an output", text)
    return text.replace("add `--send ", "add `--pocketmesh-send ")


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
