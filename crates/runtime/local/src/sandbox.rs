//! Starts the executor of programs, as the owner's settings say and as the system allows.

use crate::machine_code::MachineCode;
use pocketmesh_api::{Builtin, builtin::Runtime};
use pocketmesh_home::{Sandbox, SandboxBackend, SandboxExecutor};
use pocketmesh_io::this_binary;
use pocketmesh_sandbox::platform::{Platform, has_address_space_for};
use pocketmesh_sandbox::sealed::{Sealed, SealedConfig, SealedError};
use pocketmesh_sandbox::self_test::{self, SelfTested};
use pocketmesh_sandbox::{
    Backend, CodeSource, Config, Engine, EngineError, Executor, Loader, OutputStore, Pool,
    PoolConfig,
};
use pocketmesh_types::BlobId;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

/// The hidden command that turns a process of this binary into an executor.
pub const EXECUTOR_COMMAND: &str = "executor";

/// The options of an executor.
#[derive(Debug, Clone)]
pub struct ExecutorOptions {
    /// How programs run.
    pub settings: Sandbox,
    /// The number of tasks that run at once.
    pub executors: NonZeroUsize,
    /// The number of tasks that run or wait.
    pub queue: usize,
    /// The folder for compiled programs, if they are to be kept.
    pub cache_dir: Option<PathBuf>,
    /// The largest memory limit of a task, in bytes.
    pub memory: u64,
    /// The memory that other peers may use, in bytes. It bounds compilers. `None` if no program
    /// comes from another peer.
    pub provided_memory: Option<u64>,
    /// A daemon's source of machine code. Without it, only files on this device are found.
    pub machine_code: Option<Arc<MachineCode>>,
}

/// Why the executor could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Sealed(#[from] SealedError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("failed to start the sandbox: {0}")]
    Threads(#[source] io::Error),
    #[error("failed to find this program's own file, from which executors are started: {0}")]
    Binary(#[source] io::Error),
}

/// Starts an executor, which tests itself before its first task. If it runs in processes of its own,
/// it passes large outputs to `saver`.
pub fn start(
    plan: ExecutorOptions,
    loader: Loader,
    saver: Option<OutputStore>,
) -> Result<Arc<dyn Executor>, StartError> {
    let loader = self_test::loader(loader);
    let executor: Arc<dyn Executor> = match plan.settings.executor {
        SandboxExecutor::Sealed => Arc::new(Sealed::start(sealed(plan)?, loader, saver)?),
        SandboxExecutor::InProcess => Arc::new(in_process(plan, loader)?),
    };
    Ok(Arc::new(SelfTested::new(executor)))
}

/// The configuration of sealed executor processes.
pub fn sealed(plan: ExecutorOptions) -> Result<SealedConfig, StartError> {
    let command = this_binary().map_err(StartError::Binary)?;
    let usual = SealedConfig::new(command, vec![EXECUTOR_COMMAND.into()], plan.executors);
    let platform = Platform::detect();
    let provided = plan.provided_memory.unwrap_or(u64::MAX);
    let backend = backend(plan.settings, platform);
    let local = || MachineCode::new(plan.cache_dir.as_deref());
    let code: Arc<dyn CodeSource> = plan.machine_code.unwrap_or_else(local);
    Ok(SealedConfig {
        precompiled: (backend == Backend::Cranelift && has_address_space_for(1)).then_some(code),
        queue: plan.queue.saturating_sub(plan.executors.get()),
        cache_dir: plan.cache_dir,
        backend,
        scarce_address_space: platform.scarce_address_space,
        memory: plan.memory,
        files_memory: provided,
        // Compiling runs beside the tasks, and no requester pays for its memory yet.
        compile_memory: (provided / 4).min(usual.compile_memory),
        is_builtin,
        // A runtime is compiled only once, and on a laptop a quarter would be too little for it.
        builtin_compile_memory: provided.min(usual.builtin_compile_memory),
        compile_bytes_min: |id| Runtime::with_any_id(id).map_or(0, Runtime::compile_bytes_min),
        ..usual
    })
}

fn is_builtin(id: BlobId) -> bool {
    Runtime::with_any_id(id).is_some()
        || Builtin::with_id(id).is_some()
        || id == *self_test::PROGRAM
}

fn in_process(plan: ExecutorOptions, loader: Loader) -> Result<Pool, StartError> {
    let threads = plan.executors;
    let platform = Platform::detect();
    let engine = Engine::new(&Config {
        cache_dir: plan.cache_dir,
        backend: backend(plan.settings, platform),
        scarce_address_space: platform.scarce_address_space
            && !has_address_space_for(threads.get()),
        pooling: !platform.scarce_address_space,
        slots: u32::try_from(threads.get()).unwrap_or(u32::MAX),
        ..Config::default()
    })?;
    let queue = plan.queue.saturating_sub(threads.get());
    Pool::start(PoolConfig { threads, queue }, engine, loader).map_err(StartError::Threads)
}

fn backend(settings: Sandbox, platform: Platform) -> Backend {
    match settings.backend {
        SandboxBackend::Compiled if platform.allows_machine_code => Backend::Cranelift,
        SandboxBackend::Compiled | SandboxBackend::Interpreted => Backend::Pulley,
    }
}
