"""Compares small random models of Llama 3, Qwen and Gemma 3 with transformers and llama.cpp.

It needs what `reference.py` needs. Vocabularies and templates are the real ones from llama.cpp's
source; that of Gemma is Gemma 4's. An argument selects architectures.
"""

import sys
import tempfile
from pathlib import Path
from typing import Any

import gguf  # type: ignore[import-not-found]
import llamacpp
import reference
import sentencepiece  # type: ignore[import-not-found]
import tokens
import torch  # type: ignore[import-not-found]
import transformers  # type: ignore[import-not-found]
from commands import pocketmesh
from rig import ROOT
from transformers.convert_slow_tokenizer import TikTokenConverter  # type: ignore[import-not-found]

SIZES = {
    "hidden_size": 256,
    "intermediate_size": 512,
    "num_hidden_layers": 7,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "max_position_embeddings": 8192,
    "tie_word_embeddings": False,
}
LLAMA3 = {
    "rope_type": "llama3",
    "rope_theta": 5e5,
    "factor": 32.0,
    "low_freq_factor": 1.0,
    "high_freq_factor": 4.0,
    "original_max_position_embeddings": 512,
}
LINEAR = {"rope_type": "linear", "factor": 8.0}
# The vocabulary, the template, and further settings.
MODELS: dict[str, tuple[str, str, dict[str, object]]] = {
    "llama": ("llama-bpe", "meta-llama-Llama-3.1-8B-Instruct", {"rope_scaling": LLAMA3}),
    "qwen2": ("qwen2", "Qwen-Qwen2.5-7B-Instruct", {"rope_theta": 1e6}),
    "qwen3": ("qwen2", "Qwen-Qwen3-0.6B", {"head_dim": 128}),
    "gemma3_text": (
        "gemma-4",
        "google-gemma-2-2b-it",
        {"sliding_window": 64, "rope_scaling": LINEAR},
    ),
}


def tokenizer_of(name: str) -> Any:
    fields = gguf.GGUFReader(llamacpp.source() / f"models/ggml-vocab-{name}.gguf").fields
    texts, kinds, pairs = (
        fields[f"tokenizer.ggml.{key}"].contents() for key in ("tokens", "token_type", "merges")
    )
    vocab = {text: at for at, text in enumerate(texts)}
    merges = [tuple(pair.split(" ")) for pair in pairs]
    if name == "qwen2":
        tokenizer = transformers.Qwen2Tokenizer(vocab=vocab, merges=merges)
    elif name == "gemma-4":
        tokenizer = transformers.GemmaTokenizer(vocab=vocab, merges=merges, add_bos_token=True)
    else:
        converter = TikTokenConverter(extra_special_tokens=[])
        converter.extract_vocab_merges_from_model = lambda _: (vocab, merges)
        tokenizer = transformers.TokenizersBackend(
            tokenizer_object=converter.converted(),
            bos_token="<|begin_of_text|>",
            eos_token="<|eot_id|>",
            add_bos_token=True,
        )
    control = [
        text for text, kind in zip(texts, kinds, strict=True) if kind == gguf.TokenType.CONTROL
    ]
    tokenizer.add_tokens(control, special_tokens=True)
    return tokenizer


def make(name: str, folder: str) -> None:
    vocabulary, template, settings = MODELS[name]
    tokenizer = tokenizer_of(vocabulary)
    tokenizer.chat_template = (llamacpp.source() / f"models/templates/{template}.jinja").read_text()
    tokenizer.save_pretrained(folder)
    ids = {"vocab_size": len(tokenizer), "eos_token_id": tokenizer.eos_token_id}
    config = transformers.AutoConfig.for_model(name, **SIZES, **settings, **ids)
    torch.manual_seed(1)
    model = transformers.AutoModelForCausalLM.from_config(config)
    # With the usual start, norms and biases would do nothing, and positions almost nothing.
    for weights in model.parameters():
        weights.data += torch.randn_like(weights) * (0.2 if weights.dim() == 1 else 0.06)
    # No answer has a token without text.
    model.lm_head.weight.data[:300] = model.lm_head.weight.data[2000:] = 0
    model.save_pretrained(folder, max_shard_size="100MB")


def compare_gguf(file: str) -> None:
    peer = llamacpp.load(file, logits_all=True)

    def logits(ids: list[int]) -> Any:
        peer.eval(ids)
        return torch.tensor(peer.scores[: len(ids)])

    text = reference.TEXTS[2][:2000]
    pocketmesh("model", "add", file, "--name", "compared")
    try:
        mean = reference.distance(
            {"prompt": text, "chat": False}, peer.tokenize(text.encode()), logits
        )
    finally:
        pocketmesh("model", "rm", "compared")
    print(f"  {Path(file).name} beside llama.cpp: logprobs differ by {mean:.3f}", flush=True)


def compare_scored_tokens() -> None:
    """GGUF files of Gemma 3 and Llama 2 have scores in the place of merges."""
    file = str(llamacpp.source() / "models/ggml-vocab-llama-spm.gguf")
    peer = llamacpp.load(file, vocab_only=True)
    tokens.compare(
        file, "decoder", lambda it: peer.tokenize(it.encode(), add_bos=False, special=True)
    )


def main() -> None:
    for name in sys.argv[1:] or MODELS:
        with tempfile.TemporaryDirectory() as folder:
            make(name, folder)
            reference.compare("generate", folder, name)
            tokens.compare_folder(folder, "generate")
            if name == "gemma3_text":
                compare_scored_tokens()
                # llama.cpp converts a Gemma from this file.
                sentencepiece.SentencePieceTrainer.train(
                    input=ROOT / "LICENSE-APACHE",
                    model_prefix=f"{folder}/tokenizer",
                    model_type="bpe",
                    vocab_size=2000,
                    byte_fallback=True,
                    minloglevel=2,
                )
            file = f"{folder}/f16"
            llamacpp.convert(folder, file)
            for each in file, llamacpp.quantise(file, "Q4_K_M"), llamacpp.quantise(file, "Q5_K_M"):
                compare_gguf(each)


if __name__ == "__main__":
    main()
