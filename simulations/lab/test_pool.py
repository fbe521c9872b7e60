"""The guide "Pool a lab's computers", block by block, with a user id for each member."""

import os
import re
import shutil
import sys

from accounts import Account, shared_folder
from lab import REPOSITORY, Lab, until, write

GUIDE = (REPOSITORY / "specs/guides/pool.md").read_text()


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)


def workers_of_last_job(requester: Account) -> set[str]:
    [job, *_] = requester.json("job", "list")
    assert not job["own_runs"]
    return {it["peer"] for it in requester.json("job", "describe", job["id"])["unchecked"]}


def r_gives_the_local_result(ana: Account, block: str) -> None:
    write(ana.folder, {"simulate.R": blocks("r")[0]})
    assert ana.types(block) == ana.types("seq 0 7 | xargs -n 1 Rscript simulate.R")


def ffmpeg_gives_the_local_result(ana: Account, block: str) -> None:
    ana.types("""mkdir recordings local
        for pitch in 220 330 440 550; do
            ffmpeg -v error -f lavfi -i sine=$pitch:d=2 recordings/$pitch.wav
            ffmpeg -v error -i recordings/$pitch.wav local/$pitch.flac
        done""")
    ana.types(block)
    converted, local = (
        [it.read_bytes() for it in sorted((ana.folder / name).rglob("*.flac"))]
        for name in ("converted", "local")
    )
    assert len(local) == 4 and converted == local


def a_grid_search_gives_the_local_result(ana: Account) -> None:
    # The script runs as root, because Ana's user may not reach the tests' Python.
    [script] = blocks("python")
    env = {"POCKETMESH_HOME": ana.home, "PYTHONPATH": REPOSITORY / "crates/python/src"}
    pooled, local = (
        ana.host.run(sys.executable, "-B", "-c", it, env=os.environ | env, cwd=ana.folder)
        for it in (script, script.replace('"pocketmesh", native=True', '"sequential"'))
    )
    assert "num_leaves" in local.stdout and pooled.stdout == local.stdout
    assert "whom you trust may read" in pooled.stderr
    assert "not checked" in pooled.stderr.splitlines()[-1]


def test_a_lab_follows_the_guide(lab: Lab) -> None:
    found, join, trust, r, ffmpeg, label, needs, long, hours, unlend, distrust = blocks("sh")
    shared = shared_folder(lab)
    wheels = shutil.copytree(os.environ["LAB_WHEELS"], shared / "wheels")
    room = lab.router()
    ana, ben, cleo = (
        Account(lab, room.plug(), UV_OFFLINE="1", UV_FIND_LINKS=str(wheels)) for _ in range(3)
    )
    invitations = ana.types(found).split()[-2:]
    for member, invitation in zip((ben, cleo), invitations, strict=True):
        member.agrees(join.replace("INVITATION", invitation))
    ana.agrees(trust)
    # Otherwise she would finish such small jobs alone.
    ana.cli("native", "deny", "self")
    lenders = {ben.id, cleo.id}

    r_gives_the_local_result(ana, r)
    assert workers_of_last_job(ana) & lenders
    ffmpeg_gives_the_local_result(ana, ffmpeg)
    assert workers_of_last_job(ana) & lenders
    a_grid_search_gives_the_local_result(ana)
    assert workers_of_last_job(ana) & lenders

    genomes = str(write(shared / "genomes", {"yeast": "ACGT"}))
    ben.agrees(label.replace("/srv/genomes", genomes))
    assert ana.types(needs.replace("/srv/genomes", genomes)) == "yeast\n"
    assert workers_of_last_job(ana) == {ben.id}
    assert ana.types(long) == "5 steps\n"
    assert "ana" in ben.types(hours) and "ben" in ana.types(hours)

    ben.types(unlend)
    assert ana.types("pocketmesh run --native --range 0..4 -- id -u") == f"{cleo.user}\n" * 4
    ana.types(distrust)
    until(lambda: not ana.json("native", "list")["lent_slots"])


def test_four_routed_subnets_pool_their_pcs_while_the_founder_is_off(lab: Lab) -> None:
    found, join, _, r, *_ = blocks("sh")
    networks = "10.20.1", "10.20.2", "172.16.3", "100.64.4"
    ana, ben, cleo, dan = members = [Account(lab, lab.subnet(it)) for it in networks]
    invitations = ana.types(found.replace("ben cleo", "ben cleo dan")).split()[-3:]
    for member, invitation in zip(members[1:], invitations, strict=True):
        member.agrees(join.splitlines()[0].replace("INVITATION", invitation))
    until(lambda: all(it.status()["peers"] == 3 for it in members))
    for member in members:
        member.agrees("\n".join(f"pocketmesh {it} --all" for it in ("lend", "trust")))
    ana.cli("stop")
    for member in (ben, cleo, dan):
        member.types("pocketmesh stop && pocketmesh daemon --detach")

    r_gives_the_local_result(ben, r)
    assert workers_of_last_job(ben) & {cleo.id, dan.id}
