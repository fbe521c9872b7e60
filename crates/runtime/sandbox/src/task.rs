//! The input and the result of an execution.

use crate::{LoadError, SharedBytes, Tap};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::tree::{File, Tree, TreeError};
use pocketmesh_types::{BlobId, Exit, Fuel, Outcome, Output, TaskFolder, UnixTime};
use std::sync::Arc;
use std::time::Duration;

/// One task, with everything that its outcome depends on besides the profile.
#[derive(Debug, Clone)]
pub struct Task {
    pub program: BlobId,
    /// The program's name, which is its argument 0.
    pub name: String,
    /// The arguments from number 1 on.
    pub args: Vec<String>,
    /// The environment, in this order.
    pub env: Vec<(String, String)>,
    pub stdin: Stdin,
    /// The files under `/in`.
    pub files: Arc<Tree>,
    /// If not empty, standard input is also available as a file of this name under `/in`. It hides
    /// a file of the tree with the same name.
    pub input_name: String,
    /// If set, the program also finds the files in `/`, where it starts.
    pub folder: Option<TaskFolder>,
    /// Sees the standard streams early. The outcome does not depend on it.
    pub tap: Option<Tap>,
    pub limits: TaskLimits,
    /// The time of the task's job.
    pub epoch: UnixTime,
    /// How long after the epoch the program starts, by its clocks. It is zero only under the
    /// profiles before `det-4`, where all tasks of a job read the same times.
    pub clock_offset: Duration,
    /// The seed of the program's random numbers: the hash of job and task.
    pub seed: [u8; 32],
}

/// Standard input of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stdin {
    Inline(SharedBytes),
    /// Too large to hold in memory. The executor's [`Loader`](crate::Loader) opens it when the task
    /// starts.
    Blob(Output),
}

impl Default for Stdin {
    fn default() -> Self {
        Self::Inline(SharedBytes::default())
    }
}

impl From<Vec<u8>> for Stdin {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Inline(bytes.into())
    }
}

impl Stdin {
    /// The length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Blob(output) => output.len,
        }
    }

    /// Whether the length is 0.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Bytes that a task wrote, wherever they are.
pub trait Content {
    /// Their hash and length.
    fn output(&self) -> Output;

    /// Their length.
    fn bytes(&self) -> u64;
}

impl Content for Vec<u8> {
    fn output(&self) -> Output {
        Output::of(self)
    }

    fn bytes(&self) -> u64 {
        self.len() as u64
    }
}

/// Bytes that a task wrote, as an executor returns them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutputData {
    Inline(Vec<u8>),
    /// Too large to hold in memory. The executor's [`OutputStore`](crate::OutputStore) has them.
    Stored(Output),
}

impl Content for OutputData {
    fn output(&self) -> Output {
        match self {
            Self::Inline(bytes) => bytes.output(),
            Self::Stored(output) => *output,
        }
    }

    fn bytes(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.bytes(),
            Self::Stored(output) => output.len,
        }
    }
}

/// A file that a task left under `/out`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectedFile<C = Vec<u8>> {
    /// The path relative to `/out`.
    pub path: String,
    pub bytes: C,
}

/// Everything that a task wrote.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Written<C = Vec<u8>> {
    pub stdout: C,
    pub stderr: C,
    /// The files under `/out`, sorted by path.
    pub files: Vec<CollectedFile<C>>,
}

/// A task that ended with an outcome, and its output.
///
/// Two are equal if outcome and output are equal, whatever time they took.
#[derive(Debug, Clone)]
pub struct Executed<C = Vec<u8>> {
    /// How the task ended. Replicas are compared by this.
    pub outcome: Outcome,
    pub written: Written<C>,
    /// Processor time that the task took on this machine.
    pub took: Duration,
}

impl<C: PartialEq> PartialEq for Executed<C> {
    fn eq(&self, other: &Self) -> bool {
        (&self.outcome, &self.written) == (&other.outcome, &other.written)
    }
}

/// A task that ended, before its output is hashed. A runner sends this, because its parent could
/// not trust the hashes anyway.
#[derive(Debug, Clone)]
pub(crate) struct Ended<C = Vec<u8>> {
    pub(crate) exit: Exit,
    pub(crate) fuel: Fuel,
    pub(crate) written: Written<C>,
    pub(crate) took: Duration,
}

