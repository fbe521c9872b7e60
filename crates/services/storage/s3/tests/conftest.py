"""Real daemons for the tests. `POCKETMESH` names the binary."""

import hashlib
import os
import re
import signal
import uuid
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

import boto3
import daemons
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from daemons import PATIENCE_S, Daemon

BINARY = os.environ["POCKETMESH"]
MIB = 1 << 20
NAMES = ["a b", "a+b", "100%", "%2F", "a..b", "?x=1&y#", "<'\">", "größe/日本語 🦀"]


def run(*args, code=0, **options):
    ran = daemons.run(*args, code=code, **options)
    return ran.stdout if code == 0 else ran.stderr


class Peer(Daemon):
    near = None
    port = 0

    def start(self):
        """A restart keeps the port, so that the others find this peer again."""
        self.launch_on_loopback(near=self.near, port=self.port, stop=signal.SIGKILL)
        self.port = int(self.ready["addresses"][0].split("/")[4])

    def sync(self):
        self.cli("storage", "sync", "--timeout", f"{PATIENCE_S // 2}s")

    def open_s3(self):
        """Clients get the printed settings, and none of the user's configuration or caches."""
        printed = self.cli("storage", "s3").stdout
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


class Mesh(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        self.network = "test"
        self.peers = []

    def add(self, bootstrap=None, home=None):
        peer = Peer(self, BINARY, home or self.folder / str(len(self.peers))).init(self.network)
        peer.near = bootstrap
        self.peers.append(peer)
        peer.start()
        return peer

    def owner(self, keepers):
        """Starts a peer with a storage, and the friends who keep it."""
        owner = self.add()
        self.keepers = [self.add(owner) for _ in range(keepers)]
        owner.words = owner.init_storage(self.keepers)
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
