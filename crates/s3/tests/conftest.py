"""Real daemons for the tests. `POCKETMESH` names the binary."""

import hashlib
import json
import os
import re
import subprocess
import time
import uuid
from contextlib import contextmanager
from unittest.mock import patch

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

BINARY = os.environ["POCKETMESH"]
MIB = 1 << 20
# Only ends a test that would hang.
PATIENCE_S = 600
NAMES = ["a b", "a+b", "100%", "%2F", "a..b", "?x=1&y#", "<'\">", "größe/日本語 🦀"]


def run(*args, code=0, **options):
    ran = subprocess.run(args, capture_output=True, text=True, timeout=PATIENCE_S, **options)
    assert ran.returncode == code, ran.stderr
    return ran.stdout if code == 0 else ran.stderr


class Peer:
    def __init__(self, home, bootstrap, network):
        self.home = home
        self.bootstrap = ["--bootstrap", bootstrap.address] if bootstrap else []
        self.address = "/ip4/127.0.0.1/tcp/0"
        # A test may have unpacked a fixture there.
        self.id = self.cli(*["id"] if home.exists() else ["init", "--network", network])["peer"]

    def cli(self, *args, **options):
        return json.loads(run(BINARY, "--json", "--data-dir", self.home, *args, **options))

    def start(self):
        listen = ["--no-mdns", "--listen", self.address.split("/p2p")[0], *self.bootstrap]
        command = [BINARY, "--json", "--data-dir", self.home, "daemon", *listen]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE)
        self.address = json.loads(self.process.stdout.readline())["addresses"][0]

    def kill(self):
        with self.process:
            self.process.kill()

    def sync(self):
        self.cli("storage", "sync", "--timeout", f"{PATIENCE_S // 2}s")

    def open_s3(self):
        """Clients get the printed settings, and none of the user's configuration or caches."""
        printed = run(BINARY, "--data-dir", self.home, "storage", "s3")
        self.env = dict(re.findall(r"^export (\w+)=(.*)$", printed, re.MULTILINE)) | {
            "AWS_EC2_METADATA_DISABLED": "true",
            "HOME": str(self.home / "user"),
            "PATH": os.environ["PATH"],
        }

    def boto3(self, config=None, **env):
        # A retry would hide a failure.
        once = Config(retries={"total_max_attempts": 1}, read_timeout=PATIENCE_S, **config or {})
        with patch.dict(os.environ, self.env | env, clear=True):
            return boto3.Session().client("s3", config=once)


class Mesh:
    def __init__(self, folder):
        self.folder = folder
        self.network = "test"
        self.peers = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for peer in self.peers:
            peer.kill()

    def add(self, bootstrap=None, home=None):
        peer = Peer(home or self.folder / str(len(self.peers)), bootstrap, self.network)
        self.peers.append(peer)
        peer.start()
        return peer

    def owner(self, keepers):
        """Starts a peer with a storage, and the friends who keep it."""
        owner = self.add()
        self.keepers = [self.add(owner) for _ in range(keepers)]
        for keeper in self.keepers:
            keeper.cli("keep", "space", "20GiB")
            keeper.cli("keep", "allow", owner.id)
        # The number of candidates decides the code.
        deadline = time.monotonic() + PATIENCE_S
        while owner.cli("status")["peers"] < keepers:
            assert time.monotonic() < deadline, "the keepers never connected"
            time.sleep(0.1)
        owner.words = owner.cli("storage", "init")["words"]
        owner.open_s3()
        return owner

    def heir(self, words, bootstrap):
        """Starts a peer that knows only the words and one address."""
        heir = self.add(bootstrap)
        heir.cli("storage", "restore", input=words)
        heir.open_s3()
        return heir


@contextmanager
def refused(*codes):
    with pytest.raises(ClientError) as caught:
        yield caught
    assert caught.value.response["Error"]["Code"] in codes


def content(path):
    if path.is_symlink():
        return os.readlink(path)
    return path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest()


def everything(path):
    return content(path), path.lstat().st_mode, path.lstat().st_mtime_ns


def survey(root, describe=everything):
    return {str(path.relative_to(root)): describe(path) for path in root.rglob("*")}


@pytest.fixture
def mesh(tmp_path_factory):
    with Mesh(tmp_path_factory.mktemp("mesh")) as mesh:
        yield mesh


@pytest.fixture(scope="session")
def owner(tmp_path_factory):
    with Mesh(tmp_path_factory.mktemp("mesh")) as mesh:
        yield mesh.owner(keepers=3)


@pytest.fixture(scope="session")
def s3(owner):
    return owner.boto3()


@pytest.fixture
def bucket(s3):
    name = uuid.uuid4().hex
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def at(bucket):
    """The arguments that name one object."""
    return {"Bucket": bucket, "Key": "key"}


@pytest.fixture
def tree(tmp_path):
    """Odd names, an empty file, and one that needs several parts and packs."""
    root = tmp_path / "tree"
    for name, size in (dict.fromkeys(NAMES, 1000) | {"empty": 0, "large": 9 * MIB + 1}).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(os.urandom(size))
    return root
