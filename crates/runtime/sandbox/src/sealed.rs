//! The sealed executor: runs programs from strangers in processes of their own, so that the daemon,
//! which holds keys, never does.
//!
//! A [`Sealed`] starts processes from the daemon's own binary. Before the first foreign byte
//! reaches them, they permanently give up files, sockets, other processes and most system calls
//! ([`Seal`]). There are two kinds:
//!
//! - A **runner** lives long and runs one task at a time.
//! - A **compiler** checks or compiles one program and ends.
//!
//! Parent and child exchange messages over the child's standard input and output. The parent checks
//! and limits every answer as if it came from a stranger. See `specs/protocol/execution.md` §6
//! and §7.

mod answer;
mod child;
mod frame;
mod parent;
mod request;
mod seal;

pub use child::{executor_main, seal_process};
pub use seal::Seal;

use crate::LoadError;
use crate::cache::DiskCache;
use crate::executor::{
    Compiling, Executor, Loader, OnPrepared, OutputStore, Priority, QueueFull, Submission, Ticket,
};
use crate::precompiled::CodeSource;
use crate::profile::{self, Backend};
use parent::cores::Cores;
use parent::group::Group;
use parent::launch::{Launch, START_WAIT};
use parent::link::Wait;
use parent::tree_files::TreeFiles;
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, ProfileId, limits};
use std::ffi::OsString;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Memory of a runner besides its task and the trees it holds: code, output in transit, and its own
/// data.
///
/// This limit only catches a sandbox that fails. What a task may use is decided inside the runner.
const RUNNER_OWN_BYTES: u64 = 2 << 30;

/// How executors are started, and what they may use.
#[derive(Debug, Clone)]
pub struct SealedConfig {
    /// The program to start. When started with `args`, its `main` must call [`executor_main`]. This
    /// is the absolute path of the daemon's own binary, or `/proc/self/exe`, which stays valid when
    /// the binary is replaced.
    pub command: PathBuf,
    /// The arguments that make it an executor.
    pub args: Vec<OsString>,
    /// The number of runners for each [`Priority`]. Each runs one task at a time, so this is the
    /// number of cores provided.
    pub executors: NonZeroUsize,
    /// Tasks and preparations of each priority that may wait.
    pub queue: usize,
    /// Where compiled programs are kept between runs. The directory is created if it is missing.
    /// Several processes of one user may share it. Nobody else may be able to write to it. If it
    /// cannot be used, nothing is kept.
    pub cache_dir: Option<PathBuf>,
    pub backend: Backend,
    /// Whether to do without a pool of instances, as phones need.
    pub scarce_address_space: bool,
    /// The largest memory limit that a task may have, in bytes.
    pub memory: u64,
    /// Idle runners end if their files and those of a new task would exceed this, in bytes.
    pub files_memory: u64,
    /// How long compiling a program may take by the clock. This allows for a machine that is busy
    /// with other things. The real limit is on processor time and depends on the program's size.
    pub compile_time: Duration,
    /// How much memory compiling a program may take, in bytes.
    pub compile_memory: u64,
    /// Whether a program is built into some release. Compiling it then has no time limit.
    pub is_builtin: fn(BlobId) -> bool,
    /// How much memory compiling such a program may take, in bytes.
    pub builtin_compile_memory: u64,
    /// How much of that a program is known to need. With less, no compiler is started.
    pub compile_bytes_min: fn(BlobId) -> u64,
    /// Where programs are found already compiled. Only for [`Backend::Cranelift`], and only if a
    /// task [has its usual address space](crate::platform::has_address_space_for).
    pub precompiled: Option<Arc<dyn CodeSource>>,
    /// How long a runner without a task is kept. It holds up to hundreds of megabytes of programs
    /// and files, and starting another one takes milliseconds. After a task with large files, it is
    /// kept longer: specs/protocol/memory.md §3.
    pub idle_time: Duration,
}

impl SealedConfig {
    /// Settings that fit most machines, with one runner for each of `executors` cores.
    pub fn new(command: PathBuf, args: Vec<OsString>, executors: NonZeroUsize) -> Self {
        Self {
            command,
            args,
            executors,
            queue: 4096,
            cache_dir: None,
            backend: Backend::Cranelift,
            scarce_address_space: false,
            memory: limits::TASK_MEMORY_BYTES_MAX,
            compile_time: Duration::from_secs(2400),
            compile_memory: 3 << 30,
            files_memory: u64::MAX,
            is_builtin: |_| false,
            builtin_compile_memory: 3 << 30,
            compile_bytes_min: |_| 0,
            precompiled: None,
            idle_time: Duration::from_secs(60),
        }
    }
}

