"""Asks once whether other devices may read the working folder."""

import sys
from pathlib import Path

QUESTION = """\
pocketmesh: may the devices that run your jobs read {folder}, except for hidden files?
Otherwise they get only declared inputs, and a job that needs more runs on this computer. [y/N] """


def may_send_working_folder() -> bool:
    """Without a terminal or an earlier answer, they may not."""
    folder = Path.cwd()
    if Path.home().resolve().is_relative_to(folder):
        return False
    # The answer names its folder, so that a copy of the project does not bring one along.
    file = Path(".snakemake/pocketmesh-consent")
    answers = {f"yes {folder}": True, f"no {folder}": False}
    earlier = file.read_text(errors="surrogateescape") if file.is_file() else ""
    if earlier in answers:
        return answers[earlier]
    if not (sys.stdin and sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    print(QUESTION.format(folder=folder), end="", file=sys.stderr, flush=True)
    agrees = sys.stdin.readline().strip().lower() in ("y", "yes")
    file.write_text(f"{'yes' if agrees else 'no'} {folder}", errors="surrogateescape")
    return agrees
