"""Compares MiniLM in embed.wasm with onnxruntime, alone and on a mesh."""

import json
import time

import numpy as np
import rig
from rig import ODD, lines, prose
from tokenizers import Tokenizer

CONTEXT = 256


def tokens(text):
    return list(tokenizer.encode(text).ids)


def embed(peer, text):
    ids = np.array([tokens(text)], dtype=np.int64)
    inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": 0 * ids}
    vector = peer.run(None, inputs)[0][0].mean(axis=0)
    return vector / np.linalg.norm(vector)


def compare_vectors():
    texts = ODD + prose(3, 20) + prose(25, 20) + prose(400, 1)
    answers = rig.run([*command, "--", "--json"], lines(texts)).splitlines()
    ours = np.array([json.loads(answer)["embedding"] for answer in answers])
    exact, coarse = (np.array([embed(peer, text) for text in texts]) for peer in (f32, int8))
    pairs = {"ours, f32": ours * exact, "ours, int8": ours * coarse, "int8, f32": coarse * exact}
    for name, products in pairs.items():
        cosines = products.sum(axis=1)
        print(f"cosine of {name}: least {cosines.min():.4f}, mean {cosines.mean():.4f}")
    assert pairs["ours, f32"].sum(axis=1).min() >= 0.99


def compare_mesh():
    """10,000 texts on a testnet with a cheat, and on an honest one beside one core's `exec`."""
    texts = [" ".join(rig.WORDS[at % 1500 :][: 6 + at // 1500]) for at in range(10_000)]
    stdin = "\n".join(texts).encode() + b"\n"
    began = time.monotonic()
    right = rig.run([*command, "--fuel=9000G", "--timeout=1h"], stdin)
    alone = time.monotonic() - began
    ours = np.frombuffer(right, "<f4").reshape(len(texts), -1)
    cosines = [vector @ embed(f32, text) for vector, text in zip(ours, texts)]
    print(f"exec: {alone:.0f} s; least cosine to onnxruntime: {min(cosines):.4f}")
    assert min(cosines) >= 0.99
    for cheats in 0, 1:
        with rig.testnet(args, peers=3 + cheats, cheats=cheats) as (peer, folder):
            rig.run([*peer, "model", "add", model])
            began = time.monotonic()
            rig.run([*peer, "-q", "embed", "-i", "-", "--mesh", "-y", "-o", folder / "out"], stdin)
            took = time.monotonic() - began
            cost = json.loads((folder / "out/report.json").read_text())["cost"]
            print(f"{cheats} cheats: {took:.0f} s, {alone / took / 2:.2f} of two cores")
            assert (folder / "out/stdout").read_bytes() == right
            assert cost["audits"] > 0 and bool(cost["refuted"]) == bool(cheats)
            rig.run([args.binary, "receipts", "verify", folder / "out/receipts.cbor"])


PARTS = {
    "vectors": compare_vectors,
    "mesh": compare_mesh,
}
parser = rig.options(__doc__)
parser.add_argument("--only", choices=PARTS)
args = parser.parse_args()
folder = rig.download(args, rig.MINILM)
model = rig.convert(args, folder)
command = [args.binary, *rig.guest("embed", model)]
tokenizer = Tokenizer.from_file(str(folder / "tokenizer.json"))
tokenizer.no_padding()
tokenizer.enable_truncation(CONTEXT)
files = ["onnx/model.onnx", "onnx/model_quantized.onnx"]
exports = rig.download(args, "Xenova/all-MiniLM-L6-v2", files)
f32, int8 = (rig.peer(exports / file) for file in files)
for part in [args.only] if args.only else PARTS:
    PARTS[part]()
