"""Speed beside llama.cpp and onnxruntime, with the same threads. specs/inference.md.

It needs `pocketmesh` on the path, and a running daemon. Our times are those of whole commands, with
a warm runner. Arguments select among `minilm`, `smollm2` and `billion`.
"""

import json
import statistics
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import gguf  # type: ignore[import-not-found]
import llamacpp
import numpy as np
import onnxruntime  # type: ignore[import-not-found]
from huggingface_hub import hf_hub_download, snapshot_download  # type: ignore[import-not-found]
from reference import pocketmesh
from rig import MINILM, SMOLLM2, TARGET, WORDS
from tokenizers import Tokenizer  # type: ignore[import-not-found]

ROUNDS = 3
FILES = ["*.json", "model.safetensors"]
Work = Callable[[], object]


def seconds(work: Work) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def race(name: str, count: int, ours: Work, rivals: list[Work]) -> None:
    """Takes their fastest way. A machine's speed drifts, so each ratio is taken within a round."""
    theirs = min(rivals, key=seconds)
    pairs = [(count / seconds(ours), count / seconds(theirs)) for _ in range(ROUNDS)]
    rates = " and ".join(f"{statistics.median(side):.1f}" for side in zip(*pairs, strict=True))
    least, *_, most = ratios = sorted(a / b for a, b in pairs)
    print(
        f"{name}: {rates} a second; {statistics.median(ratios):.2f} ({least:.2f} to {most:.2f})",
        flush=True,
    )


def run(program: str, model: str, text: str, split: str = "file") -> str:
    options = "--memory=2GiB", "--fuel=1000G", f"--split={split}", "-y"
    return pocketmesh(
        "run", f"builtin:{program}", "-i", f"{model}:model", "-i", "-", *options, text=text
    )


def add(model: str) -> str:
    """Returns its hash."""
    added = json.loads(pocketmesh("--json", "model", "add", model, "--name", "timed"))
    pocketmesh("model", "rm", "timed")
    return str(added["blob"])


def embed(threads: int, length: int) -> None:
    folder = snapshot_download(MINILM, allow_patterns=FILES)
    tokenizer = Tokenizer.from_file(f"{folder}/tokenizer.json")
    tokenizer.no_padding()
    tokenizer.no_truncation()
    words = [word for word in WORDS if len(tokenizer.encode(word)) == 3]
    texts = [" ".join(words[at:][: length - 2]) for at in range(512 if length < 64 else 256)]
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = threads
    peer = onnxruntime.InferenceSession(
        hf_hub_download("Xenova/all-MiniLM-L6-v2", "onnx/model_quantized.onnx"), options
    )

    def theirs(batch: int) -> None:
        for at in range(0, len(texts), batch):
            ids = np.array([tokenizer.encode(text).ids for text in texts[at : at + batch]])
            inputs = {
                "input_ids": ids,
                "attention_mask": np.ones_like(ids),
                "token_type_ids": 0 * ids,
            }
            peer.run(None, inputs)[0].mean(axis=1)

    ours = partial(run, "embed", add(folder), "\n".join(texts), "lines=64")
    ours()
    race(
        f"MiniLM, {length} tokens, {threads} threads",
        len(texts),
        ours,
        [partial(theirs, batch) for batch in (1, 4, 16, 64)],
    )


def generate(file: str, threads: int) -> None:
    model = add(file)
    peers = [llamacpp.load(file, threads, flash_attn=flash) for flash in (False, True)]
    words = peers[0].tokenize(" ".join(WORDS).encode())
    for peer in peers:
        peer.eval(words[:2])

    def theirs(peer: Any, read: int, written: int) -> None:
        peer.reset()
        peer.eval(words[:read])
        for token in words[read:][: written - 1]:
            peer.eval([token])

    name = f"{Path(file).name}, {threads} threads"
    for work, read, written in ("reading", 512, 1), ("writing", 8, 128):
        prompt = peers[0].detokenize(words[:read]).decode()
        request = json.dumps({"prompt": prompt, "chat": False, "max_tokens": written}) + "\n"
        ours = partial(run, "generate", model, request)
        output = ours()
        last = json.loads(output.splitlines()[-1])
        assert (last["prompt_tokens"], last["completion_tokens"]) == (read, written), last
        race(
            f"{name}, {work}",
            max(read, written),
            ours,
            [partial(theirs, peer, read, written) for peer in peers],
        )
    check = partial(run, "generate-check", model, f"{len(request)}\n{request}{output}")
    check()
    share = statistics.median(seconds(check) / seconds(ours) for _ in range(3))
    print(f"{name}, checking: {share:.2f} of writing")


def make(small: str, target: str, blocks: int) -> None:
    """A llama with the blocks of Llama 3.2 1B in random Q8_0, and the tokenizer of a small one."""
    out = gguf.GGUFWriter(target, "llama")
    fields = gguf.GGUFReader(small).fields
    for key, field in fields.items():
        if key.startswith("tokenizer."):
            out.add_key_value(key, field.contents(), *field.types)
    out.add_block_count(blocks)
    out.add_context_length(1024)
    out.add_embedding_length(2048)
    out.add_feed_forward_length(8192)
    out.add_head_count(32)
    out.add_head_count_kv(8)
    out.add_layer_norm_rms_eps(1e-5)
    rows = {"token_embd": len(fields["tokenizer.ggml.tokens"].data), "output_norm": 1}
    block = {"attn_norm": 1, "attn_q": 2048, "attn_k": 512, "attn_v": 512, "attn_output": 2048}
    block |= {"ffn_norm": 1, "ffn_gate": 8192, "ffn_up": 8192, "ffn_down": 2048}
    rows |= {f"blk.{at}.{name}": count for at in range(blocks) for name, count in block.items()}
    rng = np.random.default_rng(1)
    for name, count in rows.items():
        if count == 1:
            out.add_tensor(f"{name}.weight", np.ones(2048, np.float32))
            continue
        groups = rng.integers(-127, 128, (count, 256 if "down" in name else 64, 34), np.int8)
        groups[..., :2] = np.array([3e-4], np.float16).view(np.int8)
        out.add_tensor(
            f"{name}.weight",
            groups.view(np.uint8).reshape(count, -1),
            raw_dtype=gguf.GGMLQuantizationType.Q8_0,
        )
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()


def main() -> None:
    (TARGET / "models").mkdir(exist_ok=True)
    small = f"{TARGET}/models/smollm2"
    if not Path(small).exists():
        llamacpp.convert(snapshot_download(SMOLLM2, allow_patterns=FILES), small)
    for name in sys.argv[1:] or ["minilm", "smollm2", "billion"]:
        file = f"{TARGET}/models/{name}"
        if name == "billion":
            make(small, file, 15)
        files = [llamacpp.quantise(file, it) for it in ("Q4_0", "Q8_0") if name != "minilm"]
        for threads in (2,) if name == "billion" else (1, 2):
            pocketmesh("config", "set", "jobs.cores", str(threads))
            for length in () if files else (34, 129):
                embed(threads, length)
            for each in files:
                generate(each, threads)


if __name__ == "__main__":
    main()
