"""Real daemons for the tests. `POCKETMESH` names the binary."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from devices import Devices

from pocketmesh import ApiError, Client, Executor

BINARY = os.environ["POCKETMESH"]
PROJECT = Path(__file__).parents[1]
GUESTS = PROJECT / "../guests/wasm"


@contextmanager
def running(*args: str | Path, stop: int = signal.SIGTERM) -> Iterator[str]:
    """Runs a command that serves until it is stopped. Yields the line that says it is ready."""
    with subprocess.Popen([BINARY, "--json", *args], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield process.stdout.readline()
        finally:
            process.send_signal(stop)


@contextmanager
def lone_daemon(folder: Path, stop: int = signal.SIGTERM) -> Iterator[Client]:
    """Runs a daemon that has no peers."""
    if not folder.exists():
        subprocess.run([BINARY, "--data-dir", folder, "init", "--network", "lone"], check=True)
    listen = ["--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]
    with running("--data-dir", folder, "daemon", *listen, stop=stop):
        yield Client(folder)


@contextmanager
def running_testnet(folder: Path, *args: str) -> Iterator[Path]:
    """Runs four peers. Yields the data folder of the first."""
    with running("testnet", "--peers", "4", "--dir", folder, *args) as line:
        yield Path(json.loads(line)["peers"][0]["data_dir"])


def cli(folder: Path, *args: str | Path) -> str:
    return subprocess.check_output([BINARY, "--data-dir", folder, *args], text=True)


def python(*args):
    """Runs a user's script, which must succeed."""
    ran = subprocess.run([sys.executable, "-B", *args], capture_output=True, text=True, timeout=600)
    assert ran.returncode == 0, ran.stderr
    return ran


def examples(page, *, native):
    """The blocks of Python on a page that need native tasks, or the others."""
    text = (PROJECT / f"../../{page}.md").read_text()
    blocks = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    blocks = [block for block in blocks if ("native=True" in block) == native]
    assert blocks
    return blocks


def until(condition):
    """Waits until it returns something, and returns that."""
    deadline = time.monotonic() + 300
    while not (found := condition()):
        assert time.monotonic() < deadline, "it never happened"
        time.sleep(0.05)
    return found


def add_models(folder: Path) -> None:
    """Adds the models `chat` and `vectors`. `cargo test` builds the example that makes them."""
    made = folder.parent
    subprocess.run([Path(BINARY).parent / "examples/made", made], check=True)
    cli(folder, "model", "add", os.getenv("CHAT_MODEL", made / "llama.gguf"), "--name", "chat")
    cli(folder, "model", "add", os.getenv("EMBED_MODEL", made / "bert.gguf"), "--name", "vectors")


def read(folder: Path, name: str) -> str:
    return (folder / name).read_text().strip()


@pytest.fixture(scope="session")
def data_dir(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The data folder of one peer in a testnet."""
    # Otherwise each of the four peers would compile these runtimes, all at the same time.
    script = tmp_path_factory.mktemp("runtimes") / "warm.py"
    for source in ("pass", "import numpy"):
        script.write_text(source)
        subprocess.run([BINARY, "--quiet", "exec", script], check=True)
    with running_testnet(tmp_path_factory.mktemp("net")) as folder:
        yield folder


@pytest.fixture(scope="session")
def alone(tmp_path_factory):
    """The data folder of a daemon without peers."""
    folder = tmp_path_factory.mktemp("alone") / "daemon"
    with lone_daemon(folder):
        yield folder


@pytest.fixture(scope="session")
def devices():
    with Devices(BINARY) as devices:
        devices.offer_packages(
            "scikit-learn", "pandas", "dask", "mpmath", "-c", PROJECT / "requirements.txt"
        )
        yield devices


@pytest.fixture(scope="session")
def own(devices):
    """The data folder of a device that allows itself."""
    devices.cli("own", "init", "--network", "lone")
    folder = devices.start("own", "--listen", "/ip4/127.0.0.1/tcp/0")
    with Executor(folder, native=True) as ex, pytest.raises(ApiError, match="native allow self"):
        ex.submit(abs, 1).result()
    devices.cli("own", "native", "allow", "self", "--yes")
    return folder


@pytest.fixture(params=["sandbox", "native"])
def road(request):
    is_native = request.param == "native"
    daemon = request.getfixturevalue("own" if is_native else "data_dir")
    return {"daemon": daemon, "native": is_native}
