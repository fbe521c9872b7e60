"""The guide "Your own software, large files and pipelines", with a user id for each member."""

import gzip
import json
import os
import random
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import test_pool
from accounts import Account, shared_folder
from lab import REPOSITORY, Lab, run, until, write

GUIDE = (REPOSITORY / "specs/guides/pipelines.md").read_text()
# Without a terminal, Snakemake cannot ask.
AGREED = " --pocketmesh-send . 2>&1"
SAMPLES = "liver", "lung", "skin", "blood"
# On Ben's PC it never ends, so the kill always meets a running job.
GC_CONTENT = """\
import os, sys, time
from Bio import SeqIO
from Bio.SeqUtils import gc_fraction

with open(snakemake.log[0], "w") as log:
    print(os.getuid(), file=log)
assert sys.prefix == os.environ["CONDA_PREFIX"]
if os.getuid() == BEN:
    print("began", flush=True)
    time.sleep(86400)
with open(snakemake.output[0], "w") as out:
    print(os.environ["ACTIVATED"], file=out)
    for record in SeqIO.parse(snakemake.input[0], "fasta"):
        print(record.id, len(record), gc_fraction(record.seq), file=out)
"""
ENVIRONMENT = {
    "bio.yaml": "channels: [conda-forge]\ndependencies: [biopython]\n",
    "bio.post-deploy.sh": """#!/bin/sh
        mkdir -p "$CONDA_PREFIX/etc/conda/activate.d"
        echo 'export ACTIVATED=yes' >"$CONDA_PREFIX/etc/conda/activate.d/mark.sh"
        """,
}


# No rule names the samples or the archive.
REPORTING = """\
rule report:
    input: "results/total"
    output: directory("results/report")
    shell: "/usr/local/src/bin/multiqc --no-version-check -m samtools results -o {output}"

rule total:
    output: "results/total"
    shell: "head -c 1M archive/raw | cat - archive/reads | cksum > {output}"
"""
FLAGSTAT = """\
{0} + 0 in total (QC-passed reads + QC-failed reads)
0 + 0 duplicates
{0} + 0 mapped (100.00% : N/A)
"""


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)


def pool(lab: Lab) -> list[Account]:
    """Ana, Ben and Cleo, as `pool.md` sets them up. Ana's own PC takes no tasks."""
    found, join, trust, *_ = test_pool.blocks("sh")
    room = lab.router()
    ana, *lenders = members = [Account(lab, room.plug()) for _ in range(3)]
    for lender, invitation in zip(lenders, ana.types(found).split()[-2:], strict=True):
        lender.agrees(join.replace("INVITATION", invitation))
        # As a child of the test, a daemon can be killed.
        lender.cli("stop")
        # Otherwise one lender could take all jobs.
        lender.set("provide.cores", 1)
        lender.launch()
    ana.agrees(trust.splitlines()[0])
    until(
        lambda: (
            [it["is_connected"] for it in ana.json("lend")["lenders"]] == [True, True]
        )
    )
    return members


def give(ana: Account, files: dict[str, str]) -> None:
    write(ana.folder, files)
    run("chown", "-R", f"{ana.user}:{ana.user}", ana.folder)


def reads() -> dict[str, str]:
    bases = random.Random(1)
    return {
        f"reads/{sample}.fa": "".join(
            f">{sample}{number}\n{''.join(bases.choices('ACGTN', k=200))}\n"
            for number in range(50)
        )
        for sample in SAMPLES
    }


def mirror_of_conda_forge(lab: Lab) -> Path:
    """The lab has no route out, so `check` has downloaded the packages."""
    channels = shared_folder(lab)
    for subdir in ("noarch", f"linux-{os.uname().machine.replace('x86_', '')}"):
        folder = channels / "conda-forge" / subdir
        folder.mkdir(parents=True)
        index = {"info": {"subdir": subdir}, "packages": {}, "packages.conda": {}}
        for file in Path(os.environ["LAB_CONDA"]).glob(
            "pkgs/**/info/repodata_record.json"
        ):
            record = json.loads(file.read_text())
            if record["subdir"] == subdir:
                shutil.copy(file.parents[2] / record["fn"], folder)
                kind = (
                    "packages.conda" if record["fn"].endswith(".conda") else "packages"
                )
                index[kind][record["fn"]] = {
                    key: it
                    for key, it in record.items()
                    if key not in ("url", "channel")
                }
        (folder / "repodata.json").write_text(json.dumps(index))
    return channels


def install_snakemake(ana: Account) -> None:
    run("cp", "-a", os.environ["SNAKEMAKE_ENV"], ana.folder / "snakemake")
    [packages] = ana.folder.glob("snakemake/lib/*/site-packages")
    shutil.copytree(REPOSITORY / "crates/python/src", packages, dirs_exist_ok=True)


def install_conda_and_snakemake(lab: Lab, ana: Account) -> str:
    """Both are in her home, which no lender can enter. Returns the lines of her profile."""
    channels = mirror_of_conda_forge(lab)
    shutil.copy(shutil.which("micromamba"), channels)
    install_snakemake(ana)
    settings = f"channel_alias: file://{channels}\nchannels: [conda-forge]\ndefault_channels: []\n"
    give(ana, {".condarc": settings})
    ana.types(f"{channels}/micromamba create -qy --no-pyc -p ~/miniforge3 conda")
    return "export USER=ana PATH=~/snakemake/bin:$HOME/miniforge3/condabin:$PATH\n"


