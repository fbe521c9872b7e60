"""Times the storage beside three nodes of Garage, in turns, with rclone as the client of both.

Both keep three copies, and count a write as safe when two nodes have it. Garage runs twice: with
syncs, as we do, and with its defaults, which do not sync. Each turn gets new nodes, and compares
what it reads. It needs `pocketmesh`, `garage` and `rclone` on the path.
specs/performance.md has the method.
"""

import argparse
import json
import os
import re
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from math import ceil
from pathlib import Path
from signal import SIGKILL
from typing import Any

from daemons import Daemon, spawn, until

MIB = 1 << 20
NODES = 3
BUCKET = "mesh:bench"
# Without the client's own hashing and extra requests, the servers decide the time.
RCLONE = """rclone --config= --quiet --retries=1 --transfers=32 --s3-chunk-size=16M
    --s3-no-check-bucket --s3-no-head --s3-disable-checksum --ignore-checksum --use-server-modtime
    --s3-use-unsigned-payload=true""".split()
# Larger blocks need fewer syncs, and random data does not compress.
GARAGE_TUNED = {
    "data_fsync": True,
    "metadata_fsync": True,
    "block_size": "10M",
    "compression_level": "none",
}

Figures = dict[str, float]


def run(*args: str | Path, **options: Any) -> str:
    return str(subprocess.check_output(args, text=True, **options))


@contextmanager
def timed(figures: Figures, name: str) -> Iterator[None]:
    # Otherwise a node's sync would also wait for the files of the step before.
    os.sync()
    began = time.perf_counter()
    yield
    figures[name] = round(time.perf_counter() - began, 3)


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


