"""Schemathesis finds no request that makes a daemon fail, or answer against its document."""

import os
import subprocess
from pathlib import Path

import pytest
from conftest import GUESTS, PROJECT, read, running_testnet

from pocketmesh import ApiError, Client

PRIMES = GUESTS / "primes.wasm"


def test_no_generated_request_fails(tmp_path: Path) -> None:
    # A testnet of its own, because the requests change the daemon.
    with running_testnet(tmp_path / "net") as folder:
        client = Client(folder)
        job = client.submit(PRIMES, ["{index}", "0", "9"], indices=range(4), mesh=True)
        spare = client.submit(PRIMES, ["0", "0", "9"])
        list(job.stream())
        # A waiting job keeps the program from being collected.
        client.submit(PRIMES, mesh=True, max_price=1)
        known = {
            "TOKEN": read(folder, "api.token"),
            "JOB": job.id,
            "SPARE_JOB": spare.id,
            "BLOB": spare.result().report["program"],
        }
        command = ["schemathesis", "--config-file", PROJECT / "tests/schemathesis.toml", "run"]
        command += [PROJECT / "../runtime/api/openapi.json", "--url", read(folder, "api.url")]
        command += os.environ.get("SCHEMATHESIS_ARGS", "--seed 1 --max-examples 3").split()
        subprocess.run(command, env=os.environ | known, cwd=tmp_path, check=True)
        # Had a request removed these, the later ones would have tested nothing.
        assert job.result().stdout
        assert client.download(known["BLOB"])


@pytest.mark.parametrize("number", [0, 2**64 - 1])
def test_no_extreme_number_in_a_valid_job_fails(data_dir: Path, number: int) -> None:
    # A generated job is rarely valid in all its other fields.
    client = Client(data_dir)
    cases = [
        {"indices": range(number)},
        {"indices": range(max(number - 2, 0), number)},
        {"budget": str(number**2)},
        *({key: number} for key in ["max_price", "per_gib", "deadline_ms"]),
        *({"limits": {key: number}} for key in ["fuel", "memory", "output", "wall_ms"]),
        *({"inputs": [b"a\n"], "split": {key: number}} for key in ["lines", "bytes"]),
    ]
    for options in cases:
        try:
            job = client.submit(GUESTS / "noop.wasm", **options)
        except ApiError as error:
            assert error.code in ("invalid", "bad_program", "empty_range"), options
        else:
            job.describe()
            job.stop()
