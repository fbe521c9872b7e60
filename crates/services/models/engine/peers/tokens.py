"""Compares our tokens with those of another tokenizer, on 16,000 texts in all scripts."""

import json
import random
import subprocess
import tempfile
import unicodedata
from collections.abc import Callable

from rig import ODD, ROOT, TARGET
from tokenizers import Tokenizer  # type: ignore[import-not-found]

NATIVE = TARGET / "release/examples/native"
MARKUP = [
    "<s>",
    " <mask>",
    "<|im_end|>",
    "'S",
    "'ll",
    "12345",
    "  ",
    "\n\n",
    "e\u0301",
    "ﬁ",
    "<0x41>",
]


def is_settled(character: str) -> bool:
    """Libraries learn of new characters at different times, and of new punctuation last."""
    if character == "\N{SHARADA SANDHI MARK}":
        return False  # It was punctuation only in the versions between.
    now, old = (table.category(character) for table in (unicodedata, unicodedata.ucd_3_2_0))
    return now not in ("Cn", "Cs") and now.startswith("P") == old.startswith("P")


def texts() -> list[str]:
    rng = random.Random(1)
    letters = [f"a{it}b" for it in map(chr, range(0x110000)) if is_settled(it)]
    every = [" ".join(letters[at : at + 32]) for at in range(0, len(letters), 32)]
    mixed = ["".join(rng.choices([*"".join(ODD[:-1]), *MARKUP], k=40)) for _ in range(5000)]
    prose = "".join(page.read_text() for page in sorted(ROOT.glob("specs/protocol/*.md")))
    return ODD + every + mixed + [prose[at : at + 200] for at in range(0, 440_000, 200)]


def compare(model: str, side: str, tokenize: Callable[[str], list[int]]) -> None:
    """`side` is `encoder` or `decoder`."""
    asked = texts()
    lines = "".join(json.dumps(text) + "\n" for text in asked)
    output = subprocess.check_output([NATIVE, f"{side}-tokens", model], input=lines, text=True)
    ours = [json.loads(line) for line in output.splitlines()]
    context = max(map(len, ours))
    wrong = []
    for text, ids in zip(asked, ours, strict=True):
        theirs = tokenize(text)
        if side == "encoder" and context >= 128:
            del theirs[context - 1 : -1]
        if ids != theirs:
            wrong.append((text, ids, theirs))
    print(f"  tokens: {len(wrong)} of {len(asked)} texts differ", flush=True)
    assert not wrong, ascii(wrong[:2])


def compare_folder(folder: str, kind: str) -> None:
    tokenizer = Tokenizer.from_file(f"{folder}/tokenizer.json")
    tokenizer.no_padding()
    tokenizer.no_truncation()
    encloses = kind != "generate"
    with tempfile.NamedTemporaryFile() as model:
        subprocess.check_call([NATIVE, "convert", folder, model.name])
        side = "encoder" if encloses else "decoder"
        compare(model.name, side, lambda it: tokenizer.encode(it, add_special_tokens=encloses).ids)
