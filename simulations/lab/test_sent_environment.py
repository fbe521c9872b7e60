"""`Executor(send_environment=True)` at lenders with other user ids, and without any index."""

import json
import os
import shutil
from pathlib import Path

import pytest
from accounts import Account
from lab import REPOSITORY, Lab, run
from test_pipelines import give, install_snakemake, mirror_of_conda_forge, pool

FILES = {
    "data/word": "sent",
    "unsent": "stays",
    "src/editable.py": "import pathlib\ndef home(): return pathlib.Path(__file__).resolve().name",
    "script.py": """\
import ctypes, inspect, json, os, sys
import editable, pocketmesh, rpds, unrecorded

def call(_):
    inspect.stack()
    return [len(rpds.List([1, 2])), unrecorded.own.triple(2), editable.home(), os.environ["DATA"]]

def raised(future):
    return f"{type(future.exception()).__name__}: {future.exception()}"

unsent, word = os.path.abspath("unsent"), os.path.abspath("data/word")
with pocketmesh.Executor(native=True, send_environment=True, reads=["data"]) as ex:
    assert list(ex.map(call, range(40))) == [call(0)] * 40
    assert ex.submit(lambda: open(word).read()).result() == "sent"
    found = {
        "user": ex.submit(os.getuid).result(),
        "error": raised(ex.submit(lambda: 1 / 0)),
        "python": raised(ex.submit(os.path.exists, unsent)),
        "compiled": raised(ex.submit(lambda: ctypes.CDLL(None).access(unsent.encode(), 0))),
        "listing": raised(ex.submit(os.listdir, os.getcwd())),
    }
with pocketmesh.Executor(native=True) as ex:
    try:
        ex.submit(call, 0)
    except pocketmesh.CannotTravel as error:
        found["unpublished"] = str(error)
print(json.dumps(found))
""",
}
IN_CONDA = """\
import os, pocketmesh
from Bio.Align import PairwiseAligner

def score(other):
    return PairwiseAligner().score("ACGTAC", other)

with pocketmesh.Executor(native=True, send_environment=True) as ex:
    assert list(ex.map(score, ["ACT", "GG"])) == [score("ACT"), score("GG")]
    print(ex.submit(os.getuid).result())
"""


def install_in_project(ana: Account) -> None:
    """The environment of Snakemake has compiled packages. It gets two more of other kinds."""
    install_snakemake(ana)
    (ana.folder / "project").mkdir()
    venv = (ana.folder / "snakemake").rename(ana.folder / "project/.venv")
    [site] = venv.glob("lib/*/site-packages")
    (site / "editable.pth").write_text(f"{ana.folder}/project/src\n")
    (site / "unrecorded").mkdir()
    (site / "unrecorded/__init__.py").write_text(
        "import ctypes\nown = ctypes.CDLL(__path__[0] + '/own.so')"
    )
    source = ana.folder / "own.c"
    source.write_text("int triple(int x) { return 3 * x; }")
    run("cc", "-shared", "-o", site / "unrecorded/own.so", source)
    give(ana, {f"project/{name}": text for name, text in FILES.items()})


def test_calls_run_in_a_virtual_environment_and_miss_no_file_silently(lab: Lab) -> None:
    ana, *lenders = pool(lab)
    install_in_project(ana)
    project = ana.folder / "project"
    found = json.loads(ana.types("cd project; DATA=$PWD/.venv/share .venv/bin/python script.py"))
    assert found["user"] in [it.user for it in lenders]
    assert found["error"] == "ZeroDivisionError: division by zero"
    for name in ("python", "compiled"):
        assert found[name].startswith("CannotTravel: ") and f"{project}/unsent" in found[name]
    assert found["listing"].startswith(f'CannotTravel: a call listed "{project}"')
    assert "`unrecorded`" in found["unpublished"]
    assert "send_environment=True" in found["unpublished"]


@pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba")
def test_calls_run_in_a_conda_environment(lab: Lab) -> None:
    ana, *lenders = pool(lab)
    channels = mirror_of_conda_forge(lab)
    shutil.copy(shutil.which("micromamba"), channels)
    ana.types(
        f"{channels}/micromamba create -qy --no-pyc -p ~/bio -c {channels}/conda-forge biopython"
    )
    # The package and its pure dependencies lie outside of the environment.
    [site] = Path(os.environ["SNAKEMAKE_ENV"]).glob("lib/*/site-packages")
    shutil.copytree(REPOSITORY / "crates/python/src", ana.folder / "tools")
    for name in "anyio certifi cloudpickle h11 http idna packaging tqdm typing_extensions".split():
        run("cp", "-a", *site.glob(f"{name}*"), ana.folder / "tools")
    give(ana, {"script.py": IN_CONDA})
    user = ana.types("PYTHONPATH=tools bio/bin/python script.py")
    assert int(user) in [it.user for it in lenders]
