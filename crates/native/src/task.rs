//! A native task, and the ways in which it ends.

use pocketmesh_types::{
    BlobId, Bytes, Exit, JobId, Native, Outcome, Output, PeerId, TaskIndex, TaskInput, Tree,
    job::TaskLimits,
};
use std::{
    io::{self, Read},
    sync::atomic::AtomicBool,
    time::Duration,
};

// The exit codes with which shells and `timeout` report the same.
pub(crate) const TIMED_OUT: Exit = Exit::Code(124);
pub(crate) const FAILED: Exit = Exit::Code(125);
pub(crate) const NOT_STARTED: Exit = Exit::Code(126);
pub(crate) const NOT_FOUND: Exit = Exit::Code(127);

/// Where inputs come from, and where large outputs go.
pub trait Blobs: Send + Sync {
    fn open(&self, id: BlobId) -> io::Result<Box<dyn Read>>;
    fn tree(&self, list: Output) -> io::Result<Tree>;
    /// Replaces the placeholders for a task's input file, whose path is in one of the job's `files`.
    fn name_input(
        &self,
        command: &[String],
        files: Output,
        task: TaskIndex,
    ) -> io::Result<Vec<String>>;
    fn save(&self, bytes: &mut dyn Read, len: u64) -> io::Result<Output>;
}

/// Gets each piece of standard output with its offset, while the task runs.
pub type Tap = Box<dyn Fn(usize, &[u8]) + Send>;

/// One run of a command.
pub struct Task {
    pub job: JobId,
    pub setup: Setup,
    /// The program and its arguments. Never empty.
    pub command: Vec<String>,
    /// The task's position, if the command still needs [`Blobs::name_input`].
    pub named_input: Option<TaskIndex>,
    pub stdin: TaskInput,
    /// If not empty, standard input is also a file of this name.
    pub input_name: String,
    /// Only output and time are limited. The time is that of the clock.
    pub limits: TaskLimits,
    pub tap: Option<Tap>,
}

/// What tasks must have in common to run in the same folder, one after the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    pub requester: PeerId,
    pub native: Native,
    pub env: Vec<(String, String)>,
    /// The list of the job's files.
    pub files: Output,
}

/// A task that has an outcome.
#[derive(Debug)]
pub struct Ended {
    pub outcome: Outcome,
    /// The standard streams that fit into a message. [`Blobs`] has all other outputs.
    pub inline: Vec<Bytes>,
    pub took: Duration,
}

/// What the daemon wants of a running task.
#[derive(Debug, Default)]
pub(crate) struct Flags {
    pub is_stopped: AtomicBool,
    pub is_suspended: AtomicBool,
}

/// Why a command did not come to its own end.
#[derive(Debug)]
pub(crate) enum Fault {
    /// Another attempt would fail too. So this is the outcome, with a last line on standard error.
    Task(Exit, String),
    /// The task was stopped, or this device has failed. There is no outcome.
    Device(io::Error),
}

impl Fault {
    pub fn stopped() -> Self {
        Self::Device(io::ErrorKind::Interrupted.into())
    }

    pub fn output_limit() -> Self {
        let why = "the task wrote more than its limit: raise `--output-limit`, or write less";
        Self::Task(Exit::OutputLimit, why.into())
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Device(error)
    }
}
