"""Which optional dependencies go with native calls."""

import os
import pkgutil

import pytest

from pocketmesh import CannotTravel, Executor, TaskFailed
from pocketmesh._executor import extras, installed
from pocketmesh._executor.roads import Native

REQUIREMENTS = {
    "shelf": [
        "reader; extra == 'formats'",
        "not-installed; extra == 'formats'",
        "clashing; extra == 'formats'",
        "unpublished; extra == 'formats'",
        "malformed; extra == 'formats'",
        "painter; extra == 'plots'",
        "checker; extra == 'tests'",
    ],
    "reader": ["unzipper", "painter; extra == 'formats'"],
    "malformed": ["unzipper>=1.*"],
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
    (tmp_path / "unzipper-1.dist-info/RECORD").write_text("unzipper.so,,")
    (tmp_path / "unzipper.so").touch()
    (tmp_path / "shelf/plots").mkdir(parents=True)
    monkeypatch.syspath_prepend(tmp_path)
    installed._read_package.cache_clear()
    providers = installed._providers() | {"shelf": ["shelf"], "reader": ["reader"]}
    monkeypatch.setattr(installed, "_providers", lambda: providers)


def test_installed_extras_go_along_if_workers_can_install_them(site):
    def lines(module, **options):
        return set(extras.requirements(Native(None, **options).library(module)))

    usual = {"reader==1", "unzipper==1", "--only-binary unzipper"}
    assert lines("shelf") == usual
    assert lines("shelf.plots.bars") == usual | {"painter==1"}
    assert not lines("shelf", with_extras=False)


def test_a_call_imports_a_compiled_extra(own, monkeypatch):
    monkeypatch.setattr(installed, "optional_for", lambda _: installed.packages_for("numpy"))
    with Executor(own, native=True) as ex:
        assert ex.submit(lambda: __import__("numpy").__name__).result() == "numpy"


def test_extras_that_a_device_cannot_install_fail_only_their_users(own, site, monkeypatch):
    def work(x):
        with open(log, "a") as file:
            print(x, file=file)
        return -x

    log = own / "native/tasks/home/calls"
    monkeypatch.setattr(installed, "optional_for", lambda _: installed.packages_for("shelf"))
    # With this many, some calls go ahead to be timed.
    calls = range(9 * os.cpu_count())
    with Executor(own, native=True) as ex:
        assert list(ex.map(work, calls)) == [-x for x in calls]
        with pytest.raises(CannotTravel, match="looked for `shelf`.*could not install"):
            ex.submit(lambda: pkgutil.resolve_name("shelf")).result()
        assert ex.submit(abs, -1).result() == 1
    assert sorted(map(int, log.read_text().split())) == list(calls)

    with Executor(own, native=True, modules=["reader"]) as ex:
        with pytest.raises(TaskFailed, match="(?s)uv cannot make the env.*send_environment"):
            ex.submit(abs, 1).result()
