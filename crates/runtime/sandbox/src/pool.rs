//! The executor that runs tasks in threads of this process, without a sealed child process.
//!
//! The threads are its own, because a task blocks its thread for as long as it runs. The queue is
//! bounded. A panic in one task ends that task only. Dropping the pool stops all tasks, calls every
//! callback, and waits for the threads.

use crate::cache::MemoryCache;
use crate::contents::{self, Contents};
use crate::deadline::{PauseFlag, StopFlag};
use crate::engine::{Engine, LoadError};
use crate::executor::{
    Executor, Loader, OnPrepared, Priority, QueueFull, Submission, Ticket, call_back, catch_panic,
};
use crate::profile::WASM_STACK_BYTES;
use crate::program::Program;
use crate::task::{Executed, Failure, Stdin};
use pocketmesh_types::Tree;
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, ProfileId};
use std::collections::VecDeque;
use std::io;
use std::num::NonZeroUsize;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::JoinHandle;

/// Stack of a thread: the program's, plus room for the compiler.
const THREAD_STACK_BYTES: usize = WASM_STACK_BYTES + (3 << 20);
/// How many trees stay loaded, and their size together. The newest stays even if it is larger.
const TREES_MAX: usize = 4;
const TREE_BYTES_MAX: usize = 256 << 20;

/// The size of a pool.
#[derive(Debug, Clone, Copy)]
pub struct PoolConfig {
    /// Tasks that run at once. With pooling, at most as many as the engine has slots.
    pub threads: NonZeroUsize,
    /// Tasks and preparations that may wait.
    pub queue: usize,
}

/// An [`Executor`] that runs tasks in threads of this process.
///
/// It offers no protection beyond WebAssembly itself. The daemon uses `sealed::Sealed` unless told
/// otherwise.
pub struct Pool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    engine: Engine,
    loader: Loader,
    trees: MemoryCache<Contents>,
    queue: Mutex<Queue>,
    queue_max: usize,
    filled: Condvar,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Work>,
    /// The flags of the tasks that run now.
    running: Vec<(Priority, StopFlag)>,
    /// The limit on running tasks of each priority.
    cores: [Option<NonZeroUsize>; 2],
    closed: bool,
}

impl Queue {
    /// The threads for a kernel. There is one crew, so it helps only a task that runs alone.
    fn threads(&self) -> usize {
        match self.running[..] {
            [(priority, _)] => self.cores[priority as usize].map_or(usize::MAX, NonZeroUsize::get),
            _ => 1,
        }
    }

    fn may_begin(&self, work: &Work) -> bool {
        let Work::Run(submission, _) = work else {
            return true;
        };
        let priority = submission.priority;
        let running = self.running.iter().filter(|(other, _)| *other == priority);
        self.cores[priority as usize].is_none_or(|cores| running.count() < cores.get())
    }
}

enum Work {
    Run(Box<Submission>, StopFlag),
    Prepare(BlobId, OnPrepared),
}

impl Pool {
    pub fn start(config: PoolConfig, engine: Engine, loader: Loader) -> io::Result<Self> {
        let threads = config.threads.get();
        let allowed = |shared: Weak<Shared>| {
            move || shared.upgrade().map_or(1, |shared| shared.lock().threads())
        };
        let shared = Arc::new_cyclic(|shared| Shared {
            engine: engine.with_threads(threads, allowed(shared.clone())),
            loader,
            trees: MemoryCache::new(TREES_MAX, TREE_BYTES_MAX),
            queue: Mutex::default(),
            queue_max: config.queue,
            filled: Condvar::new(),
        });
        let mut pool = Self {
            shared,
            threads: Vec::with_capacity(config.threads.get()),
        };
        for number in 0..config.threads.get() {
            let shared = Arc::clone(&pool.shared);
            let thread = std::thread::Builder::new()
                .name(format!("task-{number}"))
                .stack_size(THREAD_STACK_BYTES);
            pool.threads.push(thread.spawn(move || shared.work())?);
        }
        Ok(pool)
    }

    fn push(&self, work: Work) -> Result<(), Work> {
        let mut queue = self.shared.lock();
        if queue.waiting.len() >= self.shared.queue_max {
            return Err(work);
        }
        queue.waiting.push_back(work);
        self.shared.filled.notify_one();
        Ok(())
    }
}

impl Executor for Pool {
    fn profile(&self) -> ProfileId {
        self.shared.engine.profile()
    }

