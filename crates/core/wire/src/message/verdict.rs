//! Commitments, claims, and the requester's answers to them. specs/protocol/verification.md.

use super::{BoundError, Check, bounded};
use alloc::vec::Vec;
use pocketmesh_types::{
    BlobId, ClaimId, Credits, Hash, JobId, LeaseId, Outcome, PeerId, ProfileId, TaskIndex,
    TaskInput, limits,
};
use serde::{Deserialize, Serialize};

/// Commitments to outcomes that stay hidden until the requester asks for them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub job: JobId,
    pub lease: LeaseId,
    pub commits: Vec<Committed>,
}

/// The commitment for one task; see [`commitment`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    pub task: TaskIndex,
    pub commitment: Hash,
}

impl Check for Commit {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.commits.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// Computes `BLAKE3-keyed(salt, job ‖ worker ‖ task ‖ outcome digest)`.
/// specs/protocol/verification.md §2.
///
/// The digest covers exit code and fuel. The commitment contains the worker's own id, so it is
/// useless to a peer that copies it.
pub fn commitment(
    salt: &Hash,
    job: &JobId,
    worker: &PeerId,
    task: TaskIndex,
    outcome: &Outcome,
) -> Hash {
    let mut hasher = blake3::Hasher::new_keyed(&salt.0);
    hasher.update(job.as_bytes());
    hasher.update(&worker.0);
    hasher.update(&task.to_le_bytes());
    hasher.update(&outcome.digest().0);
    Hash(*hasher.finalize().as_bytes())
}

/// The requester asks for committed outcomes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reveal {
    pub lease: LeaseId,
    pub tasks: Vec<TaskIndex>,
    /// Whether to attach no outputs, because another worker attaches them.
    pub digest_only: bool,
}

impl Check for Reveal {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// Signed outcomes of several tasks, under one signature. Small outputs are attached to the
/// envelope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub job: JobId,
    pub lease: LeaseId,
    /// The execution profile of all results.
    pub profile: ProfileId,
    pub results: Vec<Claimed>,
}

/// The claimed outcome of one task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claimed {
    pub task: TaskIndex,
    /// The id of the task's input, if it has one. With the id of the job, this is everything that
    /// the outcome depends on.
    pub input: Option<BlobId>,
    pub outcome: Outcome,
    /// The salt that opens the commitment, if there was one.
    pub salt: Option<Hash>,
}

impl Check for Claim {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.results.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// The requester has received a claim, so the worker need not send it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimAck {
    pub lease: LeaseId,
    pub claim: ClaimId,
}

impl Check for ClaimAck {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// Accepted results. The requester has stored them before it sends this.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdicts {
    pub job: JobId,
    pub lease: LeaseId,
    /// Tasks for which this worker's outcome is final.
    pub accepted: Vec<TaskIndex>,
    /// The total owed for all accepted results under this lease.
    pub owed: Credits,
}

impl Check for Verdicts {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.accepted.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// The requester refutes a claim: its own run of the task had another outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Void {
    pub job: JobId,
    pub lease: LeaseId,
    pub task: TaskIndex,
    pub claim: ClaimId,
    /// The input of the task, so that the worker can run it again.
    pub input: TaskInput,
    /// The outcome of the requester's own run.
    pub outcome: Outcome,
}

impl Check for Void {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}
