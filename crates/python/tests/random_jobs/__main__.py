"""Runs random jobs through real daemons, and as plain local processes.

Both must give the same bytes. Ours may fail instead only where the job's generator expects it, and
must then name the cause. A seed decides a job and its shortages, but not how they fall in time.
"""

import argparse
import logging
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from random import Random
from threading import Event

from daemons import PATIENCE_S, run

from . import calls, commands, folders, native_folders, shortages, thresholds
from .job import Files, Job, write
from .mesh import Mesh

WEIGHTS = {
    commands.plain: 25,
    commands.copy: 15,
    commands.many_parts: 5,
    commands.reduction: 15,
    commands.steps: 8,
    commands.shared_folder: 6,
    commands.written_files: 5,
    commands.seeded_by_clock: 4,
    commands.failing_task: 3,
    commands.script: 2,
    commands.rows: 6,
    folders.in_folder: 14,
    calls.with_state: 9,
    calls.with_generator: 2,
}
THRESHOLD_EVERY = 5
NATIVE_FOLDER_EVERY = 8
BLAME = r"returned a wrong result|withheld|(?i:caught)"


class Fault(Exception):
    """The job has neither given the right result, nor failed as it may."""


def draw(seed: int, *, small_disks: bool) -> Job:
    """Each thousand seeds meet every threshold once."""
    sized = thresholds.SMALL if small_disks else thresholds.SMALL + thresholds.LARGE
    rng = Random(seed)
    turn, rest = divmod(seed % 1000, THRESHOLD_EVERY)
    if rest == 0 and turn < len(sized):
        return sized[turn](rng)
    if seed % NATIVE_FOLDER_EVERY == 1:
        return native_folders.in_folder(rng)
    return rng.choices(list(WEIGHTS), list(WEIGHTS.values()))[0](rng)


class Trial:
    """One job, on both sides."""

    def __init__(self, options: argparse.Namespace, mesh: Mesh, seed: int) -> None:
        self.options = options
        self.mesh = mesh
        self.seed = seed
        self.job = draw(seed, small_disks=mesh.small_disks)
        self.submitter = mesh.submitter(native=self.job.native, lent=self.job.lent)
        self.folder = mesh.scratch / str(seed)
        self.refusals = 0

    @property
    def name(self) -> str:
        return f"seed-{self.seed}-try-{self.refusals}"

    def judge(self) -> str:
        """Returns how the job has ended. Raises `Fault`."""
        ran = self.run_amid_shortages() if self.options.shortages else self.run_ours()
        said = ran.stderr.decode(errors="replace")
        if blame := re.search(f".*({BLAME}).*", said):
            raise Fault(f"an honest peer is blamed: {blame[0]}")
        if ran.returncode:
            message = failure_in(said).replace(str(self.folder), "")
            if self.job.may_fail and re.search(self.job.may_fail, message):
                return "failed with its cause"
            raise Fault(f"it exits with {ran.returncode}:\n{said[-1500:]}")
        write(self.folder / "local", self.job.files)
        self.job.prepare(self.folder / "local")
        right = self.job.run_locally(self.mesh, self.folder / "local")
        if right is None:
            raise Fault("it succeeds, although it has no right result")
        compare(self.job.result(self.folder / "ours", ran.stdout), right)
        return "gave the same bytes" + " after a refusal" * bool(self.refusals)

    def run_ours(self) -> subprocess.CompletedProcess[bytes]:
        folder = self.folder / "ours"
        shutil.rmtree(folder, ignore_errors=True)
        write(folder, self.job.files)
        # The commands of the native device run as its user.
        folder.chmod(0o777)
        self.job.prepare(folder)
        command = self.job.command(self.mesh, folder, self.name)
        logging.info("%s: %s", self.name, shlex.join(map(str, command)))
        patience = self.options.patience
        try:
            return run(*command, code=None, cwd=folder, text=False, input=b"", timeout=patience)
        except subprocess.TimeoutExpired as late:
            said = (late.stderr or b"").decode(errors="replace")
            raise Fault(f"it has not ended after {patience} s:\n{said[-1500:]}") from None

    def run_amid_shortages(self) -> subprocess.CompletedProcess[bytes]:
        """Submits a job again if it was refused. One that was accepted gets no second chance."""
        rng = Random(f"shortages {self.seed}")
        ended = Event()
        with ThreadPoolExecutor(1) as pool:
            causing = pool.submit(shortages.cause, rng, self.mesh, self.submitter, ended)
            try:
                ran = self.run_ours()
            finally:
                ended.set()
                causing.result()
        if not ran.returncode:
            return ran
        with shortages.none_at(self.submitter):
            deadline = time.monotonic() + self.options.patience
            while self.is_refused(ran) and time.monotonic() < deadline:
                # The daemon sees only at its next look that the shortage is over.
                time.sleep(1)
                self.refusals += 1
                ran = self.run_ours()
        return ran

    def is_refused(self, ran: subprocess.CompletedProcess[bytes]) -> bool:
        if not ran.returncode or not re.search(shortages.CAUSES, ran.stderr.decode()):
            return False
        jobs = self.mesh.ask(self.submitter, "job", "list")
        states = [job["state"] for job in jobs if job["name"] == self.name]
        return len(states) < self.job.submissions and set(states) <= {"complete"}


