//! A job as its owner sees it: a summary, the details, and its events.

mod rows;
mod summary;

use crate::{
    Cost, FailedTask, Promise, Retracted, Spending, Unchecked,
    endpoint::{Endpoint, Job, Json, Lines, Query},
};
use pocketmesh_types::{Credits, Native};
pub use rows::{JobEvent, OfferRow, ResultRow, WorkerRow, WorkerState};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
pub use summary::{JobData, JobState, JobSummary, JobTransfer, LIST_JOBS};

pub const DESCRIBE_JOB: Endpoint<Job, JobDetail> = Endpoint::get("/v1/jobs/{id}", "Describe a job");

/// If the reader is slow, older snapshots of the progress are skipped, but never the final one. If
/// the stream ends before that, the connection was cut.
pub const FOLLOW_JOB: Endpoint<Job, Lines<Update, LINE_BYTES_MAX>> =
    Endpoint::get("/v1/jobs/{id}/events", "Follow a job until it ends").waiting();

/// The job audits its delivered results first. If that takes more than a moment, the answer shows it
/// as `ending`. Stopping a job that has ended changes nothing.
pub const STOP_JOB: Endpoint<(Job, Query<StopJob>), JobSummary> =
    Endpoint::post("/v1/jobs/{id}/stop", "Stop a job");

/// The pause is on disk when the answer comes.
pub const PAUSE_JOB: Endpoint<Job, JobSummary> =
    Endpoint::post("/v1/jobs/{id}/pause", "Pause a job");

/// For a job that is not paused, only the budget changes.
pub const RESUME_JOB: Endpoint<(Job, Json<ResumeJob>), JobSummary> =
    Endpoint::post("/v1/jobs/{id}/resume", "Resume a job");

/// The job must have ended, or be `ending`.
pub const REMOVE_JOB: Endpoint<Job, ()> =
    Endpoint::post("/v1/jobs/{id}/rm", "Remove a job and its result");

/// For a pipeline, whose next job needs the same software at the lenders.
pub const DISCARD_JOB: Endpoint<Job, ()> = Endpoint::post(
    "/v1/jobs/{id}/discard",
    "Remove a job and its result, but nothing at lenders",
);

/// The longest update of a job.
const LINE_BYTES_MAX: usize = 1 << 20;

/// How to stop a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StopJob {
    /// Whether to drop the results that wait for their audits, even paid ones.
    pub now: bool,
}

/// A request to resume a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ResumeJob {
    /// A new budget in atto-credits, which includes the cost so far.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Credits>,
}

/// Everything about one job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobDetail {
    /// The job's row in the list of jobs.
    pub summary: JobSummary,
    /// How many files the tasks left under `/out`. Absent until the job is final, and for jobs with
    /// more than 100,000 tasks.
    pub files: Option<u64>,
    /// The error rate that the owner may rely on.
    pub promise: Promise,
    /// Whose results were accepted on trust.
    #[serde(default)]
    pub unchecked: Vec<Unchecked>,
    /// Absent unless a final result has proved wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retracted: Option<Retracted>,
    /// The executions that the checks have taken so far.
    pub cost: Cost,
    /// The cost in credits.
    pub spending: Spending,
    /// Every worker that ever held a lease.
    pub workers: Vec<WorkerRow>,
    /// The results so far, in task order. Absent for jobs with more than 1,000 tasks.
    pub results: Option<Vec<ResultRow>>,
    /// The first thousand tasks that did not succeed. Empty for jobs with more than 100,000 tasks.
    #[serde(default)]
    pub failed: Vec<FailedTask>,
    /// Every time the job was offered.
    pub offers: Vec<OfferRow>,
    /// The latest events, oldest first. Older ones are dropped.
    pub events: Vec<JobEvent>,
    /// The fields that lack what happened before the daemon's last start, such as `offers`. Absent
    /// if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_kept: Vec<String>,
    /// How the command runs. Absent if the job is not native.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<Box<Native>>,
}

/// One line of a job's event stream.
///
/// The stream begins with a progress snapshot and the events kept so far. It then brings both kinds
/// of lines as they occur, and ends after the final snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(
    clippy::large_enum_variant,
    reason = "updates are sent one by one, and most are of the larger kind"
)]
pub enum Update {
    Progress(JobSummary),
    Event(JobEvent),
}
