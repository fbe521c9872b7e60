//! A job as its owner sees it: a summary, the details, and its events.

use crate::endpoint::{Endpoint, Job, Json, Lines, Query};
use crate::{
    CheckedBy, Cost, Estimate, FailedTask, Finding, Promise, Retracted, Spending, Unchecked,
    transfer::Transfer,
};
use pocketmesh_types::{Credits, JobId, Native, PeerId, Price, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const LIST_JOBS: Endpoint<(), Vec<JobSummary>> =
    Endpoint::get("/v1/jobs", "List all jobs, newest first");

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

/// One job in one row; also the progress snapshot of a running job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSummary {
    pub id: JobId,
    /// A name for people.
    pub name: String,
    pub state: JobState,
    /// The number of tasks, without those of the reduction.
    pub tasks: u32,
    /// The value of `{index}` in the first task.
    pub first_index: u64,
    /// Whether its tasks are commands that run outside the sandbox.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub native: bool,
    /// Tasks whose result is final.
    pub done: u32,
    /// Tasks whose result was delivered, but is held until the audits of its window agree.
    pub held: u32,
    /// Tasks that are assigned to a worker and have no result yet.
    pub running: u32,
    /// Claims that were declared void.
    pub voided: u32,
    /// Tasks whose accepted outcome is not exit code 0.
    pub failed_tasks: u32,
    /// Executions by all workers, including voided ones.
    pub executions: u64,
    /// Executions by this peer itself.
    pub own_runs: u64,
    /// What the tasks have cost so far.
    pub owed: Credits,
    pub regime: CheckedBy,
    pub created: UnixTime,
    /// When the job became final.
    pub finished: Option<UnixTime>,
    /// One sentence: what the job waits for, or how it ended ("waiting for bids: 3 peers heard the
    /// offer").
    pub message: String,
    /// The bytes on disk that are kept because of this job. `None` in progress snapshots.
    #[serde(default)]
    pub disk: Option<u64>,
    /// What the job waits for, as a code. `None` if somebody works on it, or if it has ended.
    #[serde(default)]
    pub waits_for: Option<String>,
    /// Why peers refuse a job that only the owner's devices run, as a code. `message` explains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_for: Option<String>,
    /// `None` until the first tasks have shown how long one takes, and when the job has ended.
    #[serde(default)]
    pub estimate: Option<Estimate>,
    /// The estimated milliseconds on this device alone, if it has finished the job with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alone_ms: Option<u64>,
    /// For a program in Python, the same for native Python on as many cores. It follows from the
    /// sandbox's typical speed, and is not measured for this job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native_ms: Option<u64>,
    /// Whether the job begins no task until its owner resumes it.
    #[serde(default)]
    pub paused: bool,
    /// Whether the job only audits and stores what was delivered, and then ends.
    #[serde(default)]
    pub ending: bool,
    /// Absent unless data is on its way to the workers, or from them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<JobTransfer>,
    /// The bytes of its programs and files that this device has sent to workers since the daemon's
    /// start. Absent below 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uploaded: Option<u64>,
    /// One warning for each trusted worker of this job whose trust a wrong result has suspended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<Finding>,
    /// What else the owner should know while the job runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
}

/// The data that a job moves just now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobTransfer {
    pub of: JobData,
    #[serde(flatten)]
    pub progress: Transfer,
}

/// A kind of data that moves between a requester and its workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobData {
    /// The programs, and the files that every task needs, such as a model.
    Files,
    Inputs,
    /// The outputs that workers have announced so far.
    Outputs,
}

impl JobSummary {
    /// Whether the job has ended, and a result can be fetched.
    pub fn has_result(&self) -> bool {
        self.state.is_final() && (self.state != JobState::Stopped || self.done > 0)
    }
}

/// The state of a job. Scripts may rely on these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// No worker has a lease yet.
    Waiting,
    Running,
    /// All tasks are done, and the reduce program runs.
    Reducing,
    /// Final: every task has a final outcome, and all of them succeeded.
    Complete,
    /// Final: some tasks failed or could not be decided. The result holds the others.
    Partial,
    /// Final: the reduce program failed. The result is the tasks' outputs, unmerged.
    Failed,
    /// Final: the owner stopped the job. The result holds the tasks that are done, if any are.
    Stopped,
}

impl JobState {
    /// Whether the job has ended and will not change again.
    pub fn is_final(self) -> bool {
        matches!(
            self,
            Self::Complete | Self::Partial | Self::Failed | Self::Stopped
        )
    }

    /// The name as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Reducing => "reducing",
            Self::Complete => "complete",
            Self::Partial => "partial",
            Self::Failed => "failed",
            Self::Stopped => "stopped",
        }
    }
}

impl std::fmt::Display for JobState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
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

/// One worker's part in a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerRow {
    pub peer: PeerId,
    /// The price of its lease, in nano-credits per gigafuel.
    pub price: Price,
    /// Tasks for which it delivered an outcome.
    pub done: u32,
    pub accepted: u32,
    /// Delivered outcomes that were declared void.
    pub voided: u32,
    /// Tasks that it is executing.
    pub running: u32,
    /// Tasks that it did not deliver in time.
    pub late: u32,
    /// What it has earned, with its fees. Once the job is paid, this is the sum of its receipts.
    pub owed: Credits,
    /// The part of `owed` that pays for loading the program.
    #[serde(default)]
    pub fees: Credits,
    pub state: WorkerState,
    /// One sentence on its verdict or on why it left, if there is anything to say.
    pub note: Option<String>,
}

/// The state of a worker within a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// It holds a lease.
    Active,
    /// Its leases ended normally.
    Finished,
    /// It stopped answering, or returned its tasks.
    Gone,
    /// At least one of its claims is void: this peer re-ran the task and got a different outcome.
    Caught,
}

impl WorkerState {
    /// The name as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Finished => "finished",
            Self::Gone => "gone",
            Self::Caught => "caught",
        }
    }
}

impl std::fmt::Display for WorkerState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// The result of one task, and who delivered it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResultRow {
    /// The value of `{index}` in the task.
    pub task: u64,
    /// Whether the result is final. Any other one still has to be confirmed.
    pub is_final: bool,
    /// The workers that delivered it. Empty if this peer alone ran the task.
    pub workers: Vec<PeerId>,
}

/// One offer of a job, with the auction that followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OfferRow {
    /// Counts the job's offers, from 1.
    pub attempt: u32,
    pub bids: u32,
    pub leases: u32,
    /// Milliseconds from the offer until the auction closed, or until now.
    pub waited_ms: u64,
}

/// Something that happened to a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobEvent {
    pub time: UnixTime,
    pub text: String,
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
