"""The notebook and the examples of README and the guides run."""

from pathlib import Path

import nbclient
import nbformat
import pytest
from conftest import PROJECT, examples, python


def test_the_notebook_ends_with_a_plot(data_dir: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POCKETMESH_HOME", str(data_dir))
    notebook = nbclient.execute(nbformat.read(PROJECT / "primes.ipynb", 4), cwd=str(PROJECT))
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    assert any("148,933 primes" in output.get("text", "") for output in outputs)
    assert "image/png" in outputs[-1]["data"]


@pytest.mark.parametrize("page", ["README", "specs/guides/python", "specs/guides/python-client"])
def test_the_examples_of_a_page_run_in_an_empty_folder(data_dir, page, tmp_path, monkeypatch):
    monkeypatch.setenv("POCKETMESH_HOME", str(data_dir))
    monkeypatch.chdir(tmp_path)
    for block in examples(page, native=False):
        assert python("-c", block).stdout
