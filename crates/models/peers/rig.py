"""What the scripts here share: models from the hub, texts, guests under `exec`, and onnxruntime."""

import argparse
import contextlib
import json
import os
import random
import resource
import statistics
import subprocess
import tempfile
import unicodedata
from pathlib import Path

import onnxruntime
from huggingface_hub import snapshot_download

ROOT = Path(__file__).resolve().parents[3]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
MINILM = "sentence-transformers/all-MiniLM-L6-v2"
SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"
GPT2 = "distilbert/distilgpt2"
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


def seconds(command, stdin):
    """The processor time of an `exec`. In one process, none of it can escape the count."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run([*command, "--in-process"], stdin)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def print_ratio(name, pairs):
    """The speed of a machine drifts, so each ratio is taken within a pair."""
    ours, theirs = map(statistics.median, zip(*pairs))
    least, *_, most = ratios = sorted(a / b for a, b in pairs)
    print(f"{name}: {ours:.3g} and {theirs:.3g};", end=" ")
    print(f"ratio {statistics.median(ratios):.2f} ({least:.2f} to {most:.2f})")


def compare_tokens(command, tokens):
    """Fails unless a command prints the same tokens for each text as a function returns."""
    rng = random.Random(1)
    # Libraries learn of the newest characters at different times, so unassigned ones are left out.
    codes = [n for n in range(0x110000) if unicodedata.category(chr(n)) not in ("Cn", "Cs")]
    letters = [f"a{chr(code)}b" for code in codes]
    texts = ODD + [" ".join(letters[at : at + 32]) for at in range(0, len(letters), 32)]
    texts += ["".join(rng.choices("".join(ODD), k=40)) for _ in range(5000)]
    ours = run(command, lines(texts)).splitlines()
    wrong = [text for text, ids in zip(texts, ours, strict=True) if json.loads(ids) != tokens(text)]
    print(f"tokens: {len(wrong)} of {len(texts)} texts differ")
    assert not wrong, ascii([text[:40] for text in wrong[:20]])


@contextlib.contextmanager
def testnet(args, peers, cheats):
    """The command line of an honest peer in a new mesh, and a folder for results."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        options = [f"--peers={peers}", f"--saboteurs={cheats}", f"--dir={folder / 'net'}"]
        with subprocess.Popen([args.binary, "testnet", *options], stdout=subprocess.PIPE) as mesh:
            try:
                next(line for line in mesh.stdout if b"aim any command" in line)
                yield [args.binary, "--data-dir", folder / "net/peer-0"], folder
            finally:
                mesh.terminate()
