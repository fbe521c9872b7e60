"""Reads from a job of Snakemake whether it can leave this device, and what its task is."""

import ast
import hashlib
import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import chain
from pathlib import Path
from typing import Any

import snakemake
from snakemake.io import is_flagged
from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import DeploymentMethod

from .software import absolute, active_environment, environment_of, is_system, parts_of
from .task import MustStay, Task
from .variables import set_by_workflow

# These decide results, such as the order of `sort`, and hold no secrets.
PASSED = re.compile(r"LANG|LANGUAGE|LC_\w+|TZ|USER|\w+_(NUM|MAXIMUM)_THREADS")
# A task has its own values of these.
OWN = re.compile(r"PATH|HOME|PWD|OLDPWD|TMPDIR|HOSTNAME|_|CONDA_\w+|CUDA_VISIBLE_DEVICES")


class Products:
    """Knows the outputs and logs of all jobs."""

    def __init__(self, dag: Any) -> None:
        self._dag = dag
        self._paths: set[Path] = set()
        self._jobs: set[Any] = set()

    def refresh(self) -> None:
        """Adds the jobs that are new, as after a checkpoint. Only the scheduler may call it."""
        for job in set(self._dag.jobs) - self._jobs:
            self._jobs.add(job)
            self._paths.update(map(absolute, job.products()))

    def is_declared(self, path: str) -> bool:
        return absolute(path) in self._paths


def settle_tmpdir(job: Any) -> None:
    job._resources = job.rule.expand_resources(job.wildcards_dict, job.input, job.attempt)


def evaluate_again(job: Any) -> None:
    """For a member of a group, whose inputs did not exist when the group was scheduled."""
    job._params = None
    settle_tmpdir(job)


def has_pipe(job: Any) -> bool:
    return bool(job.is_pipe or job.is_service or any(map(job.is_pipe_or_service_input, job.input)))


def reason_to_stay(job: Any) -> str | None:
    """What keeps a job on this device, whatever its command is."""
    methods = job.dag.workflow.deployment_settings.deployment_method
    script = str(job.rule.script or "")
    reasons = {
        "`run:` is a part of the Snakefile, unlike `script:` and `shell:`": job.is_run,
        "it has `shadow:`": job.is_shadow,
        "it is a notebook, or uses CWL": job.is_notebook or job.is_cwl,
        "R Markdown and Rust scripts cannot travel": script.endswith((".Rmd", ".rs")),
        "it needs a container": DeploymentMethod.APPTAINER in methods and job.container_img_url,
        "it needs environment modules": DeploymentMethod.ENV_MODULES in methods and job.env_modules,
        "it is marked as local": job.rule.name in job.dag.workflow._localrules
        or any(is_flagged(it, "local") for it in chain(job.input, job.output)),
    }
    return next((reason for reason, holds in reasons.items() if holds), None)


def scratch_of(job: Any) -> Path:
    """The same folder in each run, so that a restarted Snakemake finds the job's task."""
    name = _digest([job.rule.name, sorted(job.wildcards_dict.items()), list(map(str, job.output))])
    return Path(".snakemake/pocketmesh", name)


