"""The short form of `random_jobs`. `just long random-jobs` runs any number of them."""

import sys
from pathlib import Path

import pytest
from conftest import BINARY
from daemons import run


@pytest.mark.parametrize("args", [["0..40"], ["1000..1015", "--shortages"]], ids=["calm", "short"])
def test_random_jobs_give_what_local_processes_give(args):
    run(sys.executable, "-m", "random_jobs", BINARY, *args, cwd=Path(__file__).parent)
