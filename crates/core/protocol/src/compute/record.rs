//! The facts about jobs that a restart must not lose. specs/protocol/jobs.md §2 lists them in a
//! table.

use crate::{
    compute::{
        options::{AnswerRisk, Inputs, Placement, ReduceSpec, TrustOptions},
        status::{Counts, End, Summary},
        verification::{
            audit::{batches::BatchId, pools::Round},
            cross_checks::tolerance::Level,
        },
    },
    reputation::{BatchCounts, Remembered},
};
use alloc::{boxed::Box, string::String, vec::Vec};
use pocketmesh_types::{
    Bytes, Checkpoint, ClaimId, Credits, Fuel, JobId, JobSpec, LeaseId, Outcome, Output, PeerId,
    Price, TaskIndex, UnixTime, bytes, factors::Requirements,
};
use serde::{Deserialize, Serialize};

/// One fact about computing in the journal.
///
/// The journal has these records under their own names. So no variant may have the name of another
/// [`Owner`](crate::record::Owner).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(
    clippy::large_enum_variant,
    reason = "records are written one by one, and not kept in memory"
)]
pub enum Record {
    /// Our own job was submitted. Its program and inputs are in the blob store.
    Submitted {
        job: JobSpec,
        inputs: Inputs,
        /// The number of its tasks that this device itself runs at once.
        #[serde(default, skip_serializing_if = "is_zero")]
        own_slots: u16,
        /// Whether no stranger may work for it.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        fleet_only: bool,
        #[serde(default, skip_serializing_if = "TrustOptions::is_default")]
        trust: TrustOptions,
        #[serde(default, skip_serializing_if = "Requirements::is_empty")]
        require: Box<Requirements>,
        #[serde(default, skip_serializing_if = "Placement::is_default")]
        placement: Placement,
        /// Set if its results are checked as a whole.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        answer_risk: Option<AnswerRisk>,
        /// When the job ends at the latest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline: Option<UnixTime>,
        /// The blob that says where the owner has its program and files.
        #[serde(default, skip_serializing_if = "Output::is_empty")]
        origins: Output,
        /// The wall-clock time of the submission.
        at: UnixTime,
        /// How its outputs are merged, if they are.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reduce: Option<ReduceSpec>,
        /// The job to whose reduction it belongs, if it is a level.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        level_of: Option<JobId>,
        /// Small blobs of the job that are synced nowhere else.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        blobs: Vec<Bytes>,
    },
    /// We granted a lease. The record fixes what work under it costs.
    Granted {
        job: JobId,
        lease: LeaseId,
        worker: PeerId,
        price: Price,
        /// Paid in addition to the work, for fetching and compiling the program.
        fee: Credits,
    },
    /// These tasks have a final outcome.
    Final { job: JobId, tasks: Vec<FinalTask> },
    /// The next run of a native task begins with these files, which are in the blob store.
    Checkpointed {
        job: JobId,
        task: TaskIndex,
        checkpoint: Checkpoint,
    },
    /// Results of one worker were delivered and belong to an audit batch. They are not final yet.
    Delivered {
        job: JobId,
        window: BatchId,
        worker: PeerId,
        /// The claim that states them.
        claim: ClaimId,
        tasks: Vec<FinalTask>,
    },
    /// Results of an audit batch were drawn for audits.
    Drawn {
        job: JobId,
        window: BatchId,
        /// The tasks to execute once more.
        audits: Vec<TaskIndex>,
        /// Whether this peer runs the audits itself. Otherwise other workers do.
        own: bool,
        /// Whether the audit batch still accepts results.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        fills: bool,
        /// Set if the audit batch has closed as part of a pool.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        round: Option<Round>,
        /// Set if the audit batch is cross-checked. Such audit batches become final in the order of
        /// their first draws.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        level: Option<Level>,
    },
    /// Audits of an audit batch agreed with the results.
    Agreed {
        job: JobId,
        window: BatchId,
        tasks: Vec<TaskIndex>,
        /// The workers that ran each of them. Empty if this peer did.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        checkers: Vec<PeerId>,
    },
    /// All audits of an audit batch agreed. Its results are final.
    WindowFinal { job: JobId, window: BatchId },
    /// This peer refuted a claim by its own run. With it, all other results that the worker has
    /// delivered for the job and that are not final are invalidated.
    Refuted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
        claim: ClaimId,
        claimed: Outcome,
        /// The outcome of our own run.
        outcome: Outcome,
    },
    /// A second run of this peer had another outcome than the one that refuted the worker's claim.
    /// That refutation no longer counts against the worker in other jobs.
    Acquitted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
    },
    /// Another peer has confirmed a `Refuted` record. Stored journals have this, and it changes
    /// nothing.
    Convicted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
        claim: ClaimId,
        witness: PeerId,
    },
    /// A requester rejected a claim of ours that a second run confirmed. We no longer serve it.
    Contested {
        requester: PeerId,
        /// The requester's job.
        job: JobId,
        task: TaskIndex,
    },
    /// A worker broke the protocol, or was hired as a member of our fleet and then removed. All
    /// results that it has delivered for the job and that are not final are invalidated.
    BrokeOff { job: JobId, worker: PeerId },
    /// This worker had computed these results. It is refuted, and so is every other worker that had.
    /// So they are no longer final.
    Reopened {
        job: JobId,
        worker: PeerId,
        /// As half-open ranges.
        tasks: Vec<(TaskIndex, TaskIndex)>,
    },
    /// A job was paused, resumed or told to end. The last such record counts.
    Steered {
        job: JobId,
        course: Course,
        /// Replaces the budget with which it was submitted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        budget: Option<Credits>,
    },
    /// A job has ended.
    Closed {
        job: JobId,
        end: End,
        /// The wall-clock time of the end.
        at: UnixTime,
        /// Its figures at that time. A stored record may lack them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        figures: Option<(Counts, Summary)>,
    },
    /// Why nobody worked on a job when its deadline passed, in the driver's words.
    Expired { job: JobId, why: String },
    /// The reduction of a job has ended. Its standard output is a blob in the store.
    Reduced {
        job: JobId,
        outcome: Result<Outcome, ReduceError>,
    },
    /// The outputs of an ended job need not be kept any more.
    Released {
        job: JobId,
        /// The wall-clock time of the decision.
        at: UnixTime,
        /// Whether the owner has removed the job. Otherwise the owner has fetched its result.
        removed: bool,
    },
    /// The driver keeps the results of a job that has ended and is paid. This record sums them up,
    /// and the next checkpoint drops the records that list them.
    Compacted {
        job: JobId,
        /// The tasks whose results are final, as half-open ranges.
        finals: Vec<(TaskIndex, TaskIndex)>,
        counts: Counts,
        /// Unlike that of `Closed`, it includes late results. A stored record may lack it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        summary: Option<Summary>,
        /// The mean fuel of a task, if any has an outcome.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mean_fuel: Option<Fuel>,
        /// The number of results that each worker has delivered on trust.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unchecked: Vec<(PeerId, u64)>,
        /// The size of the results.
        bytes: u64,
    },
    /// Written by a checkpoint: what the records before it have shown of other peers. It replaces
    /// what follows from any older record that is kept.
    Reputation {
        /// How audit batches ended.
        windows: BatchCounts,
        /// In the order in which they were last seen, the most recent one last.
        peers: Vec<Remembered>,
    },
}