def task_of(
    job: Any,
    command: str,
    options: dict[str, Any],
    granted: list[str],
    products: Products,
    scratch: Path,
) -> Task:
    """Turns the arguments of `Popen` into a task. Raises `MustStay` if that is not safe."""
    workflow = job.dag.workflow
    if ".snakemake/shell_tmp." in command:
        raise MustStay("its command is too long")
    conda, command = _without_activation(job, command)

    environ = options["env"]
    declared = workflow.spawned_job_args_factory.envvars()
    variables = {it: environ[it] for it in environ if PASSED.fullmatch(it)} | declared
    values = {*_strings(job.params), *declared.values()} - {*job.input, *job.output, *job.log}
    _check_text("\n".join([command, *values]), environ.keys() - variables.keys())
    _check_set_variables(variables)
    search_path = os.pathsep.join(([f"{conda}/bin"] if conda else []) + os.get_exec_path(environ))

    software: list[Path] = []
    if active := conda or active_environment(search_path):
        software += parts_of(active)
    files = list(_declared_files(job))
    identity = _identity(job, files, [variables, search_path, granted])
    if not job.is_shell:
        for script in Path(".snakemake/scripts").glob("*"):
            if str(script) in command:
                software += _imported_by(script, workflow.sourcecache)
                files.append(str(script))
                command = command.replace(str(script), str(_to_start(script, scratch)))
    for path in filter(environment_of, granted):
        software += parts_of(path)
    files += (it for it in granted if not environment_of(it))
    shell = options.get("executable") or "sh"
    shell = os.path.basename(shell) if is_system(absolute(shell)) else shell

    conda = conda or environ.get("CONDA_PREFIX")
    is_conda_sent = conda and not {Path(conda), Path(conda, "bin")}.isdisjoint(software)
    return Task(
        name=job.rule.name,
        identity=identity,
        command=[shell, "-c", command],
        variables=variables | (_conda_variables(conda) if is_conda_sent else {}),
        search_path=search_path,
        activation=sorted(Path(conda).glob("etc/conda/activate.d/*.sh")) if is_conda_sent else [],
        scratch=scratch,
        sent=list(dict.fromkeys([*map(str, software), *map(_without_dots, files)])),
        outputs=list(map(_below_here, job.output)),
        logs=list(map(_below_here, job.log)),
        touched=[_below_here(it) for it in job.output if is_flagged(it, "touch")],
        is_declared=products.is_declared,
        cores=max(job.threads, 1),
        memory=_memory(job),
        gpus=_gpus(job),
    )


def _check_text(text: str, private_variables: set[str]) -> None:
    if re.search(r"(?<![\w/])~/|\$\{?HOME\}?/", text):
        raise MustStay("it names a path in your home folder with `~` or `$HOME`")
    if re.search(r"\b(https?|ftps?|s3|gs|rsync)://", text):
        raise MustStay("it names a URL, and lenders give tasks no network")
    for name in re.findall(r"\$\{?(\w+)", text):
        if name in private_variables and not OWN.fullmatch(name):
            raise MustStay(f"it reads ${name}: to send that, use --envvars {name}")


def _check_set_variables(sent: Mapping[str, str]) -> None:
    """A Snakefile sets a variable for its commands. But it may be a secret, as from `.env`."""
    for name in sorted(set_by_workflow() - sent.keys()):
        if not OWN.fullmatch(name):
            raise MustStay(f"the Snakefile sets ${name}: to send that, list it under `envvars:`")


def _declared_files(job: Any) -> Iterator[str]:
    yield from map(str, job.input)
    # `workflow.source_path` gives a copy in this folder.
    copies = absolute(job.dag.workflow.sourcecache.runtime_cache_path)
    yield from (it for it in _strings(job.params) if it.startswith(f"{copies}/"))
    yield from (str(it) for it in job.output if is_flagged(it, "update") and os.path.exists(it))
    if script := _script_of(job):
        folder = os.path.dirname(script)
        # The working folder needs its owner's consent.
        if not Path.cwd().is_relative_to(absolute(folder)):
            yield folder


def _script_of(job: Any) -> str | None:
    if not job.is_script:
        return None
    script = os.path.join(str(job.rule.basedir), job.format_wildcards(str(job.rule.script)))
    return script if os.path.isfile(script) else None


def _to_start(script: Path, scratch: Path) -> Path:
    """Python would list the folder with the scripts of all jobs. So it starts a copy elsewhere."""
    before, found, after = script.read_bytes().partition(b"__real_file__ = __file__;")
    if not found:
        return script
    own_path = f"__real_file__ = sys.argv[0] = {str(script.absolute())!a};".encode()
    copy = scratch / script.name
    copy.write_bytes(before + own_path + after)
    return copy


