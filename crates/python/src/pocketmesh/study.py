"""The researcher's commands of `pocketmesh study`, as functions. specs/guides/studies.md.

Progress goes to `sys.stderr`. `output` is a new folder for the model or table, and the plot.
"""

import json
import os
import subprocess
import sys
import tempfile
from typing import cast

from ._binary import find_binary
from ._errors import DaemonUnavailable, Error
from .types import OwnStudy, Studies, StudyReport

__all__ = ["Incomplete", "new", "run", "status", "trial"]

_Path = str | os.PathLike[str]
_PARTIAL, _NO_DAEMON = 3, 4


class Incomplete(Error):
    """A round has no sum, or a fit has not converged. `report` and the folder have the rest."""

    def __init__(self, message: str, report: StudyReport) -> None:
        super().__init__(message)
        self.report = report


def trial(
    file: _Path,
    sample: _Path,
    *,
    holders: int | None = None,
    person: str | None = None,
    runs: int | None = None,
    seed: int | None = None,
    output: _Path | None = None,
    data_dir: _Path | None = None,
) -> StudyReport:
    """Runs a study here on sample data, with the real noise: `study try`."""
    return cast(
        StudyReport,
        _call(
            "try",
            file,
            sample,
            holders=holders,
            person=person,
            runs=runs,
            seed=seed,
            output=output,
            data_dir=data_dir,
        ),
    )


def new(file: _Path, *, data_dir: _Path | None = None) -> OwnStudy:
    """Opens a study. Its holders need the `invitation`."""
    return cast(OwnStudy, _call("new", file, data_dir=data_dir))


def run(name: str, *, output: _Path | None = None, data_dir: _Path | None = None) -> StudyReport:
    """Runs its rounds, and waits for them. They go on if this is interrupted."""
    return cast(StudyReport, _call("run", name, output=output, data_dir=data_dir))


def status(name: str, *, data_dir: _Path | None = None) -> OwnStudy:
    """Its holders, and its report so far."""
    for study in cast(Studies, _call("status", name, data_dir=data_dir))["own"]:
        return study
    raise Error(f"`{name}` is another researcher's study")


def _call(verb: str, *args: _Path, **options: _Path | int | None) -> object:
    binary = find_binary()
    if binary is None:
        raise Error("put the binary `pocketmesh` on the PATH")
    command: list[_Path] = [binary, "study", verb, "--json"]
    for key, value in options.items():
        if value is not None:
            command += [
                "--" + key.replace("_", "-"),
                str(value) if isinstance(value, int) else value,
            ]
    line = ""
    with tempfile.TemporaryFile() as result:
        with subprocess.Popen(
            [*command, "--", *args], stdout=result, stderr=subprocess.PIPE, encoding="utf-8"
        ) as process:
            try:
                for line in process.stderr or ():
                    if line.startswith("error: "):
                        line = line.removeprefix("error: ") + "".join(process.stderr or ())
                    else:
                        sys.stderr.write(line)
            except BaseException:
                process.kill()
                raise
        result.seek(0)
        if process.returncode == _PARTIAL:
            why = "a round has given no sum, or the fit has not converged"
            raise Incomplete(why, json.load(result))
        if process.returncode:
            raise (DaemonUnavailable if process.returncode == _NO_DAEMON else Error)(line.strip())
        return json.load(result)