class System:
    """Nodes that end, and lose their folders, when `stack` closes."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.nodes = [self.folder / str(index) for index in range(NODES)]
        self.env = {"PATH": os.environ["PATH"], "RUST_LOG": "error"}

    def connect(self, endpoint: str, access_key: str, secret_key: str) -> None:
        remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": endpoint}
        remote |= {"ACCESS_KEY_ID": access_key, "SECRET_ACCESS_KEY": secret_key}
        self.env |= {f"RCLONE_CONFIG_MESH_{name}": value for name, value in remote.items()}
        run(*RCLONE, "--s3-no-check-bucket=false", "mkdir", BUCKET, env=self.env)
        self.sync()

    def sync(self) -> None:
        """Waits until all answered writes are safe."""

    def disk_bytes(self) -> int:
        return sum(path.stat().st_blocks * 512 for node in self.nodes for path in node.rglob("*"))


class Mesh(System):
    """An owner and its keepers."""

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.owner = self.start(self.folder / "owner")
        self.keepers = [self.start(node, self.owner) for node in self.nodes]
        self.words = self.owner.init_storage(self.keepers)

    def start(self, home: Path, near: Daemon | None = None) -> Daemon:
        daemon = Daemon(self.stack, "pocketmesh", home).init("bench")
        return daemon.launch_on_loopback("-q", near=near, stop=SIGKILL, env=self.env)

    def sync(self) -> None:
        self.owner.cli("storage", "sync", timeout=None)


class Pocketmesh(Mesh):
    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.connect(**self.owner.json("storage", "s3"))


class Garage(System):
    def __init__(self, stack: ExitStack, tuning: dict[str, object]) -> None:
        super().__init__(stack)
        shared = tuning | {"replication_factor": NODES, "rpc_secret": os.urandom(32).hex()}
        endpoints = [self.start(node, shared) for node in self.nodes]
        first = self.nodes[0]
        for node in self.nodes:
            address = self.cli(node, "node id -q").strip()
            if node != first:
                self.cli(first, f"node connect {address}")
            self.cli(first, f"layout assign -z {node.name} -c 20G {address[:16]}")
        self.cli(first, "layout apply --version 1")
        until(lambda: all(self.cli(it, "status").count("20.0 GB") >= NODES for it in self.nodes))
        keys = re.findall(r"(?:Key ID|Secret key):\s+(\w+)", self.cli(first, "key create bench"))
        self.cli(first, "key allow --create-bucket bench")
        self.connect(endpoints[0], *keys)

    def cli(self, node: Path, command: str) -> str:
        return run("garage", "-c", f"{node}.toml", *command.split(), env=self.env)

    def start(self, node: Path, shared: dict[str, object]) -> str:
        rpc = free_address()
        s3 = free_address()
        settings = shared | {
            "metadata_dir": f"{node}/meta",
            "data_dir": f"{node}/data",
            "rpc_bind_addr": rpc,
            "rpc_public_addr": rpc,
            "s3_api.api_bind_addr": s3,
            "s3_api.s3_region": "us-east-1",
        }
        config = Path(f"{node}.toml")
        config.write_text("".join(f"{key} = {json.dumps(it)}\n" for key, it in settings.items()))
        spawn(self.stack, "garage", "-c", config, "server", stop=SIGKILL, env=self.env)
        status = ["garage", "-c", str(config), "status"]
        until(lambda: subprocess.run(status, capture_output=True, env=self.env).returncode == 0)
        return f"http://{s3}"


@contextmanager
def random_tree(files: int, size: int) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as root:
        for index in range(files):
            path = Path(root, f"{index // 1000:03}", f"file-{index:06}")
            path.parent.mkdir(exist_ok=True)
            with path.open("wb") as file:
                file.writelines(os.urandom(min(MIB, size - at)) for at in range(0, size, MIB))
        yield Path(root)


def transfer(system: System, tree: Path, size: int) -> Figures:
    figures: Figures = {}
    before = system.disk_bytes()
    with timed(figures, "put_s"):
        run(*RCLONE, "copy", "--no-check-dest", tree, BUCKET, env=system.env)
        system.sync()
    with timed(figures, "get_s"):
        run(*RCLONE, "copy", BUCKET, system.folder / "back", env=system.env)
    run("diff", "--recursive", "--brief", tree, system.folder / "back")
    return figures | {"disk_per_byte": round((system.disk_bytes() - before) / size, 3)}


def compare(args: argparse.Namespace, files: int, size: int) -> Iterator[tuple[str, Figures]]:
    systems: dict[str, Callable[[ExitStack], System]] = {
        "pocketmesh": Pocketmesh,
        "garage": lambda stack: Garage(stack, GARAGE_TUNED),
    }
    if args.garage_defaults:
        systems["garage-defaults"] = lambda stack: Garage(stack, {})
    with random_tree(files, size) as tree:
        for name in list(systems) * args.turns:
            with ExitStack() as stack:
                figures = transfer(systems[name](stack), tree, files * size)
            yield name, {"files": files, "bytes": files * size} | figures


def listing(files: int) -> Iterator[tuple[str, Figures]]:
    """The time includes the start of the new daemon."""
    figures: Figures = {"files": files}
    with random_tree(files, 64) as tree, ExitStack() as stack:
        mesh = Pocketmesh(stack)
        with timed(figures, "put_s"):
            mesh.owner.cli("storage", "put", tree, "tree", timeout=None)
        mesh.owner.cli("stop")
        with timed(figures, "words_to_listing_s"):
            heir = mesh.start(mesh.folder / "heir", mesh.keepers[-1])
            heir.cli("storage", "restore", input=mesh.words)
            rows = heir.json("storage", "ls", "--recursive")
        expected = sorted(f"tree/{path.relative_to(tree)}" for path in tree.glob("*/*"))
        assert [row["path"] for row in rows if row["len"] == 64] == expected
    yield "pocketmesh", figures


def idle(older: str | None, seconds: int) -> Iterator[tuple[str, Figures]]:
    """Both meshes idle at the same time, which changes neither's memory or traffic."""
    command = f"-q --json bench --works idle --idle-seconds {seconds}".split()
    binaries = {"pocketmesh": "pocketmesh"} | ({"older": older} if older else {})
    with ThreadPoolExecutor() as pool:
        outputs = pool.map(lambda binary: run(binary, *command), binaries.values())
    for name, output in zip(binaries, outputs, strict=True):
        yield name, json.loads(output)["idle"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("works", nargs="*", help="some of: large, small, listing, idle")
    parser.add_argument("--scale", type=float, default=1, help="multiplies sizes and the idle time")
    parser.add_argument("--turns", type=int, default=1, help="of each system, in large and small")
    parser.add_argument(
        "--garage-defaults",
        action=argparse.BooleanOptionalAction,
        default=True,
        help="also Garage without syncs",
    )
    parser.add_argument("--older", metavar="BINARY", help="the pocketmesh to compare in idle")
    args = parser.parse_args()
    works = {
        "large": compare(args, 1, ceil(1024 * MIB * args.scale)),
        "small": compare(args, ceil(10_000 * args.scale), 4096),
        "listing": listing(ceil(100_000 * args.scale)),
        "idle": idle(args.older, ceil(40 * args.scale)),
    }
    if unknown := set(args.works) - set(works):
        parser.error(f"unknown works: {', '.join(unknown)}")
    for work in args.works or works:
        for system, figures in works[work]:
            print(json.dumps({"work": work, "system": system, **figures}), flush=True)


if __name__ == "__main__":
    main()