def has_begun_at(ana: Account, lender: Account) -> str | None:
    """The job of the rule `gc` whose script runs there now."""
    for job in ana.json("job", "list"):
        if job["name"] == "gc" and job["state"] == "running":
            for attempt in ana.json("job", "attempts", job["id"]):
                is_there = (
                    attempt["device"] == lender.id and attempt["state"] == "running"
                )
                if is_there and attempt.get("output"):
                    return job["id"]
    return None


def results(ana: Account) -> dict[str, bytes]:
    return {
        it.name: it.read_bytes() for it in (ana.folder / "project/results").iterdir()
    }


@pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba")
def test_snakemake_with_conda_gives_the_local_files_although_a_lender_is_killed(
    lab: Lab,
) -> None:
    send, _, snakemake, _ = blocks("sh")
    ana, ben, cleo = pool(lab)
    profile = install_conda_and_snakemake(lab, ana)
    [snakefile] = blocks("python")
    script = GC_CONTENT.replace("BEN", str(ben.user))
    files = (
        {"Snakefile": snakefile, "scripts/gc_content.py": script}
        | ENVIRONMENT
        | reads()
    )
    give(ana, {f"project/{name}": text for name, text in files.items()})
    profile += "cd project\n"
    ana.types(profile + snakemake.replace("--executor pocketmesh", ""))
    local = results(ana)
    assert len(local) == len(SAMPLES) + 1 and b"yes" in local["table.tsv"]
    ana.types("rm -r project/results project/logs")

    [environment] = (
        it.parent for it in ana.folder.glob("project/.snakemake/conda/*/conda-meta")
    )
    count = sum(it.is_file() for it in environment.rglob("*"))
    print(f"the environment has {count} files")
    assert count > 5000
    for lender in (ben, cleo):
        lender.types(
            f"! ls {environment} && ! command -v conda && ! command -v snakemake"
        )

    with ThreadPoolExecutor() as threads:
        pipeline = threads.submit(ana.types, profile + snakemake.strip() + AGREED)
        interrupted = until(lambda: has_begun_at(ana, ben) or pipeline.done())
        ben.kill()
        said = pipeline.result()
    assert "runs on this computer" not in said, said
    assert interrupted is not True, "the pipeline ended without Ben"
    assert results(ana) == local
    ends = [
        (it["device"], it["state"]) for it in ana.json("job", "attempts", interrupted)
    ]
    assert ends == [(ben.id, "lost"), (cleo.id, "succeeded")]
    jobs = ana.json("job", "list")
    assert len(jobs) == 2 * len(SAMPLES) + 1 and not any(it["own_runs"] for it in jobs)
    users = {int(it.read_text()) for it in (ana.folder / "project/logs").iterdir()}
    assert users == {cleo.user}

    give(ana, {"reference.fa": ">one\nACGTA\n"})
    assert ana.types(send.replace("~/miniforge3/envs/bio", str(environment))) == "5\n"


def test_rows_and_make_return_files_to_their_own_paths(lab: Lab) -> None:
    _, rows, _, make = blocks("sh")
    ana, *_ = pool(lab)
    give(
        ana, {"samples.csv": blocks("csv")[0], "Makefile": blocks("make")[0]} | reads()
    )
    ana.types(rows)
    counts = {it.name: it.read_text() for it in (ana.folder / "counts").iterdir()}
    assert counts == {"liver.txt": "50\n", "left lung.txt": "50\n"}

    ana.types(make)
    for name, text in reads().items():
        packed = ana.folder / "packed" / f"{Path(name).name}.gz"
        assert gzip.decompress(packed.read_bytes()).decode() == text
    assert "Nothing to be done" in ana.types(make)


def test_multiqc_finds_all_samples_and_little_of_a_large_project_travels(
    lab: Lab,
) -> None:
    _, _, snakemake, _ = blocks("sh")
    # Every PC has it installed, so that only the project crosses the line.
    lab.mount("--bind", os.environ["LAB_MULTIQC"], "/usr/local/src")
    ana, *_ = pool(lab)
    install_snakemake(ana)
    samples = {f"results/{it}.flagstat": FLAGSTAT.format(len(it)) for it in SAMPLES}
    give(
        ana,
        {
            f"project/{it}": text
            for it, text in (samples | {"Snakefile": REPORTING}).items()
        },
    )
    ana.types("mkdir project/archive; cd project/archive; truncate -s 20G raw")
    ana.types("head -c 9M /dev/urandom >project/archive/reads")
    command = f"cd project; USER=ana ~/snakemake/bin/{snakemake.replace('--sdm conda', '')}"
    read = "cd project/results; cat total report/multiqc_data/multiqc_samtools_flagstat.txt"
    ana.types(command.replace("--executor pocketmesh", ""))
    local = ana.types(read + "; rm -r total report")
    assert all(sample in local for sample in SAMPLES)

    before = ana.host.traffic().up
    said = ana.types(command.strip() + AGREED)
    sent = ana.host.traffic().up - before
    print(f"Ana has sent {sent} bytes")
    assert ana.types(read) == local and "runs on this computer" not in said, said
    assert 9 << 20 < sent < 20_000_000
