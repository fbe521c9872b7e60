"""Has the daemon fetch or compile a runtime, and shows how far that is."""

import contextlib
import threading
import time

from tqdm import tqdm

from .._errors import Error
from .daemon import Daemon
from .display import say

_PROGRESS_SECONDS = 0.5
_BAR = "{percentage:3.0f}%|{bar}| {elapsed}, about {remaining} left"
_LOG_PERCENT = 25
"""Without a bar, each such step is a line."""


def compile_runtime(daemon: Daemon, program: str, name: str, has_bar: bool) -> None:
    body = {"program": program}
    if daemon.patiently(lambda client: client.post("/v1/programs/check", body))["compiled"]:
        return
    say(f"preparing {name}, once for this device")
    began = time.monotonic()
    done = threading.Event()
    follower = threading.Thread(target=_follow, args=(daemon, program, done, has_bar), daemon=True)
    follower.start()
    try:
        daemon.patiently(lambda client: client.post("/v1/programs/compile", body))
    finally:
        done.set()
        follower.join()
    say(f"ready after {time.monotonic() - began:.0f} s")


def _follow(daemon: Daemon, program: str, done: threading.Event, has_bar: bool) -> None:
    shown = 0
    bar = tqdm(total=100, bar_format=_BAR, smoothing=0, leave=False, disable=not has_bar)
    # The caller's own request reports a failure.
    with bar, contextlib.suppress(Error):
        while not done.wait(_PROGRESS_SECONDS):
            rows = daemon.client.get("/v1/programs/compiling")
            percent = max([shown, *(row["percent"] for row in rows if row["program"] == program)])
            if not has_bar and percent // _LOG_PERCENT > shown // _LOG_PERCENT:
                say(f"prepared {percent} %")
            bar.update(percent - shown)
            shown = percent