/// A task with a final outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalTask {
    pub task: TaskIndex,
    /// `None` if the task could not be decided.
    pub outcome: Option<Outcome>,
    /// Standard output, if it is small. Otherwise it is a blob, or empty.
    pub stdout: Option<Bytes>,
    /// Standard error, likewise. Without an outcome, it is that of our own last run, and its last
    /// line says why that failed.
    pub stderr: Option<Bytes>,
    /// Workers whose claims agreed with the outcome.
    pub workers: Vec<PeerId>,
    /// The length of its input in bytes, which is paid for together with its outputs.
    #[serde(default, skip_serializing_if = "bytes::is_zero")]
    pub input_len: u64,
    /// The trusted worker or lender on whose word the result rests, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted: Option<PeerId>,
    /// What the task has missed of its owner's files, in words. It has failed then, although its
    /// outcome is right and is paid for. specs/protocol/working-folder.md §3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub miss: Option<String>,
}

impl FinalTask {
    /// Whether the owner of its job can use the result.
    pub fn has_succeeded(&self, job: &JobSpec) -> bool {
        self.miss.is_none() && self.outcome.is_some_and(|it| job.is_success(it.exit))
    }
}

fn is_zero(number: &u16) -> bool {
    *number == 0
}

/// What a job that has not ended is meant to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Course {
    /// Run all of its tasks.
    Onward,
    /// Finish and audit the tasks under way, and wait for its owner.
    Paused,
    /// Audit the results that were delivered, and then end in this way.
    Ending(End),
}

/// Why a reduction failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ReduceError {
    /// A run of the program failed, or this device could not prepare it. The driver says why.
    #[error("{0}")]
    Failed(String),
    #[error("it was stopped")]
    Stopped,
    /// The job has failed tasks, and its owner did not ask to merge the outputs all the same.
    #[error("{0} of the tasks failed or have no result, and a merged output would not show that")]
    TasksFailed(TaskIndex),
    #[error("the budget does not cover job {}, which it has to read", .0.short())]
    BudgetSpent(JobId),
    #[error("the disk has lost results of job {}, which it has to read", .0.short())]
    ResultsLost(JobId),
}
