//! Leases, their tasks, and every way to end them. specs/protocol/leases.md.

use super::{BoundError, Check, Ext, bounded};
use alloc::{boxed::Box, vec::Vec};
use pocketmesh_types::{
    Bytes, Checkpoint, Credits, JobSpec, LeaseId, OfferId, PeerId, Price, Tariff, TaskIndex,
    TaskInput, limits,
};
use serde::{Deserialize, Serialize};

/// A worker's right to work on a job at a price, for a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The offer that the worker bid for.
    pub offer: OfferId,
    pub worker: PeerId,
    /// The complete job. Its id must be the one in the offer.
    pub job: JobSpec,
    pub price: Price,
    /// The interval between heartbeats, in milliseconds.
    pub heartbeat_ms: u32,
    /// Whether the worker must commit to its outcomes and keep them hidden until the requester
    /// asks.
    pub commit_first: bool,
    /// The smallest slice, in results. specs/protocol/settlement.md §4.
    pub slice_tasks: u32,
    /// The reserve: executions that may be unpaid beyond a slice.
    pub hold_back_tasks: u32,
    /// The fee for fetching and compiling the program. It is paid with the first slice.
    pub fee: Credits,
    pub ext: Ext,
}

impl Lease {
    /// The rates for work under this lease.
    pub fn tariff(&self) -> Tariff {
        self.job.tariff(self.price)
    }

    pub(super) fn check_terms(&self) -> Result<(), BoundError> {
        bounded("the job", self.job.check().is_ok())?;
        bounded(
            "the heartbeat",
            (100..=600_000).contains(&self.heartbeat_ms),
        )
    }
}

impl Check for Lease {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the kind of job", !self.job.is_native())?;
        self.check_terms()
    }
}

/// The worker rejects a lease or gives it up. This does not affect its reputation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decline {
    pub lease: LeaseId,
    pub reason: DeclineReason,
}

/// Why a worker rejects a lease or gives it up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeclineReason {
    /// The slots went to other requesters in the meantime.
    Busy,
    /// The device may not work now.
    DevicePaused,
    /// The lease, or the job in it, differs from the offer.
    NotAsOffered,
    /// The program or its files could not be fetched.
    ProgramUnavailable,
    /// The worker's storage quota has no room for the program or the job's files.
    NoRoom,
    /// The program cannot run under this execution profile.
    ProgramRefused,
    /// The requester has no credit left with this worker, or does not pay.
    NoCredit,
    /// The requester has rejected a claim that the worker has confirmed.
    Unjust,
    /// The worker's owner no longer admits the requester or the program.
    Denied,
    /// The tasks burn far more fuel than the offer said.
    DearerThanOffered,
    /// The worker does not hold this lease: it was restarted, or it gave the lease up before.
    Unknown,
}

impl Check for Decline {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The requester gives tasks to the worker of a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assign {
    pub lease: LeaseId,
    pub tasks: Vec<Assigned>,
}

/// One task and its input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assigned {
    pub task: TaskIndex,
    pub input: TaskInput,
    /// What an earlier run of a native task has saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<Box<Checkpoint>>,
}

impl Check for Assign {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )?;
        let fits = |input: &TaskInput| match input {
            TaskInput::Inline(bytes) => bytes.len() <= limits::INLINE_BYTES_MAX,
            TaskInput::None | TaskInput::Blob(..) => true,
        };
        // Thousands of inputs wait at a worker until their tasks run, so each must be small.
        bounded(
            "the length of an input",
            self.tasks.iter().all(|assigned| fits(&assigned.input)),
        )
    }
}

/// The worker returns tasks that it has not finished. This does not affect its reputation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReturnTasks {
    pub lease: LeaseId,
    pub tasks: Vec<TaskIndex>,
    pub reason: ReturnReason,
}

/// Why a worker returns tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReturnReason {
    /// The device may not work now.
    DevicePaused,
    /// The daemon is stopping.
    Stopping,
    /// The input could not be fetched.
    InputUnavailable,
    /// The program could not be fetched.
    ProgramUnavailable,
    /// The program cannot run under this execution profile.
    ProgramRefused,
    /// The tasks of this lease burn far more fuel than its offer said.
    DearerThanOffered,
    /// The execution had no outcome on this host.
    NoOutcome,
}

impl Check for ReturnTasks {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            self.tasks.len() <= limits::TASKS_PER_MESSAGE_MAX,
        )
    }
}

/// The worker is alive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The leases that the worker holds from the receiver.
    pub leases: Vec<LeaseReport>,
}

/// How far a worker is with the tasks of one lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseReport {
    pub lease: LeaseId,
    /// Tasks without an outcome.
    pub unfinished: u32,
    /// Those of them that run at this moment. The others wait, or are suspended.
    pub running: u32,
    /// The processor time that tasks of this lease have received so far, in microseconds. It never
    /// decreases.
    pub processor_us: u64,
}

impl Check for Heartbeat {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of leases",
            self.leases.len() <= limits::LEASES_PER_WORKER_MAX,
        )
    }
}

/// A piece of provisional output. It binds nobody, and decides nothing.
/// specs/protocol/leases.md §6.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    pub lease: LeaseId,
    /// The position of the bytes in the task's standard output.
    pub offset: u32,
    pub bytes: Bytes,
}

impl Check for Piece {
    fn check(&self) -> Result<(), BoundError> {
        let end = u64::from(self.offset) + self.bytes.len() as u64;
        bounded(
            "the end of a piece",
            end <= limits::PROVISIONAL_BYTES_MAX as u64,
        )
    }
}

/// The requester ends a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseEnd {
    pub lease: LeaseId,
    pub reason: EndReason,
}

/// Why a requester ends a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndReason {
    /// The job is complete.
    JobDone,
    /// The owner of the job stopped it.
    JobStopped,
    /// The worker was silent for too long.
    Silent,
    /// A claim of the worker was refuted.
    Refuted,
    /// The requester does not know this lease, or no longer knows it.
    Unknown,
}

impl Check for LeaseEnd {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}
