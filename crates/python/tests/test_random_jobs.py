"""The short form of `random_jobs`. `just long random-jobs` runs any number of them."""

import sys
from pathlib import Path

import pytest
from conftest import BINARY
from daemons import run

FORMS = {
    # The single seeds draw sandboxed programs that work in their folder.
    "calm": ["0..40", "46", "74", "77", "78", "86", "111", "116", "143"],
    # One at a time, so that the seed of a failure has all the shortages that hit its job.
    "shortages": ["1000..1015", "--shortages", "--at-once", "1"],
}


@pytest.mark.parametrize("args", FORMS.values(), ids=list(FORMS))
def test_random_jobs_give_what_local_processes_give(args):
    run(sys.executable, "-m", "random_jobs", BINARY, *args, cwd=Path(__file__).parent)
