//! Single tasks of a job: what one said, and everything that it takes to run it again.

use crate::{Chunk, Chunks, Limits, Submitted, control::Answer};
use futures::stream::BoxStream;
use pocketmesh_types::{BlobId, JobId, JobSpec, Outcome, TaskIndex};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::future::Future;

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
}

/// The bytes that a task read or wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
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

/// An item of [`TaskControl::job_provisional`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Provisional {
    /// The next bytes, cut anywhere. Nobody may have checked them yet.
    Output(Chunk),
    /// The final output does not begin with the bytes so far. It follows from its start.
    Retracted,
}

/// A request to run a job again, with the same input.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RerunJob {
    /// Whether to run only the tasks that failed or have no result. The new job takes over the
    /// other results.
    pub failed: bool,
    /// Another program, which was uploaded. By default the program is the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<BlobId>,
    /// Environment variables, in addition to those of the job or in place of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<(String, String)>,
    /// Limits that differ from those of the job.
    pub limits: Limits,
}

/// The requests for single tasks, and for what becomes of a job after its end; a part of
/// [`Control`](crate::Control). An `index` is the value of `{index}` in a task.
pub trait TaskControl: Send + Sync + 'static {
    /// Returns one task of a job.
    fn job_task(&self, id: JobId, index: u64) -> impl Future<Output = Answer<JobTask>> + Send;

    /// Streams what a task read or wrote.
    fn job_task_stream(
        &self,
        id: JobId,
        index: u64,
        stream: TaskStream,
    ) -> impl Future<Output = Answer<Chunks>> + Send;

    /// Streams the standard output of a job's tasks in task order, each as soon as it is final,
    /// until the job ends. The stream of a job with a reduce program is empty.
    ///
    /// It ends with an error if a result was corrected after it was sent. Nothing behind a task
    /// without a result is sent, so the bytes are complete only if they have the report's length.
    fn job_live_stdout(&self, id: JobId) -> impl Future<Output = Answer<Chunks>> + Send;

    /// Streams the standard output of a job with [`stream`](crate::SubmitJob::stream) from its
    /// start, as the task writes it. specs/leases.md §6.
    ///
    /// The stream ends after the job. Its bytes since the retraction, if there was one, are then
    /// the final output. If the task has no final result, the last item is an error.
    fn job_provisional(
        &self,
        id: JobId,
    ) -> impl Future<Output = Answer<BoxStream<'static, Answer<Provisional>>>> + Send;

    /// Submits a new job with the input of an old one, which must have ended.
    fn job_rerun(
        &self,
        id: JobId,
        request: RerunJob,
    ) -> impl Future<Output = Answer<Submitted>> + Send;

    /// Notes that the owner has the result of a job. The daemon may drop its outputs from now on.
    fn job_fetched(&self, id: JobId) -> impl Future<Output = Answer<()>> + Send;

    /// Removes a job that has ended, with its outputs.
    fn job_remove(&self, id: JobId) -> impl Future<Output = Answer<()>> + Send;
}
