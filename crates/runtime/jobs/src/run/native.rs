//! What `run --native` adds to a job: its Python, its needs, its paths, its lenders, and the file of its
//! command.

use crate::{
    args::{Need, Run, Task},
    input_files::{InputFiles, Placement},
    run::paths::{current_folder, text_of},
};
use pocketmesh_api::SubmitJob;
use pocketmesh_api::trust::GET_TRUST;
use pocketmesh_cli::{context::Context, outcome::Error};
use pocketmesh_inputs::walk::is_whole;
use pocketmesh_text::{Limit, Problem};
use pocketmesh_types::{
    Native, NativeNeeds, PythonEnvironment, Sent, folder::is_within, native::plain_path,
};
use std::path::{Path, PathBuf};

const REQUIREMENTS: Limit = Limit {
    bytes: 1 << 20,
    of: "a list of requirements",
    remedy: "write it without hashes",
};

/// How the command runs. `None` if the job is not native. `large` has the sources of `-i` that must
/// be sent, with their places.
pub fn of(args: &Run, large: Vec<(PathBuf, String)>) -> Result<Option<Box<Native>>, Error> {
    let flags = &args.command;
    if !flags.native {
        return Ok(None);
    }
    if args.reduce.is_none() {
        refuse_limits(&args.task)?;
    }
    let mut native = Native {
        needs: needs(&flags.needs)?,
        checkpoints: flags.checkpoint,
        rows: flags.rows.is_some(),
        sent: sent(&flags.send, large)?,
        returns: flags.returns.clone(),
        ..Native::default()
    };
    if !(native.sent.is_empty() && native.returns.is_empty()) {
        native.working_folder = text_of(&current_folder()?)?;
    }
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
    Ok(Some(Box::new(native)))
}

/// Fails if a limit of the sandbox is given.
fn refuse_limits(task: &Task) -> Result<(), Error> {
    if task.memory.is_some() || task.fuel.is_some() {
        return Err(Error::usage(
            "--memory and --fuel cannot limit a native command: leave them out, or use --needs",
        ));
    }
    Ok(())
}

fn sent(named: &[PathBuf], large: Vec<(PathBuf, String)>) -> Result<Vec<Sent>, Error> {
    let mut sent = Vec::new();
    for (source, place) in large {
        let real = source.canonicalize();
        let real = real.map_err(|error| Error::unreadable("the input", &source, &error))?;
        let real = if is_whole(&source) {
            real.join(".")
        } else {
            real
        };
        sent.push(Sent {
            paths: vec![text_of(&real)?],
            alias: Some(place),
            ..Sent::default()
        });
    }
    let paths = named.iter().map(|path| text_of(path));
    let paths = paths.collect::<Result<Vec<_>, Error>>()?;
    sent.extend((!paths.is_empty()).then(|| Sent {
        paths,
        ..Sent::default()
    }));
    Ok(sent)
}

pub fn needs(items: &[Need]) -> Result<NativeNeeds, Error> {
    let mut needs = NativeNeeds::default();
    for item in items.iter().cloned() {
        match item {
            Need::Cores(cores) => needs.cores = Some(cores),
            Need::Memory(size) => needs.memory = Some(size.0),
            Need::Gpus(cards) => needs.gpus = Some(cards),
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
pub fn add_command(args: &Run, native: &Native, files: &mut InputFiles) -> Result<(), Error> {
    let command = args.args.first();
    let is_sent = |place: &str| {
        let paths = native.sent.iter().flat_map(|sent| match &sent.alias {
            Some(alias) => std::slice::from_ref(alias),
            None => &sent.paths,
        });
        let mut covering = paths.filter(|path| !path.starts_with('/'));
        covering.any(|path| plain_path(path).is_none_or(|path| is_within(place, &path)))
    };
    // With a placeholder, each task has another command.
    let is_missing = |place: &&str| {
        !place.contains('{')
            && files.files().iter().all(|file| file.place != *place)
            && !is_sent(place)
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
