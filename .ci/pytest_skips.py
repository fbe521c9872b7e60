"""A plugin of pytest that fails a skipped test, or file of tests, unless `skip` allows it."""

import subprocess
from collections.abc import Generator
from pathlib import Path

import pytest

Report = pytest.TestReport | pytest.CollectReport


def judged(report: Report) -> Report:
    if report.skipped and isinstance(report.longrepr, tuple):
        _file, _line, message = report.longrepr
        command = [str(Path(__file__).with_name("skip")), message.removeprefix("Skipped: ")]
        ran = subprocess.run(command, capture_output=True, text=True)
        if ran.returncode:
            report.outcome = "failed"
            report.longrepr = ran.stderr
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, Report, Report]:
    return judged((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report() -> Generator[None, Report, Report]:
    return judged((yield))