/// Why the sealed executor could not be started.
#[derive(Debug, thiserror::Error)]
pub enum SealedError {
    #[error("failed to start a thread for an executor: {0}")]
    Thread(io::Error),
    #[error("failed to start an executor: {0}")]
    Executor(String),
}

/// An [`Executor`] that runs tasks in sealed processes.
///
/// One thread drives each runner, and one more thread has programs compiled. Processes start when
/// the first task needs them. If one dies, its task runs again in a new one.
///
/// Tasks of different [`Priority`] never meet: there are as many runners, and one such thread more,
/// for each. So the owner's tasks share no process with those of strangers.
///
/// Dropping this stops all tasks, calls every callback, and ends all processes.
pub struct Sealed {
    normal: Group,
    idle: Group,
    cores: Arc<Cores>,
}

impl Sealed {
    /// Starts the threads. If there is an `outputs` store, large outputs go there and are never in
    /// memory as a whole.
    pub fn start(
        config: SealedConfig,
        loader: Loader,
        outputs: Option<OutputStore>,
    ) -> Result<Self, SealedError> {
        let disk = config.cache_dir.as_deref().and_then(DiskCache::open);
        let disk = disk.map(Arc::new);
        let trees = Arc::new(TreeFiles::new(config.files_memory));
        let cores = Arc::new(Cores::new(config.executors.get()));
        let group = |priority| {
            Group::start(
                &config,
                launch(&config, priority),
                disk.clone(),
                Arc::clone(&trees),
                &cores,
                Arc::clone(&loader),
                outputs.clone(),
            )
        };
        Ok(Self {
            normal: group(Priority::Normal)?,
            idle: group(Priority::Idle)?,
            cores,
        })
    }

    /// The restrictions that this machine's kernel applies to programs of other peers. Starts a
    /// process if none has been started yet.
    pub fn seal(&self) -> Result<Seal, SealedError> {
        let programs = self.idle.shared().programs();
        programs
            .probe(&Wait::until(Instant::now() + START_WAIT))
            .map_err(|error| SealedError::Executor(error.to_string()))?;
        programs
            .seal()
            .ok_or_else(|| SealedError::Executor("it did not report its restrictions".into()))
    }

    /// Like [`Executor::prepare`], but with [`Priority::Idle`].
    pub fn prepare_when_idle(
        &self,
        program: BlobId,
        on_prepared: OnPrepared,
    ) -> Result<(), QueueFull> {
        self.idle.shared().prepare(program, on_prepared)
    }

    fn group(&self, priority: Priority) -> &Group {
        match priority {
            Priority::Normal => &self.normal,
            Priority::Idle => &self.idle,
        }
    }
}

fn launch(config: &SealedConfig, priority: Priority) -> Launch {
    Launch {
        command: config.command.clone(),
        args: config.args.clone(),
        backend: config.backend,
        scarce_address_space: config.scarce_address_space,
        priority,
        threads: config.executors.get(),
        // The task, a snapshot that is too large for a file, and everything else.
        runner_bytes: config
            .memory
            .saturating_mul(2)
            .saturating_add(RUNNER_OWN_BYTES),
        compiler_bytes: config.compile_memory,
    }
}

impl Executor for Sealed {
    fn profile(&self) -> ProfileId {
        profile::id()
    }

    fn check(&self, program: BlobId, limits: &TaskLimits) -> Result<bool, LoadError> {
        let checked = self.normal.shared().check(program)?;
        checked.needs.check(limits)?;
        Ok(checked.is_compiled)
    }

    fn prepare(&self, program: BlobId, on_prepared: OnPrepared) -> Result<(), QueueFull> {
        self.normal.shared().prepare(program, on_prepared)
    }

    fn compiling(&self) -> Option<Compiling> {
        self.normal.shared().programs().compiling()
    }

    fn suspends(&self) -> bool {
        true
    }

    fn kills(&self) -> u64 {
        self.normal.shared().kills() + self.idle.shared().kills()
    }

    fn set_cpu_share(&self, percent: u8) {
        self.idle.shared().set_cpu_share(percent);
        self.cores.throttle(percent < 100);
    }

    fn set_cores(&self, priority: Priority, cores: NonZeroUsize) {
        self.group(priority).shared().set_cores(cores.get());
        self.cores.allow(priority, cores.get());
    }

    fn unload(&self, file: Option<BlobId>) {
        for group in [&self.normal, &self.idle] {
            match file {
                Some(file) => group.shared().unload(file),
                None => group.shared().evict_idle_runners(),
            }
        }
    }

    fn submit(&self, submission: Submission) -> Result<Ticket, Box<Submission>> {
        self.group(submission.priority).submit(submission)
    }
}

impl std::fmt::Debug for Sealed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sealed").finish_non_exhaustive()
    }
}
