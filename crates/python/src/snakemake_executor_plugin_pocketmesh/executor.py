"""Snakemake's local executor, with the last step replaced: it starts a command on another device.

Snakemake imports this file at every start, also for other executors. So the client of the daemon
is imported only when it is needed.
"""

import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any

from snakemake.executors import local
from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import SharedFSUsage

from . import consent, processes, rules
from .processes import Finished
from .task import MustStay


@dataclass
class _Placement:
    """Where the thread of one job runs the job's commands."""

    job: Any
    cores: ExitStack = field(default_factory=ExitStack)
    is_here: bool = False


class Executor(local.Executor):  # type: ignore[misc]
    """Each running job has a thread, which waits for the job's task."""

    def __post_init__(self) -> None:
        from .mesh import Mesh

        super().__post_init__()
        if self.workflow.remote_execution_settings.immediate_submit:
            raise WorkflowError("pocketmesh cannot use --immediate-submit: leave it out")
        if set(self.workflow.storage_settings.shared_fs_usage) != set(SharedFSUsage.all()):
            raise WorkflowError("pocketmesh moves the files itself: leave out --shared-fs-usage")
        for path in self.executor_settings.send:
            if not os.path.exists(path):
                raise WorkflowError(f"--pocketmesh-send names {path}, which does not exist")
        # `run:` and `shadow:` change the state of a process, so they need one of their own.
        self.use_threads = False
        # `--jobs` bounds the threads.
        self.workers = sys.maxsize
        self.pool = ThreadPoolExecutor(self.workers)
        self._said: set[str] = set()
        self._mesh = Mesh(self._say_once)
        self._granted: list[str] = list(self.executor_settings.send)
        has_folder = any(os.path.samefile(it, ".") for it in self._granted)
        if not has_folder and consent.may_send_working_folder():
            self._granted.append(".")
        self._products = rules.Products(self.dag)
        self._failed_on: dict[Any, set[str]] = {}
        settings = self.workflow.resource_settings
        self._own_cores = _Cores(settings.local_cores or os.cpu_count() or 1)
        self._most_cores = most = self._mesh.most_cores()
        # A local run lowers `threads:` to `--cores`. Without that, the largest device stands in.
        if most and settings.cores is None:
            settings.max_threads = min(most, settings.max_threads or most)
        processes.install()

    @property
    def cores(self) -> int:
        """For the Snakemake process that runs a `run:` or `shadow:` rule."""
        return self.workflow.resource_settings.cores or self._own_cores.count

    def run_jobs(self, jobs: list[Any]) -> None:
        self._products.refresh()
        super().run_jobs(jobs)

    def run_job_pre(self, job: Any) -> None:
        # Snakemake leaves `tmpdir` to the process on the other device, and there is none.
        for member in job if job.is_group() else [job]:
            rules.settle_tmpdir(member)
        super().run_job_pre(job)

    def run_group_job(self, group: Any) -> None:
        """Runs the members in their order. Only those that pipes connect need one device."""
        for level in group.toposorted:
            for job in level:
                rules.evaluate_again(job)
            if any(job.is_pipe or job.is_service for job in level):
                super().run_group_job(level)
            else:
                futures: list[Future[None]] = [self.run_single_job(job) for job in level]
                wait(futures)
                for future in futures:
                    future.result()
            for job in level:
                self.dag.handle_touch(job)

    def cached_or_run(self, job: Any, run: Callable[..., None], *args: Any) -> None:
        placement = _Placement(job)

        def start(command: str, options: dict[str, Any]) -> Finished | None:
            return self._start(placement, command, options)

        with placement.cores, processes.started_by(start):
            if rules.has_pipe(job):
                # Both ends must run at once, so neither may wait for a core.
                self._say_stays(job, "it has a pipe or a service")
                placement.is_here = True
            elif reason := rules.reason_to_stay(job):
                self._stay(placement, reason)
            elif 0 < (most := self._most_cores) < job.threads:
                self._stay(placement, f"no device has {job.threads} cores: use --cores {most}")
            super().cached_or_run(job, run, *args)

    def cancel(self) -> None:
        self._mesh.cancel()
        super().cancel()

    def _start(
        self, placement: _Placement, command: str, options: dict[str, Any]
    ) -> Finished | None:
        """Runs a command as a task. Returns `None` if Snakemake should start it here."""
        # Snakemake reads a command's output only to learn the version of an interpreter.
        if placement.is_here or options.get("stdout") == subprocess.PIPE:
            return None
        job = placement.job
        scratch = rules.scratch_of(job)
        scratch.mkdir(parents=True, exist_ok=True)
        try:
            task = rules.task_of(job, command, options, self._granted, self._products, scratch)
            return self._mesh.run(task, self._failed_on.setdefault(job, set()))
        except MustStay as reason:
            why = str(reason)
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
        self._stay(placement, why)
        return None

    def _stay(self, placement: _Placement, reason: str) -> None:
        self._say_stays(placement.job, reason)
        placement.is_here = True
        placement.cores.enter_context(self._own_cores.taken(placement.job.threads))
        self._mesh.raise_if_cancelled()

    def _say_stays(self, job: Any, reason: str) -> None:
        message = f"rule {job.rule.name} runs on this computer: {reason}"
        self._say_once(message, key=f"stays {job.rule.name}")

    def _say_once(self, message: str, key: str = "") -> None:
        if (key or message) not in self._said:
            self._said.add(key or message)
            self.logger.warning(f"pocketmesh: {message}")


class _Cores:
    """Keeps the jobs that stay here within `--local-cores`, since `--jobs` counts other devices."""

    def __init__(self, count: int) -> None:
        self.count = count
        self._free = count
        self._changed = threading.Condition()

    @contextmanager
    def taken(self, threads: int) -> Iterator[None]:
        cores = min(threads, self.count)
        with self._changed:
            self._changed.wait_for(lambda: self._free >= cores)
            self._free -= cores
        try:
            yield
        finally:
            with self._changed:
                self._free += cores
                self._changed.notify_all()
