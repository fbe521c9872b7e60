//! The self-test: a task with a recorded outcome, which an executor runs before any other.
//!
//! A build for an untried system, or a faulty processor, may compute other outcomes than its
//! profile promises. Such a device would be taken for a cheat, and take honest peers for cheats. So
//! it gets no outcomes at all. specs/protocol/execution.md §2.

use crate::deadline::{PauseFlag, StopFlag};
use crate::engine::LoadError;
use crate::executor::{
    Compiling, Executor, Loader, OnPrepared, Priority, QueueFull, Submission, Ticket,
};
use crate::program::ProgramError;
use crate::task::{Executed, Failure, OutputData, Stdin, Task};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Fuel, ProfileId, UnixTime};
use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// The binary form of `self_test.wat`.
pub const WASM: &[u8] = include_bytes!("self_test.wasm");
/// The id of that program.
pub static PROGRAM: LazyLock<BlobId> = LazyLock::new(|| BlobId::of(WASM));
/// The digest of its outcome. It is part of every profile, so it never changes.
const DIGEST: &str = "c9ec623eb43d55158770519726254184be0db18dd8c014198d3dee159f523fd7";

/// A loader that also has the program of the self-test.
pub fn loader(others: Loader) -> Loader {
    Arc::new(move |id| {
        if id == *PROGRAM {
            Ok(WASM.to_vec().into())
        } else {
            others(id)
        }
    })
}

/// An [`Executor`] that begins no task before another one has passed the self-test.
///
/// The test runs with the first task, at its priority, so an idle daemon starts no process for it.
/// If the digest differs, every task ends with [`Failure::SelfTest`]. If the test has no outcome,
/// neither has that task, and the next one tries again.
pub struct SelfTested(Arc<Shared>);

struct Shared {
    executor: Arc<dyn Executor>,
    has_passed: OnceLock<bool>,
}

/// A task that waits for the self-test, and what its ticket says meanwhile.
#[derive(Default)]
struct Deferred {
    submission: Mutex<Option<Submission>>,
    stop: StopFlag,
    pause: PauseFlag,
    /// The executor's ticket, once it has the task.
    ticket: OnceLock<Ticket>,
}

impl SelfTested {
    /// `executor` must have been started with a [`loader`].
    pub fn new(executor: Arc<dyn Executor>) -> Self {
        Self(Arc::new(Shared {
            executor,
            has_passed: OnceLock::new(),
        }))
    }
}

impl Shared {
    /// Takes the result of a run of the test. The error is that of the task that has waited for it.
    fn judge(&self, result: Result<Executed<OutputData>, Failure>) -> Result<(), Failure> {
        let outcome = match result {
            Ok(executed) => executed.outcome,
            Err(failure @ Failure::Load(LoadError::Program(ProgramError::Device(_)))) => {
                return Err(failure);
            }
            // Not a failure of the waiting task's program, whose owner might be blamed for it.
            Err(failure) => return Err(Failure::Host(format!("in its self-test: {failure}"))),
        };
        let has_passed = *self.has_passed.get_or_init(|| {
            let digest = outcome.digest().to_string();
            if digest != DIGEST {
                tracing::error!(digest, fuel = outcome.fuel.0, "the self-test has failed");
            }
            digest == DIGEST
        });
        if has_passed {
            Ok(())
        } else {
            Err(Failure::SelfTest)
        }
    }
}

impl Deferred {
    fn take(&self) -> Submission {
        let held = self.submission.lock();
        let taken = held.unwrap_or_else(PoisonError::into_inner).take();
        taken.expect("the test either ends once, or is refused")
    }

