"""describe.py NAME…: prints runtimes.json, with one line for each runtime."""

import json
import sys
from pathlib import Path

from blake3 import blake3


def describe(name: str) -> str:
    wasm = Path(f"{name}.wasm").read_bytes()
    contents = json.loads(Path(f"{name}.json").read_text())
    return json.dumps({"name": name, "id": blake3(wasm).hexdigest(), "len": len(wasm), **contents})


print("[", ",\n".join(map(describe, sys.argv[1:])), "]", sep="\n")
