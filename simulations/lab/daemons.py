"""Starts real daemons for all tests and benchmarks in Python.

Each folder that needs this file has a symbolic link to it, so scripts run without a PYTHONPATH.
Every process belongs to an `ExitStack`, and ends when that closes.
"""

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from subprocess import PIPE, CompletedProcess, Popen
from typing import Any, Self, TypeVar

# Only ends a test that would hang.
PATIENCE_S = 600
NOBODY = 65534
T = TypeVar("T")


def run(*args: object, code: int | None = 0, **options: Any) -> CompletedProcess[Any]:
    """Without a terminal, so that nothing can ask. `code=None` accepts every exit code."""
    options = {"capture_output": True, "text": True, "input": "", "timeout": PATIENCE_S, **options}
    ran = subprocess.run(list(map(str, args)), start_new_session=True, **options)
    assert code in (None, ran.returncode), f"{ran.returncode}: {ran.stdout}{ran.stderr}"
    return ran


def spawn(
    stack: ExitStack, *args: object, stop: int = signal.SIGTERM, **options: Any
) -> Popen[bytes]:
    process = stack.enter_context(Popen(list(map(str, args)), stdout=PIPE, **options))
    stack.callback(process.send_signal, stop)
    return process


def wait_until_ready(process: Popen[bytes]) -> Any:
    """Returns the JSON that a daemon or a testnet prints once it listens."""
    line = process.stdout and process.stdout.readline()
    assert line, f"{process.args!r} does not start"
    return json.loads(line)


def until(holds: Callable[[], T], patience: float = PATIENCE_S) -> T:
    began = time.monotonic()
    while not (found := holds()):
        waited = time.monotonic() - began
        assert waited < patience, "waited in vain"
        # Most questions start a process, so a long wait asks less often.
        time.sleep(min(0.05 + waited / 10, 2))
    return found


@contextmanager
def testnet(binary: str | Path, *flags: object) -> Iterator[list[Path]]:
    """Runs `pocketmesh testnet`, and yields the data folders of its peers."""
    with ExitStack() as stack:
        ready = wait_until_ready(spawn(stack, binary, "--json", "testnet", *flags))
        yield [Path(it["data_dir"]) for it in ready["peers"]]


def unprivileged(binary: str, folder: Path) -> list[str]:
    """Root may not run native tasks, so its daemons need another user, who gets this folder.

    Copies the binary to `folder/pocketmesh`, and returns a wrapper that ends in `env` variables.
    """
    shutil.copy(shutil.which(binary) or binary, folder / "pocketmesh")
    shutil.copy(shutil.which("uv") or "uv", folder)
    env = ["env", f"--chdir={folder}", f"XDG_CACHE_HOME={folder}/cache"]
    if os.geteuid() != 0:
        return env
    os.chown(folder, NOBODY, NOBODY)
    user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    return [*user, *env, f"HOME={folder}", "PATH=/usr/bin:/usr/sbin:/bin:/sbin"]


class Daemon:
    """A data folder, its daemon, and the commands of its owner. `wrapper` precedes each."""

    def __init__(
        self, stack: ExitStack, binary: str | Path, home: Path, wrapper: Sequence[str] = ()
    ) -> None:
        self.stack = stack
        self.binary = binary
        self.home = home
        self.wrapper = wrapper

    def command(self, *args: object) -> list[object]:
        return [*self.wrapper, self.binary, "--data-dir", self.home, *args]

    def cli(self, *args: object, **options: Any) -> CompletedProcess[Any]:
        return run(*self.command(*args), **options)

    def json(self, *args: object, **options: Any) -> Any:
        return json.loads(self.cli("--json", *args, **options).stdout)

    def set(self, key: str, value: object) -> None:
        self.cli("config", "set", key, value if isinstance(value, str) else json.dumps(value))

    def status(self) -> Any:
        return self.json("status")

    def init(self, network: str, *flags: str) -> Self:
        """Keeps an existing folder, such as an unpacked fixture."""
        args = ["id"] if self.home.exists() else ["init", "--network", network, *flags]
        self.id: str = self.json(*args)["peer"]
        return self

    def launch(self, *flags: str, wrapper: Sequence[str] = (), **options: Any) -> Self:
        """Returns when the daemon listens. The options are those of `spawn`."""
        command = self.command("--json", "daemon", *flags)
        self.process = spawn(self.stack, *wrapper, *command, **options)
        self.ready = wait_until_ready(self.process)
        return self

    def launch_on_loopback(
        self, *flags: str, near: "Daemon | None" = None, port: int = 0, **options: Any
    ) -> Self:
        """It finds other peers only through `near`."""
        listen = ["--no-mdns", "--listen", f"/ip4/127.0.0.1/tcp/{port}"]
        bootstrap = ["--bootstrap", near.ready["addresses"][0]] if near else []
        return self.launch(*listen, *bootstrap, *flags, **options)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE_S)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def init_storage(self, keepers: Sequence["Daemon"]) -> str:
        """Creates a storage that these friends keep, and returns its words."""
        for keeper in keepers:
            keeper.cli("keep", "space", "20GiB")
            keeper.cli("keep", "allow", self.id)
        # The number of candidates decides the code.
        until(lambda: self.status()["peers"] >= len(keepers))
        return str(self.json("storage", "init")["words"])
