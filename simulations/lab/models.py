"""Made models, a real one for the long forms, and a hub that has them."""

import os
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab import BINARY, Lab, run
from lab.hosts import Host

# `cargo test` builds it, and so do the lab's recipes of `just`.
MADE = Path(BINARY).parent / "examples/made"
SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"
# Tests run side by side with one cache, and a download locks the folder of its name there.
MADE_REPOSITORY = f"made/models-{os.getpid()}"
MADE_LLAMA = f"{MADE_REPOSITORY}/llama.gguf"


def made_models(folder: Path) -> Path:
    run(MADE, folder)
    return folder


def smollm2() -> Path:
    """Its files. The lab has no route to the real hub, so the recipe downloads them."""
    assert "LAB_SMOLLM2" in os.environ, "run this with `just long shared-models`"
    return Path(os.environ["LAB_SMOLLM2"])


def start_hub(lab: Lab, has_smollm2: bool = False) -> Host:
    """Returns the host of a hub with `MADE_REPOSITORY`."""
    host, folder = lab.server(), lab.folder / "hub"
    made_models(folder / MADE_REPOSITORY / "resolve/main")
    if has_smollm2:
        (folder / SMOLLM2 / "resolve").mkdir(parents=True)
        (folder / SMOLLM2 / "resolve/main").symlink_to(smollm2())
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    lab.serve(host, lambda: ThreadingHTTPServer((host.ip, 80), handler))
    return host