def failure_in(said: str) -> str:
    """Leaves out progress and tracebacks, whose words may happen to be those of a cause."""
    of_devices = re.findall(r"(?m)^pocketmesh on .*\n", said)
    end = re.split(r"(?m)^(?:error:|partial:|  File .*\n(?:    .*\n)*)", said)[-1]
    return "".join([*of_devices, end])


def compare(ours: Files, right: Files) -> None:
    for name in sorted(ours.keys() | right.keys()):
        if name not in ours or name not in right:
            raise Fault(f"only {'ours' if name in ours else 'the local run'} has {name}")
        if ours[name] != right[name]:
            at = max(0, len(os.path.commonprefix([ours[name], right[name]])) - 40)
            shown = [
                f"{len(side[name])} bytes, {side[name][at : at + 160]!r}" for side in (ours, right)
            ]
            raise Fault(f"{name} differs; from byte {at}:\nours:  {shown[0]}\nlocal: {shown[1]}")


def try_seed(options: argparse.Namespace, mesh: Mesh, seed: int) -> str:
    mesh.check_daemons()
    trial = Trial(options, mesh, seed)
    try:
        ending = trial.judge()
    except Fault as fault:
        repeat = f"just long random-jobs {seed}{' --shortages' * options.shortages}"
        lines = [f"seed {seed}: {fault}", f"files: {trial.folder}", f"repeat: {repeat}"]
        print("\n".join(lines).replace("\n", "\n    ") + "\n", end="", flush=True)
        return "FAULTY"
    shutil.rmtree(trial.folder)
    return ending


def seeds(text: str) -> range:
    first, _, end = text.partition("..")
    return range(int(first), int(end or int(first) + 1))


def main() -> int:
    parser = argparse.ArgumentParser(prog="random_jobs", description=__doc__)
    parser.add_argument("binary", type=lambda path: Path(path).resolve())
    parser.add_argument("seeds", type=seeds, nargs="+", help="such as 17, or 0..1000")
    parser.add_argument("--shortages", action="store_true", help="with root, disks really fill")
    parser.add_argument("--at-once", type=int, default=4, help="jobs that run side by side")
    parser.add_argument("--patience", type=float, default=PATIENCE_S, help="seconds for a job")
    options = parser.parse_args()

    small_disks = options.shortages and os.geteuid() == 0
    if small_disks and not os.getenv("HAS_OWN_MOUNTS"):
        os.execvp("unshare", ["unshare", "--mount", "env", "HAS_OWN_MOUNTS=1", *sys.orig_argv])

    scratch = Path(tempfile.mkdtemp(prefix="random-jobs-"))
    scratch.chmod(0o755)
    logging.basicConfig(
        filename=scratch / "test.log", format="%(asctime)s %(message)s", level="INFO"
    )
    with Mesh(options.binary, scratch, small_disks=small_disks) as mesh:
        mesh.start()
        with ThreadPoolExecutor(options.at_once) as pool:
            chosen = sorted(set().union(*options.seeds))
            endings = Counter(pool.map(partial(try_seed, options, mesh), chosen))
        accusations = mesh.accusations()
        counts = ", ".join(f"{count} {ending}" for ending, count in endings.most_common())
        print(*accusations, f"{counts}; workers gave {mesh.results_of_workers()} results", sep="\n")
    if endings["FAULTY"] or accusations:
        print(f"the logs are in {scratch}")
        return 1
    shutil.rmtree(scratch)
    return 0


if __name__ == "__main__":
    sys.exit(main())
