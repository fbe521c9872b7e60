//! A job as one row of the list of jobs.

use crate::{CheckedBy, Estimate, Finding, endpoint::Endpoint, transfer::Transfer};
use pocketmesh_types::{Credits, JobId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const LIST_JOBS: Endpoint<(), Vec<JobSummary>> =
    Endpoint::get("/v1/jobs", "List all jobs, newest first");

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
