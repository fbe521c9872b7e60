"""Which hidden files of the folders in `reads` travel."""

import os
import pickle
from pathlib import Path

import pytest

from pocketmesh._executor.calls import Setup
from pocketmesh._executor.folders import Folders
from pocketmesh._executor.roads import SITE
from pocketmesh._task.site import LAYOUT

NEEDED = {"data/a", "data/store/.zarray", "data/site-packages/plots/.style"}
HIDDEN = {"data/.env", "data/.git/config", "data/store/.ipynb_checkpoints/a"}


@pytest.mark.parametrize(
    ("reads", "expected"),
    [
        (["data"], NEEDED),
        (["data", "data/.env"], NEEDED | {"data/.env"}),
        (["data/.git"], {"data/.git/config"}),
        (["data/."], NEEDED | HIDDEN),
    ],
)
def test_hidden_files_travel_only_if_named_or_needed(reads, expected, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for path in map(Path, NEEDED | HIDDEN):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("x")
    folders = Folders(reads, None, {})
    layout = pickle.loads(folders.add_to(Setup({}, {})).files[f"{SITE}/{LAYOUT}"])
    assert {os.path.relpath(path) for path, *_ in layout.files} == expected
    assert {path for path in NEEDED | HIDDEN if folders.sends(os.path.abspath(path))} == expected
