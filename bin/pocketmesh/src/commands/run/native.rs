//! What `run --native` adds to a job: its Python, its needs, its lenders, and the file of its command.

use crate::cli::{Need, Run};
use crate::context::Context;
use crate::job::input_files::{InputFiles, Placement};
use crate::outcome::Error;
use pocketmesh_api::SubmitJob;
use pocketmesh_api::trust::GET_TRUST;
use pocketmesh_text::{Limit, Problem};
use pocketmesh_types::{Native, NativeNeeds, PythonEnvironment};
use std::path::Path;

const REQUIREMENTS: Limit = Limit {
    bytes: 1 << 20,
    of: "a list of requirements",
    remedy: "write it without hashes",
};

/// How the command runs. `None` if the job is not native.
pub fn of(args: &Run) -> Result<Option<Box<Native>>, Error> {
    let flags = &args.command;
    let has_limits = args.task.memory.is_some() || args.task.fuel.is_some();
    if flags.native && has_limits && args.reduce.is_none() {
        return Err(Error::usage(
            "--memory and --fuel cannot limit a native command: leave them out, or use --needs",
        ));
    }
    let mut native = Native {
        needs: needs(&flags.needs)?,
        checkpoints: flags.checkpoint,
        ..Native::default()
    };
    if flags.python.is_some() || flags.requirements.is_some() {
        let python = PythonEnvironment {
            version: flags.python.as_deref().unwrap_or("3").into(),
            requirements: flags
                .requirements
                .as_deref()
                .map_or(Ok(Vec::new()), requirements)?,
        };
        python.check().map_err(Error::usage)?;
        native.python = Some(python);
    }
    Ok(flags.native.then(|| Box::new(native)))
}

fn needs(items: &[Need]) -> Result<NativeNeeds, Error> {
    let mut needs = NativeNeeds::default();
    for item in items.iter().cloned() {
        match item {
            Need::Cores(cores) => needs.cores = Some(cores),
            Need::Memory(size) => needs.memory = Some(size.0),
            Need::Label(label) => needs.labels.push(label),
            Need::Command(command) => needs.commands.push(command),
        }
    }
    needs.check().map_err(Error::usage)?;
    Ok(needs)
}

/// Lets a native job reach the lenders that the owner trusts, unless it is to stay in the fleet.
pub async fn admit_lenders(context: &Context, job: &mut SubmitJob) -> Result<(), Error> {
    if job.native.is_some() && job.fleet_only.is_none() {
        // Without a daemon, the submission says so.
        let trust = context
            .client()
            .call(GET_TRUST, ())
            .await
            .unwrap_or_default();
        if trust.trusted.iter().any(|it| it.suspended.is_none()) {
            job.trusted_only |= !context.home()?.config().jobs.fleet_only;
        }
    }
    Ok(())
}

/// The name of a native job: that of its command.
pub fn name(command: &[String]) -> String {
    let name = command.first().and_then(|path| path.rsplit('/').next());
    name.unwrap_or_default().into()
}

/// Adds the file of a command such as `./simulate`, unless the inputs have one at its place.
pub fn add_command(args: &Run, files: &mut InputFiles) -> Result<(), Error> {
    let command = args.args.first().filter(|_| args.command.native);
    // With a placeholder, each task has another command.
    let is_missing = |place: &&str| {
        !place.contains('{') && files.files().iter().all(|file| file.place != *place)
    };
    let Some(place) = command
        .and_then(|path| path.strip_prefix("./"))
        .filter(is_missing)
    else {
        return Ok(());
    };
    let placement = Placement::new(&Path::new(".").join(place), place.as_ref())?;
    files.add(InputFiles::find(&[placement])?.files())
}

/// The lines that matter, so that a new comment makes no new environment.
fn requirements(path: &Path) -> Result<Vec<String>, Error> {
    let text =
        pocketmesh_text::read_file(path, REQUIREMENTS).map_err(|error| match &error.problem {
            Problem::Io(error) => Error::unreadable("the requirements", path, error),
            _ => Error::usage(&error),
        })?;
    let lines = text.lines().map(str::trim);
    Ok(lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(Into::into)
        .collect())
}
