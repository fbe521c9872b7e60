"""`snakemake --executor pocketmesh`: runs the commands of a workflow as native tasks.

Snakemake evaluates the Snakefile only on this device, exactly as in a local run. Only the command
that it would then start travels, so other devices need neither Snakemake nor conda.
"""

from dataclasses import dataclass, field

from snakemake_interface_executor_plugins.settings import CommonSettings, ExecutorSettingsBase

from . import variables
from .executor import Executor

__all__ = ["Executor", "ExecutorSettings", "common_settings"]

# Snakemake may treat all files as shared, because a job's outputs are here when the job ends.
common_settings = CommonSettings(
    non_local_exec=True,
    implies_no_shared_fs=False,
    job_deploy_sources=False,
    auto_deploy_default_storage_provider=False,
    can_transfer_local_files=True,
)


@dataclass
class ExecutorSettings(ExecutorSettingsBase):  # type: ignore[misc]
    """Each field is an option `--pocketmesh-NAME`."""

    send: list[str] = field(
        default_factory=list,
        metadata={
            "help": "Files and folders that every job may read besides its inputs, such as `.`.",
            "nargs": "+",
            "metavar": "PATH",
        },
    )

    def __post_init__(self) -> None:
        # Only this runs between the choice of the executor and the reading of the Snakefile.
        variables.watch()
