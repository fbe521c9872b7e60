//! The interface between the daemon and the executors that run its tasks.

use crate::blob::Blob;
use crate::deadline::{PauseFlag, StopFlag};
use crate::engine::LoadError;
use crate::task::{Executed, Failure, OutputData, Task};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Output, ProfileId};
use std::io::{self, Read};
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// Opens a program, or a file of a task's tree. Not called for programs that are already compiled.
pub type Loader = Arc<dyn Fn(BlobId) -> io::Result<Blob> + Send + Sync>;

/// Stores part of a task's output: the given number of bytes from the reader. Fails if not all of
/// them can be read.
pub type OutputStore = Arc<dyn Fn(&mut dyn Read, u64) -> io::Result<Output> + Send + Sync>;

/// Called once with the result of a task, on a thread of the executor. It must not block.
pub type OnDone = Box<dyn FnOnce(Result<Executed<OutputData>, Failure>) + Send>;

/// Called once when a program has been compiled or rejected, on a thread of the executor. It must
/// not block.
pub type OnPrepared = Box<dyn FnOnce(Result<(), Failure>) + Send>;

/// How much processor time work gets on a busy machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// As much as any other program. For the work of this device's owner, and of its fleet.
    Normal,
    /// Only what no other program wants. For the work of everybody else.
    Idle,
}

/// A task to run, and the callback for its result.
pub struct Submission {
    pub task: Task,
    pub priority: Priority,
    pub on_done: OnDone,
}

impl std::fmt::Debug for Submission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Submission")
            .field("task", &self.task)
            .field("priority", &self.priority)
            .finish_non_exhaustive()
    }
}

/// A program that is being compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Compiling {
    pub program: BlobId,
    /// The share of its functions that are done, or of its code that is downloaded.
    pub percent: u8,
}

/// The executor's queue is full. No callback will be called. Try again when a task is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the executor's queue is full")]
pub struct QueueFull;

/// Runs tasks, several at once, from a bounded queue.
///
/// Every submitted task gets exactly one call of its [`OnDone`], also when it is stopped or the
/// executor is dropped. Callbacks run on the executor's threads.
pub trait Executor: Send + Sync {
    /// The profile under which its outcomes can be compared.
    fn profile(&self) -> ProfileId;

    /// Checks that tasks with these limits can run a program of the owner. If it is not compiled
    /// yet, only its bytes are checked, and [`prepare`](Self::prepare) finds the rest. Returns
    /// whether it is compiled.
    fn check(&self, program: BlobId, limits: &TaskLimits) -> Result<bool, LoadError>;

    /// Compiles a program of the owner ahead of its first task.
    fn prepare(&self, program: BlobId, on_prepared: OnPrepared) -> Result<(), QueueFull>;

    /// The owner's program that is being compiled, if the executor knows how far that is.
    fn compiling(&self) -> Option<Compiling> {
        None
    }

    /// Whether it has [computed a known task wrongly](crate::self_test), and so runs no other.
    fn has_failed_self_test(&self) -> bool {
        false
    }

    /// How many of its processes the system has killed during a task.
    fn kills(&self) -> u64 {
        0
    }

    /// Whether it can [suspend](Ticket::suspend) a running task.
    fn suspends(&self) -> bool {
        false
    }

    /// Limits the work of [`Priority::Idle`], including the work under way: each running task, and
    /// the compiler, gets at most `percent` of one core. 100 lifts the limit, and 0 counts as 1.
    /// Pauses do not count towards any time limit.
    ///
    /// Executors that cannot [suspend](Self::suspends) tasks ignore this.
    fn set_cpu_share(&self, _percent: u8) {}

    /// From now on, a task of this priority begins only while fewer than `cores` of them run.
    fn set_cores(&self, priority: Priority, cores: NonZeroUsize);

    /// Frees the memory that keeps this input file loaded, or with `None` any file. A running task
    /// ends first, and a later one loads its files again.
    fn unload(&self, file: Option<BlobId>);

    /// Queues a task. If the queue is full, the submission comes back and its callback is not
    /// called.
    fn submit(&self, submission: Submission) -> Result<Ticket, Box<Submission>>;
}

/// Controls a submitted task. Dropping it changes nothing.
#[derive(Clone)]
pub struct Ticket {
    stop: StopFlag,
    pause: PauseFlag,
    wake: Arc<dyn Fn() + Send + Sync>,
    received: Arc<dyn Fn() -> Option<Duration> + Send + Sync>,
}

impl Ticket {
    /// `wake` lets the executor look at the flags. `received` is the task's processor time.
    pub(crate) fn new(
        stop: StopFlag,
        pause: PauseFlag,
        wake: Arc<dyn Fn() + Send + Sync>,
        received: Arc<dyn Fn() -> Option<Duration> + Send + Sync>,
    ) -> Self {
        Self {
            stop,
            pause,
            wake,
            received,
        }
    }

    /// The processor time that the task has received since it began. If its process dies and it
    /// begins again, the time starts from zero.
    ///
    /// `None` before the task begins and after its end. Always `None` if the system does not count
    /// this, or if the task runs in a thread of this process.
    pub fn processor_time(&self) -> Option<Duration> {
        (self.received)()
    }

    /// Stops the task, whether it is queued or running. It ends with [`Failure::Stopped`] unless it
    /// has already ended.
    pub fn stop(&self) {
        self.stop.raise();
        (self.wake)();
    }

    /// Lets the next task run in place of this one, which keeps its memory and its progress. Time
    /// spent suspended does not count towards the time limit. Executors that cannot
    /// [suspend](Executor::suspends) tasks ignore this.
    pub fn suspend(&self) {
        self.pause.set(true);
        (self.wake)();
    }

    /// Resumes the task as soon as there is room, before any task that has not started.
    pub fn resume(&self) {
        self.pause.set(false);
        (self.wake)();
    }
}

impl std::fmt::Debug for Ticket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Ticket").field(&self.stop).finish()
    }
}

/// Turns a panic into a failure of the one task that caused it.
pub(crate) fn catch_panic<T>(body: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        Err(Failure::Panicked(
            text.unwrap_or("a panic without a message").into(),
        ))
    })
}

/// Calls a callback, and contains its panic: a bug of the caller must not end a thread of ours.
pub(crate) fn call_back(callback: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(callback)).is_err() {
        tracing::error!("the callback for a finished task panicked");
    }
}
