"""Runs programs that are on the path."""

import subprocess
from pathlib import Path


def pocketmesh(*args: str | Path, text: str = "") -> str:
    command = ["pocketmesh", "-q", *map(str, args)]
    ended = subprocess.run(command, input=text, capture_output=True, errors="replace")
    # A text that is cut gives 3. For `run`, that is a failed task, which must not be timed.
    assert ended.returncode in ((0,) if args[0] == "run" else (0, 3)), ended.stderr
    return ended.stdout


def output(*command: str) -> str:
    ended = subprocess.run(command, capture_output=True, errors="replace")
    assert ended.returncode == 0, ended.stderr[-2000:]
    return ended.stdout
