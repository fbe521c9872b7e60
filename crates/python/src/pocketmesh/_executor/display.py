"""What an executor tells its user: progress, what leaves the device, and what tasks print."""

import functools
import logging
import re
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from tqdm import tqdm

from ..types import JobDetail, JobSummary, Report

_GAIN_FROM_MS = 60_000
"""Nobody expects a gain of a shorter job, unless it has hired strangers."""

_log = logging.getLogger("pocketmesh")

# All control characters but tab and line feed, marks that reverse text, and what has no UTF-8.
_UNPRINTABLE = re.compile("[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")

_disclosed: set[tuple[str, str, str]] = set()


def is_notebook() -> bool:
    """Other programs import IPython too, but only a notebook has a kernel."""
    ipython = sys.modules.get("IPython")
    return ipython is not None and hasattr(ipython.get_ipython(), "kernel")


def is_watched() -> bool:
    """Whether a person sees standard error, so that a bar makes sense."""
    return is_notebook() or bool(sys.stderr and sys.stderr.isatty())


def printable(text: str) -> str:
    """Escapes what a terminal would obey."""
    return _UNPRINTABLE.sub(lambda found: ascii(found[0])[1:-1], text)


def say(message: str) -> None:
    """Warnings reach standard error even if the program has not set up logging."""
    with tqdm.external_write_mode(file=sys.stderr, nolock=True):
        _log.warning("pocketmesh: %s", printable(message))


@functools.cache
def say_once(message: str) -> None:
    say(message)


def say_gain(job: JobSummary) -> None:
    """Says what other devices have gained for a job that has ended."""
    alone_ms = job.get("alone_ms") or 0
    matters = job["regime"] in ("middle", "big") or alone_ms >= _GAIN_FROM_MS
    if not (alone_ms and matters) or job["finished"] is None:
        return
    took = tqdm.format_interval((job["finished"] - job["created"]) / 1000)
    alone = tqdm.format_interval(alone_ms / 1000)
    repeated = max(0, 1 - job["tasks"] / (job["executions"] + job["own_runs"]))
    if native_ms := job.get("native_ms"):
        alone += (
            f", or {tqdm.format_interval(native_ms / 1000)} in a native process pool, assuming "
            f"the sandbox's typical slowdown of {alone_ms / native_ms:.1f}"
        )
    say(
        f"`{job['name']}` took {took}, alone about {alone}; {repeated:.0%} of the runs were "
        f"checks or repeats. See `pocketmesh job describe {job['id'][:8]}`"
    )


def say_checks(job: JobSummary, about: JobDetail | Report) -> None:
    """Says how many results of a job ran only once, or how likely it is that any is wrong."""
    if risk := about["promise"].get("answer_risk"):
        say(
            f"every result of `{job['name']}` from outside your fleet ran at least twice; the "
            f"chance that colluders changed any is at most {100 * risk:.2g}%"
        )
    # A loop of single calls at a trusted device would get this line after each.
    elif (ran_once := about["cost"].get("ran_once")) and job["tasks"] > 1:
        advice = "" if job["regime"] == "replicas" else "; `answer_risk=` checks all"
        say(
            f"{ran_once} of the {job['tasks']} tasks of `{job['name']}` ran only once, outside "
            f"your fleet{advice}"
        )


def say_findings(job: JobSummary) -> None:
    for finding in (*job.get("suspensions", ()), *job.get("warnings", ())):
        say_once(f"{finding['text']}: {finding['remedy']}")


def say_unchecked(names: Iterable[str]) -> None:
    say(f"the results of {', '.join(sorted(names))} were not checked, because you trust them")


def echo(stdout: str, stderr: str) -> None:
    """Passes on what calls have printed."""
    for text, stream in ((stdout, sys.stdout), (stderr, sys.stderr)):
        if text:
            encoding = getattr(stream, "encoding", None) or "utf-8"
            fitting = printable(text).encode(encoding, "backslashreplace").decode(encoding)
            tqdm.write(fitting, stream, end="")


def disclose(audience: str, leaving: Mapping[str, Iterable[str]]) -> None:
    """Names what is about to leave the device, unless this process has already done so."""
    lines = {}
    for kind, names in leaving.items():
        fresh = sorted(name for name in names if (audience, kind, name) not in _disclosed)
        _disclosed.update((audience, kind, name) for name in fresh)
        if fresh:
            lines[kind] = f"  {kind:<10} {', '.join(fresh)}"
    # That a further function leaves surprises nobody. What it takes along may.
    if set(lines) - {"code"}:
        say("\n".join([audience, *lines.values()]))


class Progress:
    """One bar for all calls that are under way."""

    def __init__(self, is_shown: bool) -> None:
        self._is_shown = is_shown
        self._bar: Any = None

    def expect(self, name: str, calls: int) -> None:
        if self._bar is not None:
            self._bar.total += calls
        elif self._is_shown:
            self._bar = tqdm(
                desc=printable(name), total=calls, unit=" calls", delay=0.5, miniters=0, smoothing=0
            )

    def advance(self, calls: int) -> None:
        """With 0, only the time advances."""
        if self._bar is not None:
            self._bar.update(calls)
            if self._bar.n >= self._bar.total:
                self.close()

    def close(self) -> None:
        if self._bar is not None:
            self._bar.close()
            self._bar = None
