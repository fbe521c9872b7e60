"""Runs WebAssembly programs on a pocketmesh, through your own daemon."""

from ._async import AsyncClient, AsyncJob
from ._errors import ApiError, DaemonUnavailable, Error, JobFailed
from ._job import Data, Options, Result
from ._sync import Client, Job

__all__ = [
    "ApiError",
    "AsyncClient",
    "AsyncJob",
    "Client",
    "DaemonUnavailable",
    "Data",
    "Error",
    "Job",
    "JobFailed",
    "Options",
    "Result",
]
