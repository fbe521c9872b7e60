"""Made models, and a hub that has them."""

from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab import BINARY, run

# `cargo test` builds it, and so do the lab's recipes of `just`.
MADE = Path(BINARY).parent / "examples/made"


def made_models(folder):
    run(MADE, folder)
    return folder


def start_hub(lab):
    """Returns the host of a hub with one repository, `made/models`."""
    host, folder = lab.server(), lab.folder / "hub"
    made_models(folder / "made/models/resolve/main")
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    lab.serve(host, lambda: ThreadingHTTPServer((host.ip, 80), handler))
    return host
