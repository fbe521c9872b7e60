//! A native task, and the ways in which it ends.

use crate::loans::Loan;
use pocketmesh_io::is_shortage;
use pocketmesh_types::{
    BlobId, Bytes, Exit, Folder, JobId, Native, Outcome, Output, PeerId, TaskIndex, TaskInput,
    job::TaskLimits, limits, text::span,
};
use std::{
    fmt::Display,
    io::{self, Read},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

// The exit codes with which shells and `timeout` report the same.
const TIMED_OUT: Exit = Exit::Code(124);
pub(crate) const FAILED: Exit = Exit::Code(125);
pub(crate) const TERMINATED: Exit = Exit::Code(143);
const NOT_STARTED: Exit = Exit::Code(126);
const NOT_FOUND: Exit = Exit::Code(127);

/// Where inputs come from, and where large outputs go.
pub trait Blobs: Send + Sync {
    fn open(&self, id: BlobId) -> io::Result<Box<dyn Read>>;
    /// Reads the list of a folder, or that of a tree.
    fn folder(&self, list: Output) -> io::Result<Folder>;
    /// Replaces the placeholders for a task's input file, whose path is in one of the job's `files`.
    fn name_input(
        &self,
        command: &[String],
        files: Output,
        task: TaskIndex,
    ) -> io::Result<Vec<String>>;
    fn save(&self, bytes: &mut dyn Read, len: u64) -> io::Result<Output>;
    /// The most bytes that all blobs together can take, however full the disk is now.
    fn quota(&self) -> u64;
}

/// Gets each piece of standard output with its offset, while the task runs.
pub type Tap = Box<dyn Fn(usize, &[u8]) + Send>;

/// Gets the list of each checkpoint and the bytes of its files, once [`Blobs`] has all of them.
pub type OnCheckpoint = Box<dyn Fn(Output, u64) + Send>;

/// One run of a command.
pub struct Task {
    pub job: JobId,
    /// The value of `{index}` in the paths that it is sent, and returns.
    pub index: u64,
    pub setup: Setup,
    /// The program and its arguments. Never empty.
    pub command: Vec<String>,
    /// The task's position, if the command still needs [`Blobs::name_input`].
    pub named_input: Option<TaskIndex>,
    pub stdin: TaskInput,
    /// If not empty, standard input is also a file of this name.
    pub input_name: String,
    /// Only output and time count here. The time is that of the clock.
    pub limits: TaskLimits,
    pub tap: Option<Tap>,
    /// The most bytes that its processes may hold. Without it, a confined task gets the share of
    /// its cores, and any other has no limit.
    pub memory: Option<u64>,
    /// That share, in bytes. It also bounds the installation of a borrower's packages.
    pub memory_share: u64,
    /// The list of the files with which `checkpoint/` begins. Empty for a first run.
    pub checkpoint: Output,
    pub on_checkpoint: Option<OnCheckpoint>,
    /// The most bytes in its returned files, and in a checkpoint. Unless it is `u64::MAX`, returned
    /// files count towards the limit on output.
    pub folder_bytes_max: u64,
}

/// What tasks must have in common to run in the same folder, one after the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    pub requester: PeerId,
    pub native: Native,
    pub env: Vec<(String, String)>,
    /// The list of the job's files.
    pub files: Output,
    /// `None` gives the task the rights of the daemon's user.
    pub confinement: Option<Loan>,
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
    /// Nobody wants its outcome any more.
    pub is_stopped: AtomicBool,
    /// It is to end soon, with what it has.
    pub is_terminated: AtomicBool,
    pub is_suspended: AtomicBool,
}

impl Flags {
    /// Fails if a command that has not started should not start any more.
    pub fn require_wanted(&self) -> Result<(), Fault> {
        if self.is_stopped.load(Relaxed) || self.is_terminated.load(Relaxed) {
            return Err(Fault::stopped());
        }
        Ok(())
    }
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

    /// What `blame` makes of an error, unless that is a shortage, which says nothing about the task.
    pub fn unless_shortage(error: io::Error, blame: impl FnOnce(io::Error) -> Self) -> Self {
        if is_shortage(&error) {
            Self::Device(error)
        } else {
            blame(error)
        }
    }

    /// This device lacks something that another may have.
    pub fn unsupported(why: impl Into<String>) -> Self {
        Self::Device(io::Error::new(io::ErrorKind::Unsupported, why.into()))
    }

    pub fn lacks(name: &str) -> Self {
        Self::unsupported(format!(
            "this device has no command {name:?} for the task: install it there, or use `--send`"
        ))
    }

    /// The file at this place of a list is no longer the listed one. Another device may have that.
    pub fn changed(place: &str) -> Self {
        let why = format!(
            "the task did not start, because {:?} has changed or gone since the job was submitted: \
             put it back if it has gone, and run `pocketmesh job rerun --failed --changed`",
            format!("/{place}")
        );
        Self::Task(NOT_STARTED, why)
    }

    /// The same if the file cannot be read, except in a shortage.
    pub fn unreadable(place: &str, error: io::Error) -> Self {
        Self::unless_shortage(error, |_| Self::changed(place))
    }

    /// The task has read a file that its owner has, and does not give.
    pub fn withheld(place: &str) -> Self {
        let path = format!("/{place}");
        let why = format!(
            "the task read {path:?}, which was not sent: if other devices may read it, add \
             `--send {path}`"
        );
        Self::Task(FAILED, why)
    }

    /// The task has looked into a folder that no job may send.
    pub fn private(place: &str) -> Self {
        let why = format!(
            "the task looked into {:?}, which holds your private files and cannot be sent: let it \
             work in a folder of its own, and send that",
            format!("/{place}")
        );
        Self::Task(FAILED, why)
    }

    pub fn not_found(name: &str) -> Self {
        let remedy = if name.contains(' ') {
            "for a line of the shell, put `sh -c` before it"
        } else {
            "install it, or bring it with `--send`"
        };
        Self::Task(NOT_FOUND, format!("there is no command {name:?}: {remedy}"))
    }

    pub fn not_started(name: &str, error: impl Display) -> Self {
        let advice = "it must be built for this device, or name its interpreter after #!";
        Self::Task(
            NOT_STARTED,
            format!("cannot start {name:?}: {error}; {advice}"),
        )
    }

    pub fn timed_out(limit: Duration) -> Self {
        let remedy = if limit.as_millis() < limits::NATIVE_WALL_MS_MAX.into() {
            "raise `--timeout`"
        } else {
            "let it save checkpoints, and rerun it"
        };
        Self::Task(
            TIMED_OUT,
            format!("it took longer than {}: {remedy}", span(limit)),
        )
    }

    /// A copy, if the job's next task would meet the same fault.
    pub fn lasting(&self) -> Option<Self> {
        match self {
            Self::Task(exit, why) => Some(Self::Task(*exit, why.clone())),
            Self::Device(error) => (error.kind() == io::ErrorKind::Unsupported)
                .then(|| Self::unsupported(error.to_string())),
        }
    }

    /// The task has written more than `limit` bytes.
    pub fn output_limit(limit: u64) -> Self {
        let remedy = if limit < limits::TASK_OUTPUT_BYTES_MAX {
            "raise `--output-limit`, or write less"
        } else {
            "write large outputs to files in out/"
        };
        let why = format!("the task wrote more than its limit: {remedy}");
        Self::Task(Exit::OutputLimit, why)
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Device(error)
    }
}
