"""Speed beside llama.cpp and onnxruntime, with the same threads. specs/protocol/inference.md.

It needs `pocketmesh` and llama.cpp's programs on the path, and a running daemon. Our times are
those of whole requests, with a warm runner.
"""

import argparse
import json
import statistics
import time
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

import gguf  # type: ignore[import-not-found]
import numpy as np
import onnxruntime  # type: ignore[import-not-found]
from commands import output, pocketmesh
from huggingface_hub import hf_hub_download, snapshot_download  # type: ignore[import-not-found]
from rig import MINILM, SMOLLM2, TARGET, WORDS
from tokenizers import Tokenizer  # type: ignore[import-not-found]

WRITTEN = 64
FILES = ["*.json", "model.safetensors"]
# Does some work, and returns the rate of each of its parts.
Trial = Callable[[], dict[str, float]]


class Shape(NamedTuple):
    width: int
    hidden: int
    blocks: int


SHAPES = {
    # Llama 3.2 1B.
    "billion": Shape(width=2048, hidden=8192, blocks=15),
    # Four of the 32 blocks of Llama 3.1 8B. As there, half of them have Q6_K in Q4_K_M.
    "8b-blocks": Shape(width=4096, hidden=14336, blocks=4),
}
# SmolLM2's rows are no multiples of 256, which Q4_K needs.
FORMATS = {"smollm2": ["Q4_0", "Q8_0"], "billion": ["Q4_0", "Q8_0"], "8b-blocks": ["Q4_K_M"]}


def timed(part: str, count: int, work: Callable[[], object]) -> dict[str, float]:
    began = time.perf_counter()
    work()
    return {part: count / (time.perf_counter() - began)}


def race(name: str, rounds: int, ours: Trial, rivals: list[Trial]) -> None:
    """Takes their fastest way. A machine's speed drifts, so each ratio is taken within a round."""
    pairs: dict[str, list[tuple[float, float]]] = {}
    for _ in range(rounds):
        theirs = [rival() for rival in rivals]
        for part, rate in ours().items():
            pairs.setdefault(part, []).append((rate, max(it[part] for it in theirs)))
    for part, rates in pairs.items():
        both = " and ".join(f"{statistics.median(side):.1f}" for side in zip(*rates, strict=True))
        ratios = sorted(a / b for a, b in rates)
        spread = f"{statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"
        print(f"{name}, {part}: {both} a second; {spread}", flush=True)


def run(program: str, model: str, text: str, split: str = "file") -> str:
    options = "--memory=2GiB", "--fuel=1000G", f"--split={split}", "-y"
    return pocketmesh(
        "run", f"builtin:{program}", "-i", f"{model}:model", "-i", "-", *options, text=text
    )


def add(model: str) -> str:
    """Makes it the model `timed`, and returns its hash."""
    if any(it["name"] == "timed" for it in json.loads(pocketmesh("--json", "model", "list"))):
        pocketmesh("model", "rm", "timed")
    return str(json.loads(pocketmesh("--json", "model", "add", model, "--name", "timed"))["blob"])


def embed(threads: int, length: int, rounds: int) -> None:
    folder = snapshot_download(MINILM, allow_patterns=FILES)
    tokenizer = Tokenizer.from_file(f"{folder}/tokenizer.json")
    tokenizer.no_padding()
    tokenizer.no_truncation()
    words = [word for word in WORDS if len(tokenizer.encode(word)) == 3]
    texts = [" ".join(words[at:][: length - 2]) for at in range(256 if length < 64 else 128)]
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
    rate = partial(timed, f"texts of {length} tokens", len(texts))
    rivals: list[Trial] = [partial(rate, partial(theirs, batch)) for batch in (1, 4, 16)]
    race(f"MiniLM, {threads} threads", rounds, partial(rate, ours), rivals)


def stream(prompt: str, tokens: int) -> dict[str, float]:
    """Reading lasts from the request to the first token, and writing from there to the end."""
    api = json.loads(pocketmesh("--json", "api"))
    body = {"model": "timed", "prompt": prompt, "max_tokens": WRITTEN + 1, "stream": True}
    headers = {"Authorization": f"Bearer {api['api_key']}", "Content-Type": "application/json"}
    url = f"{api['base_url']}/completions"
    began = time.perf_counter()
    with urllib.request.urlopen(
        urllib.request.Request(url, json.dumps(body).encode(), headers)
    ) as lines:
        chunks = [(time.perf_counter(), line) for line in lines if line.startswith(b"data: {")]
    _, (first, _), *_, (ended, last) = chunks
    usage = json.loads(last.removeprefix(b"data: "))["usage"]
    assert (usage["prompt_tokens"], usage["completion_tokens"]) == (tokens, WRITTEN + 1), usage
    return {"reading": tokens / (first - began), "writing": WRITTEN / (ended - first)}


