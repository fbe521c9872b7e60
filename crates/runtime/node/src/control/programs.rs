//! Checks and compiles the programs of a job. A tool asks for both before it sends the job's input,
//! so that a program that cannot run is refused at once.

use super::server::ControlServer;
use crate::{blobs::builtins, shortage::Shortage};
use pocketmesh_api::builtin::BuiltinProgram;
use pocketmesh_api::{
    Answer, Builtin, CheckedPrograms, Code, Compiling, Failure, JobPrograms, Refusal,
};
use pocketmesh_host::answers::{on_disk, put_failure, stopping};
use pocketmesh_local::{checks::program_refusal, outlast};
use pocketmesh_sandbox::{self as sandbox, LoadError, ProgramError};
use pocketmesh_types::{BlobId, job::TaskLimits};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The programs that need no upload.
pub async fn list(_: &ControlServer, (): ()) -> Answer<Vec<BuiltinProgram>> {
    Ok(Builtin::all().map(Builtin::describe).collect())
}

/// Checks that the programs can run here, and so on every peer, as far as their bytes show.
pub async fn check(server: &ControlServer, programs: JobPrograms) -> Answer<CheckedPrograms> {
    let limits = programs.limits.resolve();
    if programs.program == BlobId::default() {
        let message = "missing field `program`: name one, or make the job native";
        return Err(Failure::new(Code::Invalid, message));
    }
    if server.executor.has_failed_self_test() {
        return Err(Failure::internal(sandbox::Failure::SelfTest));
    }
    let mut compiled = true;
    for (id, what) in named(&programs) {
        compiled &= check_one(server, id, limits, what).await?;
    }
    Ok(CheckedPrograms { compiled })
}

/// Compiles the programs. Returns when they are ready to run.
pub async fn compile(server: &ControlServer, programs: JobPrograms) -> Answer<()> {
    for (id, what) in named(&programs) {
        compile_one(server, id, what).await?;
    }
    Ok(())
}

/// How far the compiler of the owner's programs is.
pub async fn compiling(server: &ControlServer, (): ()) -> Answer<Vec<Compiling>> {
    let view = |sandbox::Compiling { program, percent }| Compiling { program, percent };
    Ok(Vec::from_iter(server.executor.compiling().map(view)))
}

/// Checks and compiles the programs of a job. Returns the length of its program.
pub async fn prepare(server: &ControlServer, programs: &JobPrograms) -> Answer<u64> {
    if !check(server, *programs).await?.compiled {
        compile(server, *programs).await?;
    }
    len_of(server, programs.program)
}

pub fn len_of(server: &ControlServer, id: BlobId) -> Answer<u64> {
    Ok(server.store.len(id).ok_or(Refusal::NoBlob(id))?)
}

/// The programs, each with what error messages call it.
fn named(programs: &JobPrograms) -> impl Iterator<Item = (BlobId, &'static str)> {
    let reduce = programs.reduce.map(|id| (id, "the reduce program"));
    let check = programs.check.map(|id| (id, "the checking program"));
    [(programs.program, "the program")]
        .into_iter()
        .chain(reduce)
        .chain(check)
}

/// Returns whether the program is compiled.
async fn check_one(
    server: &ControlServer,
    id: BlobId,
    limits: TaskLimits,
    what: &'static str,
) -> Answer<bool> {
    require_blob(server, id).await?;
    let executor = Arc::clone(&server.executor);
    let checked = on_disk(move || executor.check(id, &limits)).await?;
    checked.map_err(|error| failure_of(id, what, error.into()))
}

/// Fails unless the store has the program. A built-in one is unpacked into it.
async fn require_blob(server: &ControlServer, id: BlobId) -> Answer<()> {
    // The compiled code may outlive the blob, which workers need. Opening the blob also finds
    // damage, and makes it the last to be evicted.
    let store = server.store.clone();
    if on_disk(move || outlast(|| store.open_file(id)).is_ok() && store.contains(id)).await? {
        server.store.spare(id);
        return Ok(());
    }
    let builtin = Builtin::with_id(id).ok_or(Refusal::NoBlob(id))?;
    // On a full disk, the store would blame its quota.
    server.require_room().await?;
    let store = server.store.clone();
    let unpacked = on_disk(move || builtins::unpack(builtin, &store)).await?;
    unpacked.map_err(|error| put_failure(&error))?;
    Ok(())
}

async fn compile_one(server: &ControlServer, id: BlobId, what: &'static str) -> Answer<()> {
    require_blob(server, id).await?;
    let (done, compiled) = oneshot::channel();
    // The caller may have disconnected. Then nobody waits for the result.
    let on_prepared = Box::new(move |result| drop(done.send(result)));
    server
        .executor
        .prepare(id, on_prepared)
        .map_err(|full| Failure::new(Code::Busy, full.to_string()))?;
    let compiled = compiled.await.map_err(|_| stopping())?;
    compiled.map_err(|failure| failure_of(id, what, failure))
}

fn failure_of(id: BlobId, what: &'static str, failure: sandbox::Failure) -> Failure {
    match failure {
        sandbox::Failure::Load(LoadError::Program(ProgramError::Device(cause))) => {
            Failure::internal(format!("{cause}: run `pocketmesh doctor`"))
        }
        sandbox::Failure::Load(LoadError::Read(error)) if Shortage::of(&error).is_some() => {
            Failure::internal(error)
        }
        sandbox::Failure::Load(LoadError::Program(error)) => program_refusal(what, error).into(),
        sandbox::Failure::Load(LoadError::Read(_) | LoadError::WrongBytes(_)) => {
            Refusal::NoBlob(id).into()
        }
        other => Failure::internal(other),
    }
}
