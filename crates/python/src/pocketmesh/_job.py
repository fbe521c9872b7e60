"""What goes into a job, and what comes out of it."""

import io
import os
from dataclasses import dataclass, field
from typing import BinaryIO, TypeAlias, TypedDict

from ._errors import WrongResult
from .types import Limits, Report, Verification

Data: TypeAlias = bytes | str | os.PathLike[str]
"""The contents of a file as `bytes`, or its path."""

ENDED = ("complete", "partial", "failed", "stopped")
"""The states of a job that runs no more tasks."""


class Options(TypedDict, total=False):
    """Further fields of `types.SubmitJob`, which are passed on as they are."""

    name: str
    """A name for people. The default is the program's file name."""
    input_name: str
    """Each task also finds its input under this name in /in, and `{input}` becomes that path."""
    ok_codes: list[int]
    """The exit codes that count as success."""
    limits: Limits
    verification: Verification
    answer_risk: float
    """Checks the job as a whole, with at most this chance that colluders change any result."""
    max_price: int
    """In nano-credits per gigafuel."""
    per_gib: int
    """The pay for each GiB that a task moves, in nano-credits."""
    budget: str
    """The most that the job may cost: atto-credits, in decimal digits."""
    deadline_ms: int
    """After this time, the job ends with the results that are final."""
    max_failures: int
    """The job stops once so many of its tasks have failed."""
    mesh: bool
    """Whether other peers run all tasks, even if this device could do so within a minute."""
    fleet_only: bool
    """Whether only this device and its fleet may run tasks, so that no stranger sees the job."""
    trusted_only: bool
    """Whether only these and the devices that you trust may. It overrides `jobs.fleet_only`."""
    check_trusted: bool
    """Whether the results of trusted devices are checked like those of strangers."""


@dataclass(frozen=True)
class Result:
    """The result of a job."""

    stdout: bytes
    """The standard output of all tasks in task order, or that of the reduce program."""
    report: Report = field(repr=False)
    """Who worked, how the results were checked, and what they cost."""


def refuse_retractions(report: Report) -> None:
    if (retracted := report.get("retracted")) and retracted["handed_out"]:
        error = WrongResult(retracted["handed_out_tasks"])
        error.add_note(
            f"{retracted['handed_out']} outputs that were fetched while job {report['job'][:8]} "
            "ran were wrong. `result(partial=True)` returns the corrected ones"
        )
        raise error


def open_data(data: Data) -> BinaryIO:
    return io.BytesIO(data) if isinstance(data, bytes) else open(data, "rb")


def name_of(data: Data, default: str) -> str:
    return default if isinstance(data, bytes) else os.path.basename(data)