impl<C: Content> Ended<C> {
    /// If the files do not form a valid tree or exceed the output limit together with the streams,
    /// they are dropped and the exit becomes [`Exit::OutputLimit`]. The host rejects invalid names
    /// earlier, so the only reason left is that there are too many or too large files.
    pub(crate) fn limited_to(mut self, output_max: u64) -> Self {
        let Written { stdout, stderr, .. } = &self.written;
        let streams = stdout.bytes().saturating_add(stderr.bytes());
        let tree = self.written.tree_of(|content| Output {
            id: BlobId::default(),
            len: content.bytes(),
        });
        if !tree.is_ok_and(|tree| tree.bytes().saturating_add(streams) <= output_max) {
            self.exit = Exit::OutputLimit;
            self.written.files.clear();
        }
        self
    }

    /// Builds the outcome, after [`limited_to`](Self::limited_to).
    pub(crate) fn hash(self) -> Executed<C> {
        let tree = self.written.tree().expect("invalid files were dropped");
        let outcome = Outcome {
            exit: self.exit,
            fuel: self.fuel,
            stdout: self.written.stdout.output(),
            stderr: self.written.stderr.output(),
            files: Output::of(tree.to_text().as_bytes()),
            files_bytes: tree.bytes(),
        };
        Executed {
            outcome,
            written: self.written,
            took: self.took,
        }
    }
}

impl Executed {
    /// The same result in the form that executors return.
    pub(crate) fn inline(self) -> Executed<OutputData> {
        let Written {
            stdout,
            stderr,
            files,
        } = self.written;
        let keep = |file: CollectedFile| CollectedFile {
            path: file.path,
            bytes: OutputData::Inline(file.bytes),
        };
        let files = files.into_iter().map(keep).collect();
        let written = Written {
            stdout: OutputData::Inline(stdout),
            stderr: OutputData::Inline(stderr),
            files,
        };
        Executed {
            outcome: self.outcome,
            written,
            took: self.took,
        }
    }
}

impl Executed<OutputData> {
    /// The same result with all output in memory; `None` if some of it was stored. Without an
    /// [`OutputStore`](crate::OutputStore) none ever is.
    pub fn into_inline(self) -> Option<Executed> {
        let into_inline = |kept| match kept {
            OutputData::Inline(bytes) => Some(bytes),
            OutputData::Stored(_) => None,
        };
        let Written {
            stdout,
            stderr,
            files,
        } = self.written;
        let file = |file: CollectedFile<OutputData>| {
            Some(CollectedFile {
                path: file.path,
                bytes: into_inline(file.bytes)?,
            })
        };
        let files = files.into_iter().map(file).collect::<Option<_>>()?;
        let written = Written {
            stdout: into_inline(stdout)?,
            stderr: into_inline(stderr)?,
            files,
        };
        Some(Executed {
            outcome: self.outcome,
            written,
            took: self.took,
        })
    }
}

impl<C: Content> Written<C> {
    /// The tree of the files, whose list [`Outcome::files`] names.
    pub fn tree(&self) -> Result<Tree, TreeError> {
        self.tree_of(C::output)
    }

    fn tree_of(&self, describe: fn(&C) -> Output) -> Result<Tree, TreeError> {
        let file = |file: &CollectedFile<C>| File {
            path: file.path.clone(),
            content: describe(&file.bytes),
        };
        Tree::new(self.files.iter().map(file).collect())
    }
}

/// Why a task has no outcome. Nothing may be claimed about such a task: it may end differently on
/// another machine or at another time.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The recursion was too deep for the stack. The possible depth differs between machines.
    #[error("the program's call stack is too deep: reduce its recursion")]
    StackExhausted,
    #[error(
        "the task took longer than its time limit: \
         raise the limit or cut the work into smaller tasks"
    )]
    WallClock,
    #[error("the task was stopped")]
    Stopped,
    /// This machine could not provide what the limits promise.
    #[error("this machine failed the task: {0}")]
    Host(String),
    /// The error of the [`OutputStore`](crate::OutputStore).
    #[error("this machine failed the task: what it wrote could not be stored: {0}")]
    NotStored(std::io::Error),
    /// This device computes other outcomes than its profile promises.
    #[error(
        "this device computes a known task wrongly, so it runs no program: install a package of \
         a release, and report the fault with `pocketmesh doctor --report`"
    )]
    SelfTest,
    #[error("the sandbox failed: {0}")]
    Panicked(String),
}
