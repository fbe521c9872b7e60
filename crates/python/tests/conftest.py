"""Real daemons for the tests. `POCKETMESH` names the binary."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from daemons import Daemon, testnet
from devices import Devices

from pocketmesh import ApiError, Client, Executor

BINARY = os.environ["POCKETMESH"]
PROJECT = Path(__file__).parents[1]
GUESTS = PROJECT / "../guests/wasm"


@contextmanager
def lone_daemon(folder: Path, stop: int = signal.SIGTERM) -> Iterator[Client]:
    """Runs a daemon that has no peers."""
    with ExitStack() as stack:
        Daemon(stack, BINARY, folder).init("lone").launch_on_loopback(stop=stop)
        yield Client(folder)


@contextmanager
def running_testnet(folder: Path) -> Iterator[Path]:
    """Runs four peers. Yields the data folder of the first."""
    with testnet(BINARY, "--peers", 4, "--dir", folder) as homes:
        yield homes[0]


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
    own = devices.add("own").init("lone").launch_on_loopback("--dedicated")
    with Executor(own.home, native=True) as ex, pytest.raises(ApiError, match="native allow self"):
        ex.submit(abs, 1).result()
    own.cli("native", "allow", "self", "--yes")
    return own.home


@pytest.fixture(params=["sandbox", "native"])
def road(request):
    is_native = request.param == "native"
    daemon = request.getfixturevalue("own" if is_native else "data_dir")
    return {"daemon": daemon, "native": is_native}
