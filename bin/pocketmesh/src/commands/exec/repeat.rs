//! `exec --job`: fetches a task of a job with everything that it read there.

use crate::cli::Exec;
use futures::StreamExt;
use pocketmesh_api::task::{DESCRIBE_TASK, GET_TASK_STREAM};
use pocketmesh_api::{Chunks, Client, JobTask, TaskStream, blob::GET_BLOB, builtin::Runtime};
use pocketmesh_cli::{context::Context, outcome::Error};
use pocketmesh_jobs::{
    program::Program,
    script::{Packages, Script},
};
use pocketmesh_local::{LocalFile, LocalRun, RepeatedTask};
use pocketmesh_types::tree::Tree;
use pocketmesh_types::{Lookups, Outcome, Output};

/// Fetches a task, and the outcome that it has in its job. The limits, the variables and the
/// program of the command line replace those of the job.
pub async fn fetch(
    context: &Context,
    args: &Exec,
    job: &str,
    number: u64,
) -> Result<(RepeatedTask, Option<Outcome>), Error> {
    let program = args.program.as_ref();
    let mut program = program
        .map(|path| Program::read_or_script(path, "the program", &[], Packages::Installed))
        .transpose()?;
    let script = program.as_mut().and_then(|program| program.script.take());
    let (mut repeated, outcome) = download(context, job, number, program).await?;
    if let Some(script) = script {
        replace_script(&mut repeated, &script)?;
    }
    let spec = &mut repeated.spec;
    spec.limits = args.task.limits().over(spec.limits);
    let variables = args.task.variables();
    spec.env
        .retain(|(name, _)| variables.iter().all(|(new, _)| new != name));
    spec.env.extend(variables);
    Ok((repeated, outcome))
}

/// What the task has missed in its job, if this run has looked for the same and left the same.
pub async fn miss(context: &Context, args: &Exec, ran: &LocalRun) -> Result<Option<String>, Error> {
    let task = args.job.as_deref().zip(args.number);
    let Some(task) = task.filter(|_| ran.lookups != Lookups::default()) else {
        return Ok(None);
    };
    let JobTask { outcome, miss, .. } = context.client().call(DESCRIBE_TASK, task).await?;
    Ok(miss.filter(|_| outcome.is_some_and(|it| it.files == ran.outcome.files)))
}

/// Puts a script in place of the job's own script or program.
fn replace_script(task: &mut RepeatedTask, script: &Script) -> Result<(), Error> {
    let spec = &mut task.spec;
    let was_python = Runtime::with_any_id(spec.program).is_some();
    if was_python && spec.args.first().is_some_and(|arg| arg.starts_with("/in/")) {
        spec.args.remove(0);
    }
    script.invoke(&mut spec.args, &mut spec.env);
    for file in &script.files {
        task.files.retain(|old| old.path != file.place);
        task.files.push(LocalFile {
            path: file.place.clone(),
            bytes: file.read()?,
        });
    }
    Ok(())
}

/// Fetches a task as it is in its job, and its outcome. `program` replaces that of the job.
pub async fn download(
    context: &Context,
    job: &str,
    number: u64,
    program: Option<Program>,
) -> Result<(RepeatedTask, Option<Outcome>), Error> {
    let client = context.client();
    let JobTask {
        job,
        spec,
        task,
        outcome,
        ..
    } = client.call(DESCRIBE_TASK, (job, number)).await?;
    if spec.is_native() {
        return Err(Error::usage(
            "a native task cannot be replayed: `pocketmesh job rerun` runs its job again",
        ));
    }
    let id = job.to_string();
    let input = client.call(GET_TASK_STREAM, ((&id, number), TaskStream::Input));
    let stdin = collect(input.await?).await?;
    let program = match program {
        Some(program) => program.module.to_vec(),
        None => collect(client.call(GET_BLOB, spec.program).await?).await?,
    };
    let files = files(&client, spec.files).await?;
    let repeated = RepeatedTask {
        job,
        spec,
        task,
        program,
        stdin,
        files,
    };
    Ok((repeated, outcome))
}

/// Fetches all files of a list.
async fn files(client: &Client, list: Output) -> Result<Vec<LocalFile>, Error> {
    if list.len == 0 {
        return Ok(Vec::new());
    }
    let text = collect(client.call(GET_BLOB, list.id).await?).await?;
    let text = String::from_utf8(text).map_err(Error::failed)?;
    let tree = Tree::from_text(&text).map_err(Error::failed)?;
    let mut files = Vec::new();
    for file in tree.files() {
        files.push(LocalFile {
            path: file.path.clone(),
            bytes: collect(client.call(GET_BLOB, file.content.id).await?).await?,
        });
    }
    Ok(files)
}

async fn collect(mut chunks: Chunks) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|error| Error::failed(format!("the input ended early: {error}")))?;
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