def llama(file: str, threads: int, read: int, answers: int, flash: str) -> dict[str, float]:
    options = f"-t {threads} -tb {threads} -fa {flash} -c {answers * (read + 256)}"
    work = f"-npp {read} -ntg {WRITTEN} -npl {answers} --output-format jsonl"
    lines = output("llama-batched-bench", "-m", file, *options.split(), *work.split())
    [rates] = [json.loads(line) for line in lines.splitlines() if line.startswith("{")]
    whole = answers * WRITTEN / rates["t"]
    return {"reading": rates["speed_pp"], "writing": rates["speed_tg"], "answering": whole}


def generate(file: str, threads: int, lengths: list[int], rounds: int, is_brief: bool) -> None:
    model = add(file)
    tokenizer = Tokenizer.from_file(hf_hub_download(SMOLLM2, "tokenizer.json"))
    words = [f" {word}" for word in WORDS if len(tokenizer.encode(f" {word}")) == 1]
    # A model continues a text that repeats, and so writes all tokens.
    words = words[:100] * 400
    name = f"{Path(file).name}, {threads} threads"

    def rivals(read: int, answers: int) -> list[Trial]:
        return [partial(llama, file, threads, read, answers, flash) for flash in ("on", "off")]

    # The first request loads the model.
    stream("".join(words[:200]), 200)
    for read in lengths:
        ours = partial(stream, "".join(words[:read]), read)
        race(f"{name}, {read} tokens", rounds, ours, rivals(read, 1))
    if is_brief:
        return
    requests = [
        json.dumps({"prompt": "".join(words[at:][:8]), "chat": False, "max_tokens": WRITTEN}) + "\n"
        for at in range(8)
    ]
    eight = partial(
        pocketmesh, "generate", "-mtimed", "--parallel=8", "-i-", text="".join(requests)
    )
    written = eight().count('{"token":')
    race(f"{name}, 8 at once", rounds, partial(timed, "answering", written, eight), rivals(8, 8))
    write = partial(run, "generate", model, requests[0])
    check = partial(run, "generate-check", model, f"{len(requests[0])}\n{requests[0]}{write()}")
    check()
    rate = partial(timed, "checking beside our writing", WRITTEN)
    race(name, rounds, partial(rate, check), [partial(rate, write)])


def make(small: str, target: str, shape: Shape) -> None:
    """A llama in random Q8_0, with the tokenizer of a small one."""
    width, hidden, blocks = shape
    out = gguf.GGUFWriter(target, "llama")
    fields = gguf.GGUFReader(small).fields
    for key, field in fields.items():
        if key.startswith("tokenizer."):
            out.add_key_value(key, field.contents(), *field.types)
    out.add_block_count(blocks)
    out.add_context_length(8192)
    out.add_embedding_length(width)
    out.add_feed_forward_length(hidden)
    out.add_head_count(32)
    out.add_head_count_kv(8)
    out.add_layer_norm_rms_eps(1e-5)
    rows = {"token_embd": len(fields["tokenizer.ggml.tokens"].data), "output_norm": 1}
    block = {"attn_norm": 1, "attn_q": width, "attn_k": width // 4, "attn_v": width // 4}
    block |= {"attn_output": width, "ffn_norm": 1}
    block |= {"ffn_gate": hidden, "ffn_up": hidden, "ffn_down": width}
    rows |= {f"blk.{at}.{name}": count for at in range(blocks) for name, count in block.items()}
    rng = np.random.default_rng(1)
    for name, count in rows.items():
        if count == 1:
            out.add_tensor(f"{name}.weight", np.ones(width, np.float32))
            continue
        columns = hidden if "down" in name else width
        groups = rng.integers(-127, 128, (count, columns // 32, 34), np.int8)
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


def quantised(name: str, form: str) -> str:
    """The file that both programs run."""
    folder = TARGET / "models"
    folder.mkdir(parents=True, exist_ok=True)
    small, source, file = (f"{folder}/{it}.gguf" for it in ("smollm2", name, f"{name}.{form}"))
    if not Path(small).exists():
        blob = add(snapshot_download(SMOLLM2, allow_patterns=FILES))
        pocketmesh("blob", "get", blob, "-o", small)
    if not Path(source).exists():
        make(small, source, SHAPES[name])
    if not Path(file).exists():
        output("llama-quantize", "--allow-requantize", source, file, form)
    return file


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("models", nargs="*", help=f"minilm, {', '.join(FORMATS)} [default: all]")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--formats", nargs="+", help="[default: depends on the model]")
    parser.add_argument("--tokens", nargs="*", type=int, default=[512, 4096])
    parser.add_argument("--brief", action="store_true", help="time only reading and writing")
    args = parser.parse_args()
    pocketmesh("config", "set", "jobs.cores", str(args.threads))
    for name in args.models or ["minilm", *FORMATS]:
        if name == "minilm":
            for length in 34, 129:
                embed(args.threads, length, args.rounds)
        else:
            for form in args.formats or FORMATS[name]:
                generate(quantised(name, form), args.threads, args.tokens, args.rounds, args.brief)
    pocketmesh("model", "rm", "timed")


if __name__ == "__main__":
    main()
