"""`snakemake --executor pocketmesh` with two lenders. The lab has the scene with conda."""

import os
import pty
import re
import shutil
import signal
import subprocess
from importlib.metadata import distribution
from pathlib import Path
from textwrap import dedent

import pytest
from conftest import BINARY, python
from daemons import NOBODY, PATIENCE_S, run, until
from devices import Devices

from pocketmesh import Client

# Only a lender's task has this variable.
WHERE = "(printenv POCKETMESH_CONFINED || echo 0)"


@pytest.fixture(scope="module")
def borrower():
    """Its lenders have two cores and one. It runs no tasks itself."""
    with Devices(BINARY) as devices:
        venv = devices.folder / "venv"
        run("cp", "-a", os.environ["SNAKEMAKE_ENV"], venv)
        [packages] = venv.glob("lib/*/site-packages")
        # The files of the wheel, so a package that it lacks is missing here too.
        for file in distribution("pocketmesh").files:
            (packages / file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(file.locate(), packages / file)
        borrower = devices.add("borrower").init("lending").launch_on_loopback("--dedicated")
        for cores in (1, 2):
            lender = devices.add(f"lender{cores}").init("lending")
            lender.set("provide.cores", cores)
            lender.launch_on_loopback("--dedicated", near=borrower)
            lender.cli("lend", borrower.id, "--yes")
            borrower.cli("trust", lender.id)
        until(lambda: Client(borrower.home).get("/v1/native")["lent_slots"] == 3)
        yield borrower


class Project:
    """A folder with `work` in it, where Snakemake runs."""

    def __init__(self, borrower, name):
        self.borrower = borrower
        self.client = Client(borrower.home)
        self.folder = borrower.home.parent / name
        self.work = self.folder / "work"
        self.work.mkdir(parents=True)
        self.earlier = {it["id"] for it in self.client.jobs()}

    def write(self, files):
        """A `Path` becomes a link."""
        for name, content in files.items():
            path = self.work / name
            path.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(content, Path):
                path.symlink_to(content)
            else:
                path.write_text(dedent(content).replace("WHERE", WHERE))
        if os.geteuid() == 0:
            run("chown", "-R", f"{NOBODY}:{NOBODY}", self.folder)
        return self

    def command(self, *args, executor="pocketmesh"):
        top = self.folder.parent
        return [
            *self.borrower.wrapper,
            *("env", f"--chdir={self.work}", f"PATH={top}/venv/bin:{top}:/usr/bin:/bin"),
            f"POCKETMESH_HOME={self.borrower.home}",
            "SECRET=word",
            *("snakemake", "--executor", executor, "--jobs", "4", "--scheduler", "greedy", *args),
        ]

    def run(self, *args, code=0, executor="pocketmesh"):
        """Returns what Snakemake has said."""
        return run(*self.command(*args, executor=executor), code=code).stderr

    def read(self, name):
        return (self.work / name).read_text()

    def jobs(self):
        return [it for it in self.client.jobs() if it["id"] not in self.earlier]

    def results(self):
        paths = Path(self.work / "results").resolve().rglob("*")
        return {str(it): it.is_file() and it.read_bytes() for it in paths}


@pytest.fixture
def project(borrower, request):
    return Project(borrower, re.sub(r"\W", "_", request.node.name))


def staying(said):
    return set(re.findall(r"pocketmesh: rule (\w+) runs on this computer", said))


def test_the_package_does_not_need_snakemake():
    python("-c", "import sys; sys.modules['snakemake'] = None; import pocketmesh")


PIPELINE = {
    "config.yaml": "word: hello",
    "data/a b.txt": "3\n1\n2\n",
    "data/c.txt": "9\n8\n",
    "data/c.txt.idx": "an undeclared index\n",
    "data/folder/link": Path("../../../outside.txt"),
    "../outside.txt": "outside\n",
    "../disk/.keep": "",
    "results": Path("../disk"),
    "workflow/scripts/sibling.py": "def total(path): return sum(map(int, open(path)))",
    "workflow/scripts/total.py": """
        from sibling import total
        number = snakemake.params.n * total(snakemake.input[0])
        with open(snakemake.output[0], "w") as out:
            print(snakemake.config["word"], number, file=out)
        """,
    "workflow/scripts/first.sh": 'head -n 1 "${snakemake_input[0]}" > "${snakemake_output[0]}"',
    "tools/shout.py": "import case, sys; print(case.upper(sys.stdin.read()))",
    "tools/case.py": "upper = str.upper",
    "wrappers/copy/environment.yaml": "dependencies: []",
    "wrappers/copy/wrapper.py": """
        from snakemake.shell import shell
        shell("cp {snakemake.input} {snakemake.output}")
        """,
    "workflow/rules/paths.smk": """
        rule paths:
            input: os.path.abspath("../outside.txt"), "../outside.txt", "data/folder",
                workflow.basedir + "/../data/c.txt", workflow.source_path("../scripts/first.sh")
            output: "../disk/paths", link="results/link"
            shell: '''cat {input[0]} {input[1]} {input[2]}/link {input[3]} {input[4]} > {output[0]}
                ln -sr {input[1]} {output.link}'''
        rule undeclared:
            input: "data/c.txt"
            output: "results/undeclared"
            shell: '''cat {input}.idx data/a*.txt | python tools/shout.py > {output}
                find {input} -type f >> {output}
                echo '{{index}} {{input}}' $PREFIX > {output}.idx'''
        """,
    "workflow/Snakefile": """
        configfile: "config.yaml"
        shell.prefix("set -euo pipefail; PREFIX=yes; ")
        NAMES = glob_wildcards("data/{name,[^/]+}.txt").name
        rule all:
            input: "results/all", "results/undeclared", "../disk/paths", "results/copy"
        include: "rules/paths.smk"
        rule sort:
            input: "data/{name}.txt"
            output: temp("sorted/{name}")
            shell: "sort {input:q} > {output:q}"
        rule total:
            input: "sorted/{name}"
            output: "results/{name}.total"
            params: n=lambda wildcards: len(wildcards.name)
            script: "scripts/total.py"
        checkpoint split:
            input: "data/c.txt"
            output: directory("results/parts"), touch("results/split.done")
            shell: "mkdir -p {output[0]}/empty; split -l 1 {input} {output[0]}/"
        rule first:
            input: "results/parts/{part}"
            output: "results/{part}.first"
            script: "scripts/first.sh"
        rule copy:
            input: "data/c.txt"
            output: "results/copy"
            wrapper: "file:" + os.path.abspath("wrappers/copy")
        def firsts(wildcards):
            parts = sorted(os.listdir(checkpoints.split.get().output[0]))
            return [f"results/{it}.first" for it in parts if len(it) == 2]
        rule gather:
            input: firsts, expand("results/{name}.total", name=sorted(NAMES))
            output: "results/all"
            run:
                Path(output[0]).write_text("".join(Path(it).read_text() for it in input))
        """,
}


def test_a_pipeline_gives_the_files_of_a_local_run(project):
    project.write(PIPELINE).run(executor="local")
    local = project.results()
    shutil.rmtree(project.folder / "disk")
    said = project.write({"../disk/.keep": ""}).run("--pocketmesh-send", ".")
    assert project.results() == local
    assert project.read("results/all") == "9\n8\nhello 18\nhello 17\n"
    assert staying(said) == {"gather", "paths"}, said
    assert len(project.jobs()) == 9
    assert not list(project.work.glob("sorted/*"))
    assert (project.work / "results").is_symlink()
    assert "Nothing to be done" in project.run()


def test_threads_memory_logs_and_benchmarks(project):
    snakefile = """
        rule wide:
            output: "wide"
            log: "logs/wide"
            benchmark: "wide.tsv"
            threads: 64
            resources: mem_mb=300
            shell: '''echo {threads} $POCKETMESH_CORES $OMP_NUM_THREADS > {output}
                echo noted > {log}; echo printed >&2; touch {resources.tmpdir}/$$
                rm {resources.tmpdir}/$$; python -c "import time; x = b'x' * (50 << 20); time.sleep(1.5)"'''
        rule greedy:
            output: "greedy"
            log: "logs/greedy"
            resources: mem_mb=50
            shell: "echo began > {log}; python -c 'x = bytes([1]) * (300 << 20); import time; time.sleep(600)'"
        rule gpu:
            output: "gpu"
            resources: gpu=9
            shell: "touch {output}"
        """  # noqa: E501
    said = project.write({"Snakefile": snakefile}).run("-k", "wide", "greedy", "gpu", code=1)
    assert project.read("wide") == "2 2 2\n" and project.read("logs/wide") == "noted\n"
    assert "\nprinted\n" in said
    figures = dict(zip(*map(str.split, project.read("wide.tsv").splitlines()), strict=True))
    assert float(figures["s"]) >= 1.5 and float(figures["max_rss"]) >= 50
    assert project.read("logs/greedy") == "began\n" and "with the resource `mem_mb`" in said
    assert "rule gpu: no device" in said
    assert {it["state"] for it in project.jobs()} == {"complete", "partial", "stopped"}


def test_with_cores_a_job_gets_the_threads_of_a_local_run(project):
    snakefile = """
        rule all:
            input: "narrow", "wide", "inline"
        rule narrow:
            output: "narrow"
            threads: 2
            shell: "(WHERE; echo {threads}) > {output}"
        use rule narrow as wide with:
            output: "wide"
            threads: 64
        rule inline:
            output: "inline"
            threads: 64
            run: Path(output[0]).write_text(str(threads))
        """
    said = project.write({"Snakefile": snakefile}).run("--cores", "50")
    assert list(map(project.read, ["narrow", "wide", "inline"])) == ["1\n2\n", "0\n50\n", "50"]
    assert "no device has 50 cores: use --cores 2" in said


def test_a_retry_goes_to_another_device_and_a_failure_leaves_only_its_log(project):
    snakefile = """
        rule flaky:
            output: "flaky"
            retries: 1
            resources: attempt=lambda wildcards, attempt: attempt
            shell: "echo {resources.attempt} > {output}; test {resources.attempt} = 2"
        rule broken:
            input: "flaky"
            output: "broken"
            log: "broken.log"
            shell: "touch {output}; echo why > {log}; exit 7"
        """
    said = project.write({"Snakefile": snakefile}).run("broken", code=1)
    assert project.read("flaky") == "2\n" and project.read("broken.log") == "why\n"
    assert "exit code 7 on" in said and not (project.work / "broken").exists()
    jobs = [it["id"] for it in project.jobs() if it["name"] == "flaky"]
    attempts = [project.client.get(f"/v1/jobs/{it}/attempts")["ended"][0] for it in jobs]
    assert len({it["device"] for it in attempts}) == 2


def test_ctrl_c_stops_running_and_waiting_jobs(project):
    snakefile = """
        rule all:
            input: expand("{n}.out", n=range(9))
        rule long:
            output: "{n}.out"
            log: "{n}.log"
            shell: "echo began | tee {log} {output}; sleep 6000"
        """
    command = project.write({"Snakefile": snakefile}).command()

    def has_begun(job):
        running = project.client.get(f"/v1/jobs/{job['id']}/attempts")["running"]
        return any(it.get("output") for it in running)

    # A shell's background job ignores SIGINT, and its children inherit that.
    with subprocess.Popen(["env", "--default-signal=INT", *command], process_group=0) as process:
        until(lambda: len(project.jobs()) == 4 and sum(map(has_begun, project.jobs())) == 3)
        os.killpg(process.pid, signal.SIGINT)
        assert process.wait(PATIENCE_S) != 0
    assert [it["state"] for it in project.jobs()] == ["stopped"] * 4
    assert [it.read_text() for it in project.work.glob("*.log")].count("began\n") == 3
    assert not list(project.work.glob("*.out"))


def test_a_restarted_snakemake_goes_on_with_the_jobs_whose_inputs_are_the_same(project):
    snakefile = """
        rule all:
            input: "same.out", "edited.out"
        rule slow:
            input: "{name}.in"
            output: "{name}.out"
            shell: "cp {input} {output}; sleep 3"
        """
    project.write({"Snakefile": snakefile, "same.in": "old", "edited.in": "old"})
    with subprocess.Popen(project.command("--nolock"), process_group=0) as process:
        records = project.work / ".snakemake/pocketmesh"
        until(lambda: sum(it.stat().st_size > 0 for it in records.glob("*.job")) == 2)
        os.killpg(process.pid, signal.SIGKILL)
    project.write({"edited.in": "new"}).run("--rerun-incomplete")
    assert [project.read("same.out"), project.read("edited.out")] == ["old", "new"]
    assert len(project.jobs()) == 3 and not list(records.iterdir())


def test_jobs_that_would_differ_elsewhere_stay_here_and_say_why(project):
    snakefile = """
        OUTSIDE = os.path.abspath("../outside")
        rule all:
            input: os.path.abspath("absolute"), "named", "secret", "shadowed", "piped", "home",
                "second", "marked", "lacking", "resolved", "littering", "searching"
        rule searching:
            output: "searching"
            shell: '''python -c 'import glob; print(*glob.glob("Snake*"))' > {output}'''
        rule littering:
            output: "littering"
            shell: "WHERE | tee litter > {output}"
        rule resolved:
            output: "resolved"
            params: path=lambda wildcards, output: os.path.abspath(output[0])
            shell: "touch {params.path}"
        rule lacking:
            output: "lacking"
            shell: "test $( WHERE ) = 0 || missing-program; touch {output}"
        localrules: marked
        rule marked:
            output: "marked"
            shell: "WHERE > {output}"
        rule absolute:
            output: os.path.abspath("absolute")
            shell: "WHERE > {output}"
        rule named:
            output: "named"
            shell: "cat {OUTSIDE} > {output} || true"
        rule secret:
            output: "secret"
            shell: "echo ${{SECRET:-none}} > {output}"
        rule home:
            output: "home"
            shell: "ls ~/ > {output}"
        rule shadowed:
            output: "shadowed"
            shadow: "minimal"
            shell: "touch stray {output}"
        rule source:
            output: pipe("pipe")
            shell: "echo through > {output}"
        rule sink:
            input: "pipe"
            output: "piped"
            shell: "cat {input} > {output}"
        rule first:
            output: "first", touch("flag")
            group: "both"
            shell: "sleep 1; WHERE > {output[0]}"
        rule second:
            input: "first", "flag"
            output: "second"
            group: "both"
            params: size=lambda wildcards, input: os.path.getsize(input[0])
            shell: "(cat {input}; echo {params.size}; WHERE) > {output}"
        """
    said = project.write({"Snakefile": snakefile, "../outside": "outside"}).run()
    rules = "named secret home shadowed source sink lacking littering searching"
    assert staying(said) == set(rules.split())
    assert [it["name"] for it in project.jobs()].count("lacking") == 2
    names = "marked", "absolute", "named", "secret", "piped", "second"
    texts = ["0\n", "1\n", "outside", "word\n", "through\n", "1\n2\n1\n"]
    assert list(map(project.read, names)) == texts and not (project.work / "stray").exists()

    assert project.read("searching") == "Snakefile\n"
    assert f"--pocketmesh-send {project.folder}/outside`" in said
    assert project.read("litter") == "0\n" and "it also writes 'litter'" in said

    advice = "--envvars", "SECRET", "--pocketmesh-send", project.folder / "outside"
    assert not staying(project.run("--force", "named", "secret", *advice))
    assert project.read("named") == "outside" and project.read("secret") == "word\n"


@pytest.mark.parametrize(("directive", "where"), [("", 0), ("envvars: 'MODE'", 1)])
def test_a_program_reads_a_variable_that_the_snakefile_sets(project, directive, where):
    snakefile = f"""
        sys.path.append("site-packages")
        import library
        sys.path.pop()
        os.environ["MODE"] = "exact"
        {directive}
        rule one:
            output: "one"
            shell: "(WHERE; printenv MODE || echo default) > one"
        """
    library = {"site-packages/library.py": "import os; os.environ['ALLOCATOR'] = 'small'"}
    said = project.write({"Snakefile": snakefile} | library).run()
    assert project.read("one") == f"{where}\nexact\n"
    assert ("the Snakefile sets $MODE" in said) == (not where)


def test_a_job_stays_here_if_no_device_has_its_locale(project):
    project.write({"Snakefile": 'rule one:\n  output: "one"\n  shell: "WHERE > one"'})
    said = run("env", "LC_ALL=xx_YY.UTF-8", *project.command()).stderr
    assert "your locale is missing" in said and project.read("one") == "0\n"


def test_a_script_has_the_path_of_a_local_run(project):
    files = {
        "Snakefile": """
            rule:
                output: "python"
                script: "scripts/own.py"
            rule:
                output: "bash"
                script: "scripts/own.sh"
            """,
        "scripts/own.py": """
            import os
            folders = map(os.path.dirname, [__real_file__, sys.argv[0]])
            print(*folders, file=open("python", "w"))
            """,
        "scripts/own.sh": 'dirname "$0" > bash',
    }
    assert not staying(project.write(files).run("python", "bash", "--pocketmesh-send", "."))
    folders = (project.read("python") + project.read("bash")).split()
    assert folders == [f"{project.work}/.snakemake/scripts"] * 3


def test_a_source_file_among_the_parameters_travels(project):
    snakefile = """
        rule one:
            output: "one"
            params: workflow.source_path("template")
            shell: "(WHERE; cat {params}) > one"
        """
    project.write({"Snakefile": snakefile, "template": "text"}).run()
    assert project.read("one") == "1\ntext"


def test_a_hidden_file_leaves_only_if_it_is_named(project):
    snakefile = """
        rule all:
            input: "unnamed", "named", "harmless"
        rule unnamed:
            input: "data"
            output: "unnamed"
            shell: "(WHERE; find {input} -type f | sort | xargs cat) > {output}"
        use rule unnamed as named with:
            input: "data", "data/sub/.env"
            output: "named"
        use rule unnamed as harmless with:
            input: "store"
            output: "harmless"
        """
    files = {"data/sub/.env": "secret ", "data/text": "text", "store/.zarray": "shape"}
    said = project.write({"Snakefile": snakefile, "store/.gitkeep": ""} | files).run()
    assert staying(said) == {"unnamed"} and f'read "{project.work}/data/sub/.env"' in said
    texts = ["0\nsecret text", "1\nsecret secret text", "1\nshape"]
    assert list(map(project.read, ["unnamed", "named", "harmless"])) == texts

    assert not staying(project.run("--force", "unnamed", "--pocketmesh-send", "data/."))
    assert project.read("unnamed") == "1\nsecret text"


def test_the_working_folder_is_sent_once_its_owner_has_agreed(project):
    snakefile = """
        rule paths:
            output: "paths"
            shell: "(WHERE; realpath reads/*) > {output}; echo new > paths.idx"
        """
    project.write({"Snakefile": snakefile, "reads/a": ""})
    ours, terminal = pty.openpty()
    with open(ours, "r+b", buffering=0) as keyboard, open(terminal, "r+b", buffering=0) as screen:
        keyboard.write(b"y\n")
        command = project.command("--quiet", "all")
        subprocess.run(command, stdin=screen, stderr=screen, check=True, timeout=PATIENCE_S)
    assert project.read("paths") == f"1\n{project.work}/reads/a\n"
    (project.work / "paths.idx").unlink()
    assert not staying(project.run("--force"))
    assert project.read("paths.idx") == "new\n"


def test_jobs_that_append_to_one_undeclared_file_lose_no_line(project):
    snakefile = """
        rule all:
            input: expand("{n}.out", n=range(3))
        rule note:
            output: "{n}.out"
            shell: "echo {wildcards.n} | tee {output} >> notes; sleep 1"
        """
    project.write({"Snakefile": snakefile}).run("--pocketmesh-send", ".")
    assert sorted(project.read("notes").split()) == ["0", "1", "2"]


def test_a_missing_daemon_and_unsuitable_options_are_refused_at_once(project):
    project.write({"Snakefile": 'rule one:\n  output: "one"\n  shell: "touch one"'})
    assert "leave out --shared-fs-usage" in project.run("--shared-fs-usage", "none", code=1)
    command = [it + "-not" if "POCKETMESH_HOME" in str(it) else it for it in project.command()]
    said = run(*command, code=1).stderr
    assert "the daemon does not answer" in said and "Traceback" not in said


def test_a_job_that_makes_a_link_to_another_file_runs_here(project):
    snakefile = """
        rule linked:
            output: "linked"
            shell: "ln -s Snakefile {output}; touch -h {output}"
        """
    assert "makes the link linked" in project.write({"Snakefile": snakefile}).run()
    assert (project.work / "linked").readlink() == Path("Snakefile")
