//! The only messages that concern native jobs. specs/protocol/native.md.

use super::{BoundError, Check, Lease, bounded};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use pocketmesh_types::{Bytes, Checkpoint, JobId, LeaseId, TaskIndex, limits, native::check_names};
use serde::{Deserialize, Serialize};

/// A member says whether it runs the native tasks of the receiver. That holds until they
/// disconnect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeConsent {
    pub is_given: bool,
}

impl Check for NativeConsent {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The lease of a native job. No other message can carry such a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeLease(pub Lease);

impl Check for NativeLease {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the kind of job", self.0.job.is_native())?;
        self.0.check_terms()
    }
}

/// The requester asks the running tasks of a lease to end, and takes back those that have not
/// begun. The worker claims what each has written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeStop {
    pub lease: LeaseId,
}

impl Check for NativeStop {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// A borrower asks its lender to delete all that it keeps for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeForget {
    /// Whether this is the lender's word that it has noted the request.
    pub is_answer: bool,
}

impl Check for NativeForget {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// News of running tasks. It binds nobody, and decides nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeProgress {
    pub tasks: Vec<(LeaseId, TaskIndex, TaskProgress)>,
}

/// What has happened in one attempt since its last news.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskProgress {
    /// How long its command has run.
    pub ran_ms: u64,
    /// The most memory that it has held, in bytes. 0 before the first measurement.
    pub peak_memory: u64,
    /// A position in standard output, and the bytes from there on. Those before may be left out.
    pub stdout: (u64, Bytes),
    pub stderr: (u64, Bytes),
    /// What its owner should know at once, such as a checkpoint that cannot be saved.
    pub notes: Vec<String>,
}

impl Check for NativeProgress {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// A member or a lender says what it has for the receiver's native tasks. That holds until they
/// disconnect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeOffer {
    /// `None` takes an offer back.
    pub terms: Option<NativeTerms>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeTerms {
    /// Whether the sender is a lender, which confines the tasks.
    pub is_loan: bool,
    /// 0 while its rules let it work for nobody.
    pub cores: u16,
    /// For all tasks together, in bytes.
    pub memory: u64,
    /// As in a [`Quote`](super::Quote).
    pub speed: u32,
    pub labels: BTreeSet<String>,
    /// The time that it has lent to the receiver so far, all cores together.
    pub lent_seconds: u64,
    /// The number of cards that the receiver's tasks may use.
    pub gpus: u16,
    /// Its system and processor, such as `linux-x86_64`.
    pub platform: String,
    /// Whether it can show sent folders at the receiver's paths.
    pub can_mount: bool,
    /// The room for them in bytes, if it is limited.
    pub disk: Option<u64>,
}

impl Check for NativeOffer {
    fn check(&self) -> Result<(), BoundError> {
        let Some(terms) = &self.terms else {
            return Ok(());
        };
        bounded("a label", check_names(&terms.labels).is_ok())?;
        let is_name = terms.platform.is_empty() || check_names([&terms.platform]).is_ok();
        bounded("the platform", is_name)
    }
}

/// The tasks that a worker holds under a native lease. It precedes each heartbeat, so a requester
/// that has lost the lease can take it up again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeReport {
    pub job: JobId,
    pub lease: LeaseId,
    /// How many tasks of this job it runs at once.
    pub slots: u16,
    pub tasks: Vec<HeldTask>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldTask {
    pub task: TaskIndex,
    /// How long it has run, including the runs that it continues. `None` once it has an outcome.
    pub progress_ms: Option<u64>,
    /// The newest one.
    pub checkpoint: Option<Checkpoint>,
}

impl Check for NativeReport {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// The requester takes native tasks back, because they are done or further ahead elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recall {
    pub lease: LeaseId,
    pub tasks: Vec<TaskIndex>,
}

impl Check for Recall {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}
