"""A script and a call get the same files of an installed package."""

import os
import subprocess

import pytest
from conftest import BINARY

from pocketmesh._executor import installed

SENT = """
    atlas/__init__.py atlas/__init__.pyi atlas/data/a,b.txt atlas/data/weights.pth atlas/.hidden
    atlas/tests.py atlas/vendor/globe-1.dist-info/METADATA
    {name}-1.dist-info/METADATA {name}-1.dist-info/entry_points.txt
    """
LEFT_OUT = """
    atlas/__pycache__/__init__.cpython-311.pyc atlas/fast.abi3.so atlas/tests/test_atlas.py ../atlas
    atlas/vendor/globe-1.dist-info/RECORD
    {name}-1.dist-info/direct_url.json {name}-1.dist-info/licenses/METADATA
    """
SCRIPT = """
import atlas, pathlib
site = pathlib.Path("/in")
print(*(it.relative_to(site) for it in site.rglob("*") if it.is_file() and it.name != "task.py"))
"""


# Both must also know the same packages that work without their compiled part.
@pytest.mark.parametrize("name", sorted(installed._OPTIONAL_SPEED_UPS))
def test_a_script_and_a_call_get_the_same_files(name, tmp_path, monkeypatch):
    site = tmp_path / "site-packages"
    stem = name.replace("-", "_")
    sent, left_out = (it.format(name=stem).split() for it in (SENT, LEFT_OUT))
    for place in sent + left_out:
        (site / place).parent.mkdir(parents=True, exist_ok=True)
        (site / place).write_text("{}")
    records = site / f"{stem}-1.dist-info"
    (records / "METADATA").write_text(f"Name: {name}\nVersion: 1\n")
    (records / "RECORD").write_text("".join(f'"{place}",,\n' for place in sent + left_out))
    (tmp_path / "task.py").write_text(SCRIPT)

    environ = os.environ | {"PYTHONPATH": str(site)}
    printed = subprocess.check_output(
        [BINARY, "--quiet", "exec", tmp_path / "task.py"], env=environ
    )
    assert sorted(printed.decode().split()) == sorted(sent)

    monkeypatch.syspath_prepend(site)
    package = installed.Package(name)
    assert package.is_pure and sorted(package.files) == sorted(sent)