def _imported_by(script: Path, cache: Any) -> Iterator[Path]:
    """The preamble of a Python script imports Snakemake, and the sources beside the script."""
    preamble = re.search(r"sys\.path\.extend\((\[.*?\])\);", script.read_text(errors="replace"))
    if not preamble:
        return
    package = Path(snakemake.__file__).parent
    if is_system(package) and not environment_of(package):
        raise MustStay("Python scripts need Snakemake, so install it in an environment")
    for folder in map(absolute, filter(os.path.isdir, ast.literal_eval(preamble[1]))):
        if any(
            map(folder.is_relative_to, map(absolute, [cache.cache_path, cache.runtime_cache_path]))
        ):
            yield folder
        elif environment_of(folder) or folder.name == "site-packages":
            yield from parts_of(folder)


def _identity(job: Any, files: list[str], settings: list[object]) -> str:
    """As for Snakemake itself, undeclared files do not count."""
    paths = [*map(Path, files), *map(Path, filter(None, [_script_of(job)]))]
    paths += sorted(it for path in paths for it in path.rglob("*") if "__pycache__" not in it.parts)
    stamps = [(str(it), it.stat().st_size, it.stat().st_mtime_ns) for it in paths if it.is_file()]
    rule = [job.shellcmd, job.rule.script, job.rule.wrapper, list(job.params), list(job.log)]
    return _digest([stamps, rule, job.threads, job.dag.workflow.config, settings])


def _digest(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:32]


def _without_dots(path: str) -> str:
    """The same file without `..`, which may follow a link."""
    before, dots, rest = f"/{path}/".rpartition("/../")
    if not dots:
        return path
    return os.path.join(os.path.realpath(f"{before}/.."[1:]), rest.removesuffix("/"))


def _below_here(path: str) -> str:
    place = Path.cwd() / path
    if ".." in place.parts or Path.cwd() not in place.parents:
        raise MustStay(f"it writes to {path}, which is outside of the working folder")
    return str(place.relative_to(Path.cwd()))


def _without_activation(job: Any, command: str) -> tuple[str | None, str]:
    """Splits a command into its conda environment and the rest, which needs no conda."""
    methods = job.dag.workflow.deployment_settings.deployment_method
    if DeploymentMethod.CONDA not in methods or not job.conda_env:
        return None, command
    activation = re.match(r"(source .*?/activate '.*?'); ", command)
    if not activation:
        raise MustStay("this version of Snakemake activates conda in an unknown way")
    return _prefix_after(activation[1]), command[activation.end() :]


@cache
def _prefix_after(activation: str) -> str:
    """Only conda knows where a named environment is."""
    script = f'{activation} >&2 && printf %s "$CONDA_PREFIX"'
    ran = subprocess.run(["bash", "-c", script], capture_output=True, text=True)
    if ran.returncode or not ran.stdout:
        raise WorkflowError(f"failed to run {shlex.quote(activation)}: {ran.stderr}")
    return str(absolute(ran.stdout))


def _conda_variables(prefix: str) -> dict[str, str]:
    """What `conda activate` sets: the variables of packages, then those of `conda env config`."""
    variables = {"CONDA_PREFIX": prefix, "CONDA_DEFAULT_ENV": prefix}
    for file in sorted(Path(prefix).glob("etc/conda/env_vars.d/*")):
        variables |= json.loads(file.read_text())
    state = Path(prefix, "conda-meta/state")
    if state.exists():
        variables |= json.loads(state.read_text()).get("env_vars", {})
    return {name: str(value) for name, value in variables.items() if value != "***unset***"}


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str | os.PathLike):
        yield str(value)
    elif isinstance(value, Mapping | list | tuple | set):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _strings(item)


def _memory(job: Any) -> int | None:
    """In bytes. Programs read `{resources.mem_mb}` as MiB as often as not, so they get that."""
    megabytes = job.resources.get("mem_mb")
    return megabytes << 20 if isinstance(megabytes, int) and megabytes > 0 else None


def _gpus(job: Any) -> int:
    count = next(filter(None, map(job.resources.get, ("gpu", "gpus", "nvidia_gpu"))), 0)
    if not str(count).isdigit():
        raise WorkflowError(f"the resource gpu must be a number of cards, not {count!r}")
    return int(count)
