"""The daemons that run the jobs, and the two builds of their program."""

import json
import os
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from daemons import Daemon, run, until
from devices import Devices

from pocketmesh import Client

DISK_SIZE = "512M"
ACCUSATIONS = ("refuted", "convicted", "contested", "windows_voided", "turned_away", "proofs")


class Mesh(ExitStack):
    """A requester, and two strangers who work for it.

    Apart from them, a lone device runs native tasks: its own, and those of a borrower.
    """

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
        devices = self.enter_context(Devices(self.binary))
        self.lone = self._launch(devices.add("lone/data"))
        self.lone.cli("native", "allow", "self", "--yes")
        self.borrower = self._launch(devices.add("borrower/data"), self.lone)
        self.lone.cli("lend", self.borrower.id, "--yes")
        self.borrower.cli("trust", self.lone.id)
        until(lambda: Client(self.borrower.home).get("/v1/native")["lent_slots"])
        until(lambda: self.requester.status()["peers"] == len(self.workers))

    def submitter(self, *, native: bool, lent: bool = False) -> Daemon:
        if not native:
            return self.requester
        return self.borrower if lent else self.lone

    def native_command(self, folder: Path, *, lent: bool = False) -> list[object]:
        """`pocketmesh` in `folder`, as the user of a native device."""
        device = self.submitter(native=True, lent=lent)
        wrapper = [*device.wrapper, "env", f"--chdir={folder}"]
        return [*wrapper, device.binary, "--data-dir", device.home]

    def check_daemons(self) -> None:
        for daemon in (self.requester, *self.workers, self.lone, self.borrower):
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
