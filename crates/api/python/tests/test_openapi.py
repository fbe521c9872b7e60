"""Schemathesis finds no request that makes a daemon fail, or answer against its document."""

import os
import subprocess
from pathlib import Path

from conftest import GUESTS, PROJECT, read, running_testnet

from pocketmesh import Client


def test_no_generated_request_fails(tmp_path: Path) -> None:
    # A testnet of its own, because the requests change the daemon.
    with running_testnet(tmp_path / "net") as folder:
        client = Client(folder)
        job = client.submit(
            GUESTS / "primes.wasm", ["{index}", "0", "9"], indices=range(4), mesh=True
        )
        known = {
            "TOKEN": read(folder, "api.token"),
            "JOB": job.id,
            "BLOB": job.result().report["program"],
        }
        command = ["schemathesis", "--config-file", PROJECT / "tests/schemathesis.toml", "run"]
        command += [PROJECT / "../openapi.json", "--url", read(folder, "api.url")]
        command += os.environ.get("SCHEMATHESIS_ARGS", "--seed 1 --max-examples 10").split()
        subprocess.run(command, env=os.environ | known, cwd=tmp_path, check=True)
        client.status()
