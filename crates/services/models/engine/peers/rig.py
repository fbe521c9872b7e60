"""What the scripts here share: models from the hub, texts, guests under `exec`, and onnxruntime."""

import argparse
import contextlib
import json
import os
import subprocess
import tempfile
from pathlib import Path

import daemons
import onnxruntime
from huggingface_hub import snapshot_download

ROOT = Path(__file__).resolve().parents[5]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
MINILM = "sentence-transformers/all-MiniLM-L6-v2"
SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"
ODD = [
    "",
    "Crème brûlée in İstanbul, STRAßE, ΟΔΟΣ, Việt Nam",
    "東京タワーは333メートルです。한국어 中文，測試",
    "مَرْحَبًا שָׁלוֹם नमस्ते สวัสดี 👩‍👩‍👧",
    "a\0b\u200bc\x85d\u2028e\ufffdf\tg\r\nh\xadi",
    "x[SEP]y [sep] [[MASK]] ##ing a▁b don't $3.50",
    "a" * 100 + " " + "a" * 101,
]
WORDS = (ROOT / "LICENSE-APACHE").read_text().split()


def prose(words, count):
    return [" ".join(WORDS[17 * at :][:words]) for at in range(count)]


def lines(texts):
    return "".join(json.dumps(text) + "\n" for text in texts).encode()


def options(description):
    """A parser with the options of every script."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--binary", default=TARGET / "release/pocketmesh")
    parser.add_argument("--native", default=TARGET / "release/examples/native")
    parser.add_argument("--models", type=Path, default=TARGET / "models")
    return parser


def run(command, stdin=b""):
    """The standard output of a command that must succeed."""
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout


def download(args, repository, files=("*.json", "README.md", "model.safetensors")):
    """The folder of a repository of the hub."""
    folder = args.models / repository
    snapshot_download(repository, local_dir=folder, allow_patterns=list(files))
    return folder


def convert(args, folder):
    """The file that `model add` makes of a folder."""
    model = args.models / f"{folder.name}.gguf"
    run([args.native, "convert", folder, model])
    return model


def guest(name, model):
    """The arguments with which pocketmesh runs a guest on standard input."""
    program = ROOT / f"crates/guests/wasm/{name}.wasm"
    return ["exec", "-q", program, "-i", "-", "-i", f"{model}:model", "--memory", "1GiB"]


def peer(model):
    """A model in onnxruntime, on one thread."""
    settings = onnxruntime.SessionOptions()
    settings.intra_op_num_threads = 1
    return onnxruntime.InferenceSession(model, settings)


@contextlib.contextmanager
def testnet(args, peers, cheats):
    """The command line of an honest peer in a new mesh, and a folder for results."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        options = [f"--peers={peers}", f"--saboteurs={cheats}", f"--dir={folder / 'net'}"]
        with daemons.testnet(args.binary, *options) as homes:
            yield [args.binary, "--data-dir", homes[0]], folder
