"""The notebook and the examples of the guide run."""

import re
from pathlib import Path

import nbclient
import nbformat
import pytest
from conftest import GUESTS, PROJECT


def test_the_notebook_ends_with_a_plot(data_dir: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POCKETMESH_HOME", str(data_dir))
    notebook = nbclient.execute(nbformat.read(PROJECT / "primes.ipynb", 4), cwd=str(PROJECT))
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    assert any("148,933 primes" in output.get("text", "") for output in outputs)
    assert "image/png" in outputs[-1]["data"]


def test_the_guide_runs(data_dir: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("POCKETMESH_HOME", str(data_dir))
    monkeypatch.chdir(GUESTS)
    guide = (PROJECT / "../../specs/guides/python.md").read_text()
    blocks = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    assert blocks
    for block in blocks:
        exec(block, {})
