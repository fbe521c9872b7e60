//! Fetches or compiles the Python runtimes before the first task needs them, while this device
//! waits for work. specs/protocol/machine-code.md §4.

use pocketmesh_api::{Builtin, builtin::Runtime};
use pocketmesh_home::{Config, SandboxExecutor};
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::{
    machine_code::MachineCode,
    sandbox::{self, ExecutorOptions},
};
use pocketmesh_protocol::admission::Admission;
use pocketmesh_sandbox::{Blob, Executor, Loader, sealed::Sealed};
use std::{
    fs::File,
    io,
    num::NonZeroUsize,
    sync::{Arc, Weak, mpsc},
    time::{Duration, Instant},
};
use tokio::task::AbortHandle;

/// How soon an interruption ends the compiler.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Prepares the runtimes once in the life of a daemon.
///
/// It uses an executor of its own. So no task waits behind its compiler, and that ends at once when
/// the device is needed.
pub struct AheadOfNeed {
    options: ExecutorOptions,
    code: Arc<MachineCode>,
    busy_at: Instant,
    /// The preparation goes on while the second part exists.
    task: Option<(AbortHandle, Arc<()>)>,
}

impl AheadOfNeed {
    /// `options` are those of the daemon's executor.
    pub fn new(options: ExecutorOptions, code: Arc<MachineCode>) -> Self {
        Self {
            options: ExecutorOptions {
                executors: NonZeroUsize::MIN,
                ..options
            },
            code,
            busy_at: Instant::now(),
            task: None,
        }
    }

    /// The source of machine code, which it shares with the daemon's executor.
    pub fn code(&self) -> &MachineCode {
        &self.code
    }

    /// The device has work, may not work for others, or has new settings.
    pub fn interrupt(&mut self) {
        self.busy_at = Instant::now();
        self.task.take_if(|(task, _)| !task.is_finished());
    }

    /// The device would work for others, and has nothing to do.
    pub fn on_idle(&mut self, config: &Config, admission: &Admission) {
        let is_due = self.busy_at.elapsed() >= config.provide.prepare_after.0;
        // A compiler in this process could not be stopped.
        let is_sealed = self.options.settings.executor == SandboxExecutor::Sealed;
        if self.task.is_some() || !is_due || !is_sealed {
            return;
        }
        let all = Runtime::all().iter().map(Builtin::Python);
        let runtimes = Vec::from_iter(all.filter(|it| is_admitted(*it, admission)));
        let wanted = Arc::new(());
        let preparation = Preparation {
            options: self.options.clone(),
            code: Arc::clone(&self.code),
            cpu_share: config.rules.cpu_usage_limit,
            wanted: Arc::downgrade(&wanted),
        };
        let task = spawn_blocking(move || {
            if let Err(error) = preparation.run(&runtimes) {
                tracing::debug!(%error, "did not prepare all Python runtimes");
            }
        });
        self.task = Some((task.abort_handle(), wanted));
    }
}

fn is_admitted(runtime: Builtin, Admission { allow, deny, .. }: &Admission) -> bool {
    let is_allowed = allow.programs.is_empty() || allow.programs.contains(&runtime.id());
    is_allowed && !deny.programs.contains(&runtime.id())
}

struct Preparation {
    options: ExecutorOptions,
    code: Arc<MachineCode>,
    cpu_share: u8,
    wanted: Weak<()>,
}

impl Preparation {
    fn run(&self, runtimes: &[Builtin]) -> io::Result<()> {
        // Of several daemons that share a cache, one does this.
        let cache = self.options.cache_dir.as_ref();
        let cache = File::open(cache.ok_or(io::ErrorKind::NotFound)?)?;
        cache.try_lock()?;
        let loader: Loader = Arc::new(|id| {
            let runtime = Builtin::with_id(id).ok_or(io::ErrorKind::NotFound)?;
            Ok(Blob::new(runtime.size(), runtime.open()))
        });
        let config = sandbox::sealed(self.options.clone()).map_err(io::Error::other)?;
        let loads_files = config.precompiled.is_some();
        let executor = Sealed::start(config, loader, None).map_err(io::Error::other)?;
        executor.set_cpu_share(self.cpu_share);
        for &runtime in runtimes {
            // Unpacking a file takes only a moment, so it can wait for the first task.
            if !loads_files || self.code.file_of(runtime.id()).is_none() {
                self.prepare(runtime, &executor)?;
            }
        }
        Ok(())
    }

    fn prepare(&self, runtime: Builtin, executor: &Sealed) -> io::Result<()> {
        let name = runtime.name();
        tracing::info!("preparing {name}, so that no task has to wait for it");
        let (done, prepared) = mpsc::sync_channel(1);
        let on_prepared = Box::new(move |result| drop(done.send(result)));
        let queued = executor.prepare_when_idle(runtime.id(), on_prepared);
        queued.map_err(io::Error::other)?;
        while self.wanted.strong_count() > 0 {
            if let Ok(result) = prepared.recv_timeout(CHECK_EVERY) {
                match result {
                    Ok(()) => tracing::info!("{name} is ready for tasks"),
                    Err(failure) => tracing::info!("{name} is not ready: {failure}"),
                }
                return Ok(());
            }
        }
        tracing::info!("stopped preparing {name} for now");
        Err(io::ErrorKind::Interrupted.into())
    }
}
