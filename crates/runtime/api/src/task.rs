//! Single tasks of a job: what one said, and everything that it takes to run it again.

use crate::endpoint::{COMPILE, Endpoint, Job, Json, Parameter, Path, Query, Raw};
use crate::{Failure, InputFile, Limits, Origin, Submitted};
use pocketmesh_types::{BlobId, Credits, JobId, JobSpec, NativeNeeds, Outcome, PeerId, TaskIndex};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const DESCRIBE_TASK: Endpoint<Task, JobTask> =
    Endpoint::get("/v1/jobs/{id}/tasks/{index}", "Describe a task");

pub const GET_TASK_STREAM: Endpoint<(Task, Path<StreamPath>), Raw> = Endpoint::get(
    "/v1/jobs/{id}/tasks/{index}/{stream}",
    "Download what a task read or wrote",
);

/// For each final task of the range, in task order: a [`LogHead`] as a line of JSON, its standard
/// output, and the end of its standard error.
pub const GET_LOGS: Endpoint<(Job, Query<LogRange>), Raw> = Endpoint::get(
    "/v1/jobs/{id}/logs",
    "Download what the final tasks of a job wrote",
);

/// The old job must have ended.
pub const RERUN_JOB: Endpoint<(Job, Json<RerunJob>), Submitted> = Endpoint::post(
    "/v1/jobs/{id}/rerun",
    "Submit a new job with the input of this one",
)
.within(COMPILE);

/// Empty if the client that submitted the job has named none.
pub const LIST_ORIGINS: Endpoint<Job, Vec<Origin>> = Endpoint::get(
    "/v1/jobs/{id}/origins",
    "List the local paths of a job's program and files",
);

/// The input of a request for one task: its job, and its value of `{index}`.
pub type Task = (Job, Path<TaskPath>);

/// The task that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct TaskPath {
    /// The value that the task's program got for `{index}`.
    index: u64,
}

impl Parameter for TaskPath {
    type Value = u64;

    fn value(self) -> u64 {
        self.index
    }
}

/// The stream that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct StreamPath {
    stream: TaskStream,
}

impl Parameter for StreamPath {
    type Value = TaskStream;

    fn value(self) -> TaskStream {
        self.stream
    }
}

/// One task of a job, with everything that its outcome depends on. Its input is a
/// [`TaskStream`]; the program and the files under `/in` are blobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobTask {
    pub job: JobId,
    /// The job as it was signed.
    pub spec: JobSpec,
    /// The task's position in the job, from 0.
    pub task: TaskIndex,
    /// The final outcome. `None` if there is none, or if the task could not be decided.
    pub outcome: Option<Outcome>,
    /// Whether no device could finish the task. The last line of its standard error may say why.
    #[serde(default)]
    pub is_unresolved: bool,
    /// The trusted worker or lender on whose word the result rests. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted: Option<PeerId>,
    /// What the task has missed of its owner's files, in words. It has failed then, whatever its
    /// outcome says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub miss: Option<String>,
}

/// The bytes that a task read or wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskStream {
    /// Standard input.
    Input,
    Stdout,
    /// The last 64 KiB of standard error.
    Stderr,
}

impl TaskStream {
    /// The name in a request's path.
    pub fn name(self) -> &'static str {
        match self {
            Self::Input => "input",
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}

/// Selects tasks for their logs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LogRange {
    /// The `{index}` of the first task. The default is the job's first.
    pub from: Option<u64>,
    /// The most tasks, final or not. The default is all that follow.
    pub count: Option<u32>,
    /// Whether the answer ends at the first task that is not final, instead of skipping it.
    pub until_gap: bool,
}

/// The line before each task's bytes in [`GET_LOGS`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHead {
    /// The value of `{index}` in the task.
    pub index: u64,
    /// The number of bytes that follow the line.
    pub stdout: u64,
    /// The number of bytes that follow those.
    pub stderr: u64,
    /// Why the task's output cannot be read. Then no bytes follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Failure>,
}

/// A request to run a job again, with the same input.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RerunJob {
    /// Whether to run only the tasks that failed or have no result. The new job takes over the
    /// other results. If only the reduce program has failed, only that runs.
    pub failed: bool,
    /// Whether the tasks that run may get sent files that have changed since the other results.
    pub changed: bool,
    /// As in the `reduce` of a new job. The default is the old job's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fan_in: Option<u32>,
    /// Another program, which was uploaded. By default the program is the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<BlobId>,
    /// Environment variables, in addition to those of the job or in place of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<(String, String)>,
    /// Limits that differ from those of the job.
    pub limits: Limits,
    /// Files for `/in`, in addition to those of the job or in place of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<InputFile>,
    /// Where the owner has the other program and these files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<Origin>,
    /// Whether only this device and its fleet may run tasks. By default that holds if it held for
    /// the old job, or if the setting `jobs.fleet_only` is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fleet_only: Option<bool>,
    /// As in a new job. The default is the old job's, unless `fleet_only` is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_only: Option<bool>,
    /// As in a new job. The default is the old job's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_trusted: Option<bool>,
    /// The most that the new job may cost, in atto-credits. The default is the old job's budget.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Credits>,
    /// What the tasks of a native job need from now on. What it leaves out stays as it was.
    #[serde(skip_serializing_if = "NativeNeeds::is_empty")]
    pub needs: NativeNeeds,
    /// As in a new job. The default is the old job's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<u16>,
    /// Devices that get no task, besides those that the old job has excluded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
}
