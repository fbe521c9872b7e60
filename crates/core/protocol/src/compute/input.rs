//! What a driver and the owner tell the service of computing.

use super::{
    options::{Inputs, JobOptions, Placement, ReduceSpec},
    record::FinalTask,
};
use alloc::{boxed::Box, string::String, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    BlobId, Bytes, Checkpoint, Credits, JobId, JobSpec, Outcome, Output, PeerId, RangeSet,
    TaskIndex, TaskInput,
};

/// Identifies an execution that the peer has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(pub u64);

/// What can happen to computing alone. Most of it answers an [`Effect`](super::Effect).
#[derive(Debug, Clone)]
pub enum Input {
    /// Executions have ended. The driver hands in all that it knows of, so that their results share
    /// records and messages. An error means that this host could not bring a task to an outcome.
    ExecutionsFinished(Vec<(RunId, Result<Executed, NoOutcome>)>),
    /// How much processor time executions under way have received since they began. The driver
    /// reports it every few seconds. It leaves out executions that have not begun, and may leave
    /// out any other.
    ProcessorTime(Vec<(RunId, Duration)>),
    /// The daemon is about to stop. The driver says so once, and goes on until
    /// [`Peer::stop_deadline`](crate::Peer::stop_deadline) has passed or is `None`.
    Stopping,
    /// A native task has saved a checkpoint of so many bytes. Its files are in our store.
    Checkpointed {
        run: RunId,
        files: Output,
        bytes: u64,
    },
    /// The size of all files of a tree. The driver reports it before it reports their arrival.
    FilesMeasured { tree: BlobId, bytes: u64 },
    /// A task of our own job that has left these files has missed one of its owner's. The driver
    /// reports it before their arrival, or before the end of the run that has written them.
    Missed {
        job: JobId,
        files: BlobId,
        /// The task that has run here. `None` for all tasks that wait for the files.
        task: Option<TaskIndex>,
        why: String,
    },
    /// Inputs of our own job were read, as [`Effect::ReadParts`](super::Effect::ReadParts) asked.
    PartsRead {
        job: JobId,
        /// The input of each task. `None` if its bytes are no longer available. An input that is a
        /// blob is now in our store.
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    },
    /// Outputs were gathered for a reduce program, as [`Effect::Gather`](super::Effect::Gather)
    /// asked.
    Gathered {
        /// The job whose reduction needs them.
        job: JobId,
        /// An error says, for the owner, why they could not be gathered.
        result: Result<Gathered, String>,
    },
    /// Why nobody worked on our own job when its deadline passed, in words for its owner.
    Expired { job: JobId, why: String },
    /// The driver has a durable copy of all final results of a job, outside the journal.
    ResultsSynced {
        job: JobId,
        /// The size of that copy.
        bytes: u64,
    },
    /// The disk has lost or damaged results of a finished job.
    ResultsLost {
        job: JobId,
        tasks: RangeSet,
        /// Whether the output of its reduction is lost.
        is_merged_lost: bool,
    },
    /// Answers [`Effect::FindLargeFile`](super::Effect::FindLargeFile).
    LargeFileFound { job: JobId, file: Option<BlobId> },
    /// Answers [`Effect::SearchFile`](super::Effect::SearchFile).
    FileSearched {
        asker: PeerId,
        job: JobId,
        file: Option<BlobId>,
    },
}

/// What the owner can ask about jobs.
#[derive(Debug, Clone)]
pub enum Command {
    Submit(Box<Submission>),
    /// Stop this job, or the current level of its reduction. It ends when the results that were
    /// delivered are audited.
    Stop(JobId),
    /// The same at once. Only final results remain.
    Abandon(JobId),
    /// Begin no more tasks of this job, and make final what is under way.
    Pause(JobId),
    /// Go on with a job that has not ended.
    Resume {
        job: JobId,
        /// What the whole job may cost from now on. `None` keeps its budget.
        budget: Option<Credits>,
    },
    /// Take over results of an earlier job, beyond those of the [`Submission`]. The job must be
    /// paused. The reply comes when they are on disk.
    Adopt {
        job: JobId,
        results: Vec<FinalTask>,
    },
    /// The outputs of this job, which has ended, need not be kept any more.
    Release {
        job: JobId,
        /// Whether to remove the job with everything about it. Otherwise its owner has the result.
        remove: bool,
    },
}

/// The outcome of an execution, with those of its outputs that are small enough to send along.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    pub outcome: Outcome,
    /// Standard output and standard error, each if it has at most
    /// [`limits::INLINE_BYTES_MAX`](pocketmesh_types::limits::INLINE_BYTES_MAX) bytes. Larger ones,
    /// output files and their list are blobs in this peer's store. A
    /// [reduction](crate::Run::is_reduction) has other rules.
    pub inline: Vec<Bytes>,
    /// Processor time on this device. It is not part of the outcome: only the worker itself uses
    /// it.
    pub took: Duration,
}

/// Why an execution produced no outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoOutcome {
    /// The profile does not allow this program, or this device could not compile it. For a native
    /// task: this device lacks something that the task needs.
    ProgramRefused,
    /// The call stack was exhausted, the time limit was reached, or this host failed.
    HostFailed,
    /// Either of these in a run for our own job: the end of its standard error, and a last line in
    /// which the driver says why.
    Explained(Bytes),
}

/// A job that is to be run. Its programs and inputs are already in the blob store.
#[derive(Debug, Clone)]
pub struct Submission {
    pub job: JobSpec,
    pub inputs: Inputs,
    /// How to merge the outputs, if they are to be merged.
    pub reduce: Option<ReduceSpec>,
    pub options: JobOptions,
    pub placement: Placement,
    /// What native tasks of an earlier job have saved. Its files are in the blob store.
    pub checkpoints: Vec<(TaskIndex, Checkpoint)>,
    /// Results of an earlier job with the same inputs. Their tasks are not run again.
    pub results: Vec<FinalTask>,
    /// Small blobs of the job, which the driver wants to find in its record after a power cut.
    pub blobs: Vec<Bytes>,
}

/// What a reduce program reads next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gathered {
    /// All outputs, joined. A single run on this device merges them.
    Joined(TaskInput),
    /// Groups of outputs. The tasks of the next level merge them.
    Groups(Groups),
    /// Nothing: the last level had a single task, and this is its outcome.
    Single(Outcome),
}

/// The inputs of a level's tasks. They are blobs in our store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Groups {
    /// The [table](pocketmesh_types::parts) of the inputs.
    pub table: Output,
    pub tasks: TaskIndex,
    pub inputs: Inputs,
}
