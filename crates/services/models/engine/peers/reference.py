"""Compares each model of `model list --available`, and changed folders, with its own library.

It needs `pocketmesh` on the path, a running daemon without models, and sentence-transformers.
Folders are added by their paths, so the daemon needs no network. An argument selects models.
"""

import json
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import tokens
import torch  # type: ignore[import-not-found]
from commands import pocketmesh
from huggingface_hub import snapshot_download  # type: ignore[import-not-found]
from sentence_transformers import CrossEncoder, SentenceTransformer  # type: ignore[import-not-found]
from skimage import data  # type: ignore[import-not-found]
from transformers import AutoModelForCausalLM, AutoTokenizer, pipeline  # type: ignore[import-not-found]

QUESTION = "Which river flows through Köln?"
TEXTS = [
    "The RHINE flows through Köln.",
    "Crème Brûlée in İstanbul, 東京 and São Paulo",
    " ".join((Path(__file__).parents[5] / "LICENSE-APACHE").read_text().split()[:600]),
]
# For some models, a file with changed settings. `None` removes a key.
CHANGES: dict[str, list[tuple[str, dict[str, object]]]] = {
    "sentence-transformers/all-MiniLM-L6-v2": [
        ("config_sentence_transformers", {"prompts": {"q": "Query: "}, "default_prompt_name": "q"}),
        ("tokenizer_config", {"do_lower_case": False}),
        ("sentence_bert_config", {"do_lower_case": True}),
    ],
    "google-bert/bert-base-cased": [("tokenizer_config", {"do_lower_case": None})],
}


def answers(*args: str, text: str = "") -> list[Any]:
    return [json.loads(line) for line in pocketmesh(*args, text=text).splitlines()]


def embed(folder: str) -> tuple[Any, str]:
    model = SentenceTransformer(folder)
    ours = torch.tensor([line["embedding"] for line in answers("embed", *TEXTS)])
    least = torch.cosine_similarity(ours, model.encode(TEXTS, convert_to_tensor=True)).min()
    assert least >= 0.99, least
    return [model], f"least cosine {least:.4f}"


def rerank(folder: str) -> tuple[Any, str]:
    model = CrossEncoder(folder, activation_fn=torch.nn.Identity())
    ours = torch.tensor([line["logit"] for line in answers("rerank", QUESTION, *TEXTS)])
    theirs = model.predict([(QUESTION, text) for text in TEXTS], convert_to_tensor=True)
    most = (ours - theirs).abs().max()
    assert most < 0.2, (ours, theirs)
    return [model], f"logits differ by {most:.3f}"


def distance(
    request: dict[str, Any], prompt: list[int], logits: Callable[[list[int]], Any]
) -> float:
    """How far our logprobs of an answer are from theirs, on average."""
    line = json.dumps(request | {"max_tokens": 24, "logprobs": 0})
    *steps, last = answers("generate", "-i", "-", text=line)
    assert last.get("prompt_tokens") == len(prompt), (last, len(prompt))
    ours = torch.tensor([token["logprob"] for token in last["logprobs"]])
    chosen = [step["token"] for step in steps[: len(ours)]]
    theirs = logits(prompt + chosen)[len(prompt) - 1 : -1].log_softmax(-1)
    mean = float((ours - theirs[range(len(chosen)), chosen]).abs().mean().item())
    assert mean < 0.1, mean
    return mean


def generate(folder: str) -> tuple[Any, str]:
    model = AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32)
    tokenizer = AutoTokenizer.from_pretrained(folder)
    request: dict[str, Any] = {"prompt": TEXTS[2]}
    prompt = tokenizer(TEXTS[2])["input_ids"]
    if tokenizer.chat_template:
        turns = ("user", TEXTS[2]), ("assistant", "<think>Hm.</think>Yes."), ("user", QUESTION)
        chat = [{"role": role, "content": content} for role, content in turns]
        request = {"messages": chat}
        prompt = tokenizer.apply_chat_template(chat, add_generation_prompt=True)["input_ids"]
    mean = distance(request, prompt, lambda ids: model(torch.tensor([ids])).logits[0])
    return [model, tokenizer], f"logprobs differ by {mean:.3f} on average"


def classify(folder: str) -> tuple[Any, str]:
    model = pipeline("image-classification", folder)
    photos = [f"{data.data_dir}/{name}" for name in ("chelsea.png", "coffee.png", "rocket.jpg")]
    most = 0.0
    for photo, ours in zip(photos, answers("classify", *photos), strict=True):
        theirs = {it["label"]: it["score"] for it in model(photo, top_k=50)}
        assert (ours["file"], ours["classes"][0]["label"]) == (photo, next(iter(theirs))), ours
        most = max(most, *(abs(it["score"] - theirs[it["label"]]) for it in ours["classes"]))
    assert most < 0.1, most
    return [model], f"probabilities differ by {most:.3f}"


def compare(kind: str, folder: str, label: str) -> Any:
    """Returns the parts of the library's model."""
    pocketmesh("model", "add", folder, "--name", "compared")
    try:
        works = {"embed": embed, "rerank": rerank, "generate": generate, "classify": classify}
        parts, result = works[kind](folder)
    finally:
        pocketmesh("model", "rm", "compared")
    print(f"{label}: {result}", flush=True)
    return parts


def main() -> None:
    for model in json.loads(pocketmesh("--json", "model", "list", "--available")):
        name, kind = model["hub"], model["kind"]
        if model["tested_weights"] != "real" or not all(word in name for word in sys.argv[1:]):
            continue
        files = ["*.json", "model.safetensors"]
        folder = snapshot_download(name, allow_patterns=files, ignore_patterns="coreml/*")
        with tempfile.TemporaryDirectory() as saved, tempfile.TemporaryDirectory() as changed:
            for part in compare(kind, folder, name):
                part.save_pretrained(saved)
            if kind != "classify":
                tokens.compare_folder(folder, kind)
            compare(kind, saved, "  saved again")
            shutil.copytree(folder, changed, dirs_exist_ok=True)
            for file, changes in CHANGES.get(name, []):
                path = Path(changed, f"{file}.json")
                settings = (json.loads(path.read_text()) | changes).items()
                path.write_text(json.dumps({key: it for key, it in settings if it is not None}))
                compare(kind, changed, f"  then with {changes} in {path.name}")


if __name__ == "__main__":
    main()
