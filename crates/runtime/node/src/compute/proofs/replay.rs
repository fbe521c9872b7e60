//! Runs a task of a stranger's job. Everything that it reads is found by its hash, so it does not
//! matter who has supplied the bytes.

use pocketmesh_home::{Home, Sandbox};
use pocketmesh_local::{self as local, Blobs, LocalError, LocalRun, Options, input_paths, task_of};
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_types::{BlobId, JobId, JobSpec, TaskIndex, TaskInput, Tree};
use pocketmesh_wire::envelope;
use std::sync::Arc;

/// Why this machine cannot replay a task.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("it needs {what}, and no given file has its hash {id}: add it with --with FILE")]
    Missing { what: String, id: BlobId },
    #[error("its list of files cannot be read")]
    List,
    #[error(transparent)]
    Run(#[from] LocalError),
}

/// Runs a task, if `supplied` has all that it reads. Blocks for as long as the task takes.
pub(super) fn run(
    job: &JobSpec,
    task: TaskIndex,
    input: Option<BlobId>,
    supplied: impl Iterator<Item = Vec<u8>>,
    settings: Sandbox,
) -> Result<LocalRun, ReplayError> {
    let mut blobs = Blobs::default();
    for bytes in supplied {
        blobs.keep(bytes);
    }
    let need = |what: &str, id| {
        blobs.find(id).ok_or_else(|| ReplayError::Missing {
            what: what.into(),
            id,
        })
    };
    need("the program", job.program_of(task))?;
    let stdin = input.map(|id| need("the task's input", id)).transpose()?;
    let stdin = stdin.unwrap_or_default().to_vec();
    let tree = if job.files.is_empty() {
        Tree::default()
    } else {
        let list = str::from_utf8(need("the list of files", job.files.id)?).ok();
        list.and_then(|list| Tree::from_text(list).ok())
            .ok_or(ReplayError::List)?
    };
    for file in tree.files() {
        need(
            &format!("/in/{}", file.path.escape_debug()),
            file.content.id,
        )?;
    }
    let id = JobId(envelope::id(&job.clone().into()));
    let run = Run::of_task(RunId(0), job, &id, task, TaskInput::None);
    let run =
        input_paths::complete(run, &tree, |list| blobs.find(list.id)).ok_or(ReplayError::List)?;
    let task = task_of(run, stdin.into(), Arc::new(tree));
    let options = Options {
        cache_dir: Home::shared_cache(),
        ..Options::from(settings)
    };
    Ok(local::execute(task, blobs, options, job.profile)?)
}
