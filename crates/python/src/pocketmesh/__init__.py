"""Runs Python functions and WebAssembly programs on a pocketmesh, through your own daemon."""

from ._async import AsyncClient, AsyncJob
from ._errors import (
    ApiError,
    BadResult,
    CannotTravel,
    DaemonUnavailable,
    Error,
    JobFailed,
    RemoteError,
    RemoteTraceback,
    TaskFailed,
    WrongResult,
)
from ._executor.executor import Executor
from ._job import Data, Options, Result
from ._sync import Client, Job

__all__ = [
    "ApiError",
    "AsyncClient",
    "AsyncJob",
    "BadResult",
    "CannotTravel",
    "Client",
    "DaemonUnavailable",
    "Data",
    "Error",
    "Executor",
    "Job",
    "JobFailed",
    "Options",
    "RemoteError",
    "RemoteTraceback",
    "Result",
    "TaskFailed",
    "WrongResult",
]
