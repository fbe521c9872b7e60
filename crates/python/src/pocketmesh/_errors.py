"""The exceptions of this package."""

from .types import FailedTask, JobDetail


class Error(Exception):
    """The base of all exceptions of this package."""


class DaemonUnavailable(Error):
    """No daemon answers, or it went away in the middle. Its jobs go on when it starts again."""


class ApiError(Error):
    """The daemon refused a request, or failed."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        """For programs: one of `types.Code`, such as `not_found`."""


class JobFailed(Error):
    """A job ended without a complete result."""

    def __init__(self, job: JobDetail) -> None:
        summary = job["summary"]
        super().__init__(f"job {summary['id'][:8]} is {summary['state']}: {summary['message']}")
        self.failed: list[FailedTask] = job["failed"]
        """The first thousand tasks that did not succeed."""
        for task in self.failed[:3]:
            # A task's output is hostile, and `!r` escapes its control characters.
            self.add_note(f"task {task['index']}: {task['exit']}: {task['stderr'][-300:]!r}")
        if summary["state"] != "stopped" or summary["done"]:
            self.add_note("`result(partial=True)` returns the results that there are")


class CannotTravel(Error):
    """Something that a call needs cannot go to the workers, or what it makes cannot come back."""


class TaskFailed(Error):
    """A call neither returned nor raised: it reached a limit, crashed, or its job was stopped."""


class BadResult(Error):
    """What came back is not plain data within the bounds. None of it was used."""


class WrongResult(Error):
    """Calls have returned results that proved wrong later, when their worker was refuted."""

    def __init__(self, calls: list[int]) -> None:
        named = ", ".join(map(str, calls[:10])) + (", …" if len(calls) > 10 else "")
        super().__init__(
            f"{len(calls)} of the results proved wrong after they were returned: run these calls "
            f"again, counted from 0 in the order of their submission: {named}"
        )
        self.calls = calls
        """Their numbers. The executor's first call has 0."""

    def __reduce__(self) -> tuple[type["WrongResult"], tuple[list[int]]]:
        return type(self), (self.calls,)


class RemoteError(Error):
    """A call raised an exception whose type cannot be built here."""


class RemoteTraceback(Error):
    """The `__cause__` of each exception that a call raised: where it happened in the task."""
