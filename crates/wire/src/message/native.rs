//! The only messages that concern native jobs. specs/protocol/native.md.

use super::{BoundError, Check, Lease, bounded};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use pocketmesh_types::{Checkpoint, JobId, LeaseId, TaskIndex, limits, native::check_names};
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
}

impl Check for NativeOffer {
    fn check(&self) -> Result<(), BoundError> {
        let labels = self.terms.iter().flat_map(|terms| &terms.labels);
        bounded("a label", check_names(labels).is_ok())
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
