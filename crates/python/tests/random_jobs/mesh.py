"""The daemons that run the jobs, and the two builds of their program."""

import json
import os
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from daemons import Daemon, run, until
from devices import Devices

DISK_SIZE = "512M"
ACCUSATIONS = ("refuted", "convicted", "contested", "windows_voided", "turned_away", "proofs")


class Mesh(ExitStack):
    """A requester, two strangers who work for it, and a lone device that runs native tasks."""

    def __init__(self, binary: Path, scratch: Path, *, small_disks: bool) -> None:
        """The logs go to `scratch`. Small disks need root, and a mount namespace."""
        super().__init__()
        self.binary = binary
        self.scratch = scratch
        self.small_disks = small_disks

    def start(self) -> None:
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.tool = self._build("tool")
        self.wasm = self._build("tool.wasm", "--target", "wasm32-wasip1")
        self.requester = self._launch(Daemon(self, self.binary, self.folder / "requester/data"))
        self.workers = [
            self._launch(Daemon(self, self.binary, self.folder / name / "data"), self.requester)
            for name in ("first", "second")
        ]
        self.lone = self._launch(self.enter_context(Devices(self.binary)).add("lone/data"))
        self.lone.cli("native", "allow", "self", "--yes")
        until(lambda: self.requester.status()["peers"] == len(self.workers))

    def submitter(self, *, native: bool) -> Daemon:
        return self.lone if native else self.requester

    def check_daemons(self) -> None:
        for daemon in (self.requester, *self.workers, self.lone):
            assert daemon.process.poll() is None, f"a daemon has ended: {self._log_of(daemon)}"

    def ask(self, daemon: Daemon, *command: str) -> Any:
        """Waits for a daemon that restarts."""

        def answer() -> str | None:
            self.check_daemons()
            ran = daemon.cli("--json", *command, code=None)
            return None if ran.returncode else ran.stdout

        return json.loads(until(answer))

    def accusations(self) -> list[str]:
        """All peers are honest, so each of these is false."""
        return [
            f"{daemon.home.parent.name} says of {known['peer']}: {kind} = {known[kind]}"
            for daemon in (self.requester, *self.workers)
            for known in self.ask(daemon, "reputation", "list")
            for kind in ACCUSATIONS
            if known[kind]
        ]

    def results_of_workers(self) -> int:
        return sum(known["accepted"] for known in self.ask(self.requester, "reputation", "list"))

    def _log_of(self, daemon: Daemon) -> Path:
        return self.scratch / f"{daemon.home.parent.name}.log"

    def _build(self, name: str, *flags: str) -> Path:
        built = self.folder / name
        options = ["--edition=2024", "-Copt-level=1", "-Cstrip=symbols", "-Cpanic=abort", *flags]
        run("rustc", *options, "tool.rs", "-o", built, cwd=Path(__file__).parent)
        return built

    def _launch(self, daemon: Daemon, near: Daemon | None = None) -> Daemon:
        disk = daemon.home.parent
        disk.mkdir()
        if self.small_disks:
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", "tmpfs", disk)
            daemon.stack.callback(run, "umount", "--lazy", disk)
        os.chown(disk, disk.parent.stat().st_uid, -1)
        with open(self._log_of(daemon), "wb") as log:
            return daemon.init("random").launch_on_loopback("--dedicated", near=near, stderr=log)
