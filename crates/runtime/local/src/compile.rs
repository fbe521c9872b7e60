//! Has a program compiled for this machine, and says how far that is.

use crate::{
    blobs::Blobs,
    checks::program_refusal,
    error::LocalError,
    options::{Options, Step, plan},
    sandbox::{self, ExecutorOptions},
};
use pocketmesh_api::{Builtin, Limits};
use pocketmesh_sandbox::{Executor, Failure, LoadError};
use pocketmesh_types::{BlobId, job::TaskLimits};
use std::{
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::Duration,
};

const PROGRESS_EVERY: Duration = Duration::from_millis(250);

/// Compiles a built-in program into the cache, ahead of its first task. Returns whether the cache
/// has kept it.
pub fn compile_builtin(builtin: Builtin, options: Options<'_>) -> Result<bool, LocalError> {
    let limits = Limits::default().resolve();
    let plan = ExecutorOptions {
        cache_dir: options.cache_dir,
        ..plan(options.sandbox, limits.memory)
    };
    let start = || sandbox::start(plan.clone(), Arc::new(|id| Blobs::default().open(id)), None);
    compile(&*start()?, builtin.id(), &limits, options.on_step)?;
    // The first executor also has what the disk has refused.
    let checked = start()?.check(builtin.id(), &limits);
    checked.map_err(|error| why_not_loaded(error.into()))
}

/// Returns when tasks with these limits can run the program.
pub fn compile(
    executor: &dyn Executor,
    program: BlobId,
    limits: &TaskLimits,
    on_step: &dyn Fn(Step),
) -> Result<(), LocalError> {
    on_step(Step::Check);
    let checked = executor.check(program, limits);
    if checked.map_err(|error| why_not_loaded(error.into()))? {
        return Ok(());
    }
    let (done, compiled) = mpsc::sync_channel(1);
    let on_prepared = Box::new(move |result| drop(done.send(result)));
    let queued = executor.prepare(program, on_prepared);
    queued.map_err(|_| LocalError::Gone)?;
    loop {
        let percent = executor.compiling().map_or(0, |it| it.percent);
        on_step(Step::Compile { percent });
        match compiled.recv_timeout(PROGRESS_EVERY) {
            Ok(result) => return result.map_err(why_not_loaded),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Err(LocalError::Gone),
        }
    }
}

fn why_not_loaded(failure: Failure) -> LocalError {
    match failure {
        Failure::Load(LoadError::Program(error)) => program_refusal("the program", error).into(),
        other => other.into(),
    }
}
