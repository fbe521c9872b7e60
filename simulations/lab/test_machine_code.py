"""A mesh compiles a Python runtime once. `--long` tries all three, between homes on cable."""

import json
import platform
import shutil
import time
from pathlib import Path

import pytest
from lab import BINARY, CABLE, IS_LONG, PLAIN, until, write

LISTED = Path(__file__).parents[2] / "crates/runtime/local/src/machine_code.json"
SCRIPTS = {
    "python": "print(sum(range(10)))",
    "python-numpy": "import numpy; print(numpy.arange(10).sum())",
    "python-science": "import pandas; print(pandas.Series(range(10)).sum())",
}


class Device:
    """A peer behind a router, whose cache is empty."""

    def __init__(self, lab, binary=BINARY, settings=None):
        settings = {"provide.prepare_after": "10h", **(settings or {})}
        self.peer = lab.install(lab.home(CABLE if IS_LONG else PLAIN), settings, binary)
        self.cache = self.peer.home.with_suffix(".cache")
        self.peer.start(wrapper=["env", f"XDG_CACHE_HOME={self.cache}"])

    def log(self):
        return self.peer.home.with_suffix(".log").read_text()

    def compiled(self):
        """Only a device that has compiled a runtime has its compressed file in the cache."""
        return list(self.cache.glob("pocketmesh/compiled/*.zst"))

    def has_blob(self, blob):
        """A file of machine code becomes a blob when a peer asks for it."""
        return self.peer.cli("blob", "stat", blob, code=None).returncode == 0

    def meets(self, other):
        until(lambda: self.peer.connection(other.peer))

    def computes(self, runtime, source):
        began = time.monotonic()
        task = f"builtin:{runtime}", "--", "-c", SCRIPTS[runtime]
        assert self.peer.cli("run", "--fleet-only", *task).stdout == "45\n"
        print(f"{runtime}, {source}: {time.monotonic() - began:.1f} s")


def start_relay(lab):
    """It has no code to give."""
    empty = ["env", f"XDG_CACHE_HOME={lab.folder}/empty"]
    lab.peer(settings={"provide.enabled": False}, wrapper=empty)


def package(folder, runtime, code):
    """Returns the binary of an installed package."""
    write(folder, {f"lib/pocketmesh/{runtime}.{platform.machine()}.zst": code})
    (folder / "bin").mkdir()
    return shutil.copy(BINARY, folder / "bin/pocketmesh")


@pytest.mark.parametrize("runtime", SCRIPTS if IS_LONG else ["python"])
def test_one_device_compiles_and_the_others_get_its_code(lab, runtime):
    start_relay(lab)
    first = Device(lab)
    first.computes(runtime, "compiled")
    [file] = first.compiled()
    code = bytearray(file.read_bytes())

    packaged = Device(lab, package(lab.folder / "whole", runtime, code))
    packaged.computes(runtime, "from the package")
    assert not packaged.compiled() and "from peers" not in packaged.log()
    packaged.peer.stop()

    code[len(code) // 2] ^= 1
    binary = package(lab.folder / "damaged", runtime, code)
    listed = json.loads(LISTED.read_text())
    [blob] = [it["compressed"]["id"] for it in listed if it["file"] == file.name]
    assert not first.has_blob(blob)

    asking = Device(lab, binary)
    asking.meets(first)
    asking.computes(runtime, "from a peer")
    assert "refused the machine code" in asking.log()
    until(lambda: first.has_blob(blob))
    # On a busy machine, it rightly gives the download up. The daemon's unit tests say when.
    has_given_up = "is_slow=true" in asking.log()
    assert bool(asking.compiled()) == has_given_up
    assert ("from peers" in asking.log()) != has_given_up
    assert not (IS_LONG and has_given_up), "the printed time is not that of a download"
    asking.peer.stop()

    # `blob get` waits however long it takes, and leaves the daemon nothing to give up.
    patient = Device(lab, binary)
    patient.meets(first)
    patient.peer.cli("blob", "get", blob, "--from", first.peer.id, "-o", lab.folder / "fetched")
    patient.computes(runtime, "fetched before")
    assert "refused the machine code" in patient.log()
    assert not patient.compiled() and "from peers" in patient.log()


def test_an_idle_worker_prepares_the_runtimes_that_it_allows_until_it_is_paused(lab):
    start_relay(lab)
    worker = Device(lab)
    worker.peer.cli("deny", "add", "builtin:python")
    worker.peer.set("provide.prepare_after", "1s")
    until(lambda: "preparing python-numpy," in worker.log())
    assert "preparing python," not in worker.log()
    if IS_LONG:
        until(worker.compiled)
    worker.peer.cli("provide", "never")
    until(lambda: "stopped preparing" in worker.log())
