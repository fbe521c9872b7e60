"""Ordinary workloads give what they give with joblib's own processes, or they raise.

With `POCKETMESH_SCIENCE=1` all of them run. Otherwise every fourth does, and in the sandbox none
that needs the largest runtime.
"""

import importlib
import inspect
import os

import joblib
import pytest
from differences import assert_alike
from differential import SANDBOX_VERSIONS

import pocketmesh.joblib  # noqa: F401
from pocketmesh import CannotTravel

IS_LONG = bool(os.getenv("POCKETMESH_SCIENCE"))
LIBRARIES = ("joblib", "numpy", "pandas", "scipy", "sklearn")
SMALL_RUNTIMES = ("joblib", "numpy")

# Since version 1.18, scipy gives all ranks as floats.
OF_OTHER_VERSION = {"ranks_of_tied_exam_marks": "the sandbox has scipy 1.18"}


def workloads(libraries):
    for library in libraries:
        module = importlib.import_module(f"differential.of_{library}")
        found = [
            pytest.param(function, id=f"{library}-{name}")
            for name, function in inspect.getmembers(module, inspect.isfunction)
            if function.__module__ == module.__name__ and not name.startswith("_")
        ]
        yield from found if IS_LONG else found[::4]


def with_loky(workload):
    with joblib.parallel_config(backend="loky", n_jobs=2):
        return workload()


def with_pocketmesh(workload, **options):
    with joblib.parallel_config(backend="pocketmesh", **options):
        return workload()


@pytest.mark.parametrize("workload", list(workloads(LIBRARIES if IS_LONG else SMALL_RUNTIMES)))
def test_in_the_sandbox(alone, workload):
    if refusal := OF_OTHER_VERSION.get(workload.__name__):
        with pytest.raises(CannotTravel, match=refusal):
            with_pocketmesh(workload, daemon=alone)
    else:
        got = with_pocketmesh(workload, daemon=alone, modules=SANDBOX_VERSIONS)
        assert_alike(got, with_loky(workload))


@pytest.mark.parametrize("workload", list(workloads(LIBRARIES)))
def test_natively(own, workload):
    assert_alike(with_pocketmesh(workload, daemon=own, native=True), with_loky(workload))
