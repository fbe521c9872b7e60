"""Compares SmolLM2 with transformers after a prompt that nearly fills its context.

It needs `pocketmesh` on the path, and a running daemon. The request stays in the folder of the
models as `context.jsonl`, for the example `forms`.
"""

import hashlib
import json

import torch  # type: ignore[import-not-found]
from commands import pocketmesh
from huggingface_hub import snapshot_download  # type: ignore[import-not-found]
from rig import ROOT, SMOLLM2, TARGET
from tokenizers import Tokenizer  # type: ignore[import-not-found]
from transformers import AutoModelForCausalLM  # type: ignore[import-not-found]

TOKENS = 8004
LIKELIEST = 5


def main() -> None:
    folder = snapshot_download(SMOLLM2, allow_patterns=["*.json", "model.safetensors"])
    tokenizer = Tokenizer.from_file(f"{folder}/tokenizer.json")
    prompt = tokenizer.encode((ROOT / "specs/protocol/verification.md").read_text()).ids[:TOKENS]
    request = {"prompt": tokenizer.decode(prompt), "chat": False, "max_tokens": 8}
    file = TARGET / "models/context.jsonl"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(request | {"logprobs": LIKELIEST}) + "\n")
    pocketmesh("model", "add", folder, "--name", "compared")
    answer = pocketmesh("generate", "--model", "compared", "-i", file)
    pocketmesh("model", "rm", "compared")
    *steps, last = map(json.loads, answer.splitlines())
    assert last.get("prompt_tokens") == TOKENS, last
    print(f"{last['text']!r}, SHA-256 {hashlib.sha256(answer.encode()).hexdigest()[:16]}")

    chosen = [step["token"] for step in steps]
    model = AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    with torch.inference_mode():
        logits = model(torch.tensor([prompt + chosen[:-1]]), logits_to_keep=len(chosen)).logits[0]
    numbers = {tokenizer.decode([number]): number for number in range(logits.shape[1])}
    gaps = [
        abs(ours["logprob"] - float(theirs[numbers[ours["token"]]]))
        for step, theirs in zip(last["logprobs"], logits.log_softmax(-1), strict=True)
        for ours in step["top_logprobs"]
    ]
    same = int((logits.argmax(-1) == torch.tensor(chosen)).sum())
    mean = sum(gaps) / len(gaps)
    print(f"{same} of {len(chosen)} tokens are theirs")
    print(f"logprobs differ by {mean:.3f} on average, and by at most {max(gaps):.3f}")
    assert mean < 0.2


if __name__ == "__main__":
    main()