    /// Submits the task, or ends it with the reason why it must not run.
    fn release(&self, executor: Result<Arc<dyn Executor>, Failure>) {
        let submission = self.take();
        let executor = match executor {
            _ if self.stop.is_raised() => return (submission.on_done)(Err(Failure::Stopped)),
            Err(failure) => return (submission.on_done)(Err(failure)),
            Ok(executor) => executor,
        };
        match executor.submit(submission) {
            Ok(ticket) => {
                self.ticket.get_or_init(|| ticket);
                self.pass_flags_on();
            }
            Err(refused) => (refused.on_done)(Err(Failure::Host(QueueFull.to_string()))),
        }
    }

    fn pass_flags_on(&self) {
        match self.ticket.get() {
            None => {}
            Some(ticket) if self.stop.is_raised() => ticket.stop(),
            Some(ticket) if self.pause.is_set() => ticket.suspend(),
            Some(ticket) => ticket.resume(),
        }
    }

    fn into_ticket(self: Arc<Self>) -> Ticket {
        let woken = Arc::clone(&self);
        Ticket::new(
            self.stop.clone(),
            self.pause.clone(),
            Arc::new(move || woken.pass_flags_on()),
            Arc::new(move || self.ticket.get()?.processor_time()),
        )
    }
}

impl Executor for SelfTested {
    fn submit(&self, submission: Submission) -> Result<Ticket, Box<Submission>> {
        if self.0.has_passed.get() == Some(&true) {
            return self.0.executor.submit(submission);
        }
        // Each early task has a run of its own, which takes microseconds. So none waits for a run
        // of lower priority, and each has one place in the queue.
        let priority = submission.priority;
        let deferred = Arc::new(Deferred {
            submission: Mutex::new(Some(submission)),
            ..Deferred::default()
        });
        let waiting = Arc::clone(&deferred);
        // The queue must not keep its own executor alive.
        let shared = Arc::downgrade(&self.0);
        let on_done = Box::new(move |result| {
            waiting.release(shared.upgrade().ok_or(Failure::Stopped).and_then(|shared| {
                shared.judge(result)?;
                Ok(Arc::clone(&shared.executor))
            }));
        });
        let test = Submission {
            task: task(),
            priority,
            on_done,
        };
        match self.0.executor.submit(test) {
            Ok(_) => Ok(deferred.into_ticket()),
            Err(_) => Err(Box::new(deferred.take())),
        }
    }

    fn has_failed_self_test(&self) -> bool {
        self.0.has_passed.get() == Some(&false)
    }

    fn profile(&self) -> ProfileId {
        self.0.executor.profile()
    }

    fn check(&self, program: BlobId, limits: &TaskLimits) -> Result<bool, LoadError> {
        self.0.executor.check(program, limits)
    }

    fn prepare(&self, program: BlobId, on_prepared: OnPrepared) -> Result<(), QueueFull> {
        self.0.executor.prepare(program, on_prepared)
    }

    fn compiling(&self) -> Option<Compiling> {
        self.0.executor.compiling()
    }

    fn kills(&self) -> u64 {
        self.0.executor.kills()
    }

    fn suspends(&self) -> bool {
        self.0.executor.suspends()
    }

    fn set_cpu_share(&self, percent: u8) {
        self.0.executor.set_cpu_share(percent);
    }

    fn set_cores(&self, priority: Priority, cores: NonZeroUsize) {
        self.0.executor.set_cores(priority, cores);
    }

    fn unload(&self, file: Option<BlobId>) {
        self.0.executor.unload(file);
    }
}

impl std::fmt::Debug for SelfTested {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SelfTested({:?})", self.0.has_passed.get())
    }
}

fn task() -> Task {
    Task {
        program: *PROGRAM,
        name: String::new(),
        args: Vec::new(),
        env: Vec::new(),
        stdin: Stdin::default(),
        files: Arc::default(),
        input_name: String::new(),
        folder: None,
        tap: None,
        limits: TaskLimits {
            fuel: Fuel(1_000_000),
            memory: 1 << 20,
            ..TaskLimits::default()
        },
        epoch: UnixTime(0),
        clock_offset: Duration::ZERO,
        seed: [0; 32],
    }
}