    fn check(&self, program: BlobId, limits: &TaskLimits) -> Result<bool, LoadError> {
        let read = |id| self.shared.read(id);
        self.shared.engine.check_early(program, &read, limits)
    }

    fn prepare(&self, program: BlobId, on_prepared: OnPrepared) -> Result<(), QueueFull> {
        self.push(Work::Prepare(program, on_prepared))
            .map_err(|_| QueueFull)
    }

    fn set_cores(&self, priority: Priority, cores: NonZeroUsize) {
        if self.shared.lock().cores[priority as usize].replace(cores) != Some(cores) {
            self.shared.filled.notify_all();
        }
    }

    fn unload(&self, _file: Option<BlobId>) {
        // The cache knows trees only by their hashes.
        self.shared.trees.clear();
    }

    fn submit(&self, submission: Submission) -> Result<Ticket, Box<Submission>> {
        let stop = StopFlag::default();
        match self.push(Work::Run(Box::new(submission), stop.clone())) {
            Ok(()) => {
                let engine = self.shared.engine.clone();
                Ok(Ticket::new(
                    stop,
                    PauseFlag::default(),
                    Arc::new(move || engine.interrupt()),
                    Arc::new(|| None),
                ))
            }
            Err(Work::Run(submission, _)) => Err(submission),
            Err(Work::Prepare(..)) => unreachable!("what comes back is what was pushed"),
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let waiting = {
            let mut queue = self.shared.lock();
            queue.closed = true;
            queue.running.iter().for_each(|(_, stop)| stop.raise());
            std::mem::take(&mut queue.waiting)
        };
        self.shared.filled.notify_all();
        self.shared.engine.interrupt();
        for work in waiting {
            work.refuse();
        }
        // The last handle to the pool may be dropped by a callback on one of its own threads. That
        // thread cannot join itself.
        let me = std::thread::current().id();
        for thread in self
            .threads
            .drain(..)
            .filter(|thread| thread.thread().id() != me)
        {
            drop(thread.join());
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The main loop of a thread.
    fn work(&self) {
        while let Some(work) = self.next() {
            match work {
                Work::Run(submission, stop) => {
                    let Submission {
                        mut task, on_done, ..
                    } = *submission;
                    let result = catch_panic(|| {
                        let program = self.load(task.program)?;
                        let files = self.contents(&task.files)?;
                        if let Stdin::Blob(input) = task.stdin {
                            task.stdin = self.read(input.id).map_err(LoadError::Read)?.into();
                        }
                        self.engine.run_until(&program, task, files, &stop)
                    });
                    self.lock()
                        .running
                        .retain(|(_, running)| !running.is(&stop));
                    call_back(|| on_done(result.map(Executed::inline)));
                }
                Work::Prepare(program, on_prepared) => {
                    let result = catch_panic(|| Ok(self.load(program).map(drop)?));
                    call_back(|| on_prepared(result));
                }
            }
        }
    }

    /// Waits for the next job; `None` when the pool is closed.
    fn next(&self) -> Option<Work> {
        let mut queue = self.lock();
        loop {
            if queue.closed {
                return None;
            }
            let at = queue.waiting.iter().position(|work| queue.may_begin(work));
            if let Some(work) = at.and_then(|at| queue.waiting.remove(at)) {
                if let Work::Run(submission, stop) = &work {
                    queue.running.push((submission.priority, stop.clone()));
                }
                return Some(work);
            }
            queue = self
                .filled
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn contents(&self, tree: &Tree) -> Result<Contents, LoadError> {
        if tree.files().is_empty() {
            return Ok(Contents::default());
        }
        self.trees.get_or(contents::id(tree), || {
            Ok(Contents::load(tree, &*self.loader)?)
        })
    }

    fn load(&self, program: BlobId) -> Result<Program, LoadError> {
        self.engine.load(program, &|id| self.read(id))
    }

    fn read(&self, id: BlobId) -> io::Result<Vec<u8>> {
        (self.loader)(id)?.into_vec()
    }
}

impl Work {
    /// Reports that the pool was closed before the work was done.
    fn refuse(self) {
        match self {
            Self::Run(submission, _) => call_back(|| (submission.on_done)(Err(Failure::Stopped))),
            Self::Prepare(_, on_prepared) => call_back(|| on_prepared(Err(Failure::Stopped))),
        }
    }
}
