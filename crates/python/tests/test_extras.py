"""Which optional dependencies go with native calls. No daemon runs here."""

import pytest

from pocketmesh._executor import installed
from pocketmesh._executor.roads import Native

REQUIREMENTS = {
    "shelf": [
        "reader; extra == 'formats'",
        "not-installed; extra == 'formats'",
        "clashing; extra == 'formats'",
        "unpublished; extra == 'formats'",
        "painter; extra == 'plots'",
        "checker; extra == 'tests'",
    ],
    "reader": ["unzipper", "painter; extra == 'formats'"],
    "clashing": ["unzipper>1"],
    **dict.fromkeys(["unzipper", "unpublished", "painter", "checker"], []),
}


@pytest.fixture
def site(tmp_path, monkeypatch):
    for name, requirements in REQUIREMENTS.items():
        lines = [f"Name: {name}", "Version: 1"]
        lines += [f"Provides-Extra: {extra}" for extra in ("formats", "plots", "tests")]
        lines += [f"Requires-Dist: {requirement}" for requirement in requirements]
        (tmp_path / f"{name}-1.dist-info").mkdir()
        (tmp_path / f"{name}-1.dist-info/METADATA").write_text("\n".join(lines))
    (tmp_path / "unpublished-1.dist-info/direct_url.json").write_text('{"url": "file:///x"}')
    (tmp_path / "shelf/plots").mkdir(parents=True)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(installed, "_providers", lambda: {"shelf": ["shelf"]})


def test_installed_extras_go_along_if_workers_can_install_them(site):
    usual = {"shelf==1", "reader==1", "unzipper==1"}
    assert Native(None).library("shelf").packages == usual
    assert Native(None).library("shelf.plots.bars").packages == usual | {"painter==1"}
    assert Native(None, with_extras=False).library("shelf").packages == {"shelf==1"}
