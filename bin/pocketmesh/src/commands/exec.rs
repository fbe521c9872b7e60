//! `exec`: runs one task on this machine exactly as a worker would, so that authors can try a
//! program before they submit a job, and find out why a task of a job failed.

mod account;
pub mod repeat;

use crate::cli::Exec;
use account::Account;
use futures::StreamExt;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    system::{fresh_folder::FreshFolder, whole_file},
    ui::activity::{Activity, Preparing},
};
use pocketmesh_home::{Home, Sandbox, SandboxBackend, SandboxExecutor};
use pocketmesh_io::spawn_blocking;
use pocketmesh_jobs::{
    inputs::{InputArgs, Inputs},
    origins,
    program::Program,
    run::paths::Paths,
    script::{Packages, Script},
    sources::{Source, checks::TASK_INPUT},
};
use pocketmesh_local::{
    self as local, LocalError, LocalFile, LocalRun, LocalTask, Options, RepeatedTask,
    misses::{folder::OwnerFolder, rules},
};
use pocketmesh_types::job::{TaskLimits, check_names};
use pocketmesh_types::placeholder::{Row, with_index};
use pocketmesh_types::{Output, WorkingFolder, placeholder};
use std::io::{self, IsTerminal};
use std::num::NonZeroUsize;
use std::sync::Arc;

/// What to run.
enum Work {
    New(Box<LocalTask>),
    /// A task of a job.
    Repeated(Box<RepeatedTask>),
}

/// Runs the task and prints its output and a summary.
pub async fn run(context: &Context, args: Exec) -> Outcome {
    if let Some(dir) = &args.output {
        // Only a trial, which removes what it has made: a person may interrupt the task at any
        // time, and nothing may be left in the folder then.
        FreshFolder::begin(dir)?;
    }
    let activity = Arc::new(Activity::new(context, &args.input));
    activity.show("reading the program and its input");
    let mut owner = None;
    let (task, earlier) = match (&args.job, args.number) {
        (Some(job), Some(number)) => {
            let (task, earlier) = repeat::fetch(context, &args, job, number).await?;
            (Work::Repeated(Box::new(task)), earlier)
        }
        _ => {
            let (task, folder) = task(&args).await?;
            owner = Some(folder);
            (Work::New(Box::new(task)), None)
        }
    };
    let sandbox = sandbox(&args);
    let cores = NonZeroUsize::new(args.cores.into()).unwrap_or(NonZeroUsize::MIN);
    let limits = task.limits();
    let is_python = matches!(task.preparing(), Preparing::Runtime(_));
    let shown = Arc::clone(&activity);
    let running = spawn_blocking(move || execute(task, sandbox, cores, &shown));
    // Standard error belongs to the task, so only the minutes that a runtime takes are logged.
    let ran = if is_python {
        activity.wait_for(running).await
    } else {
        running.await
    };
    let ran = ran.map_err(Error::failed)?;
    drop(activity);
    if let Err(LocalError::Unfinished { stderr, .. }) = &ran
        && !stderr.is_empty()
    {
        output::foreign_note(&[stderr.trim_ascii_end(), b"\n"].concat());
    }
    let ran = ran.map_err(as_error)?;
    let miss = match &mut owner {
        Some(owner) => miss_of(owner, &ran),
        None => repeat::miss(context, &args, &ran).await?,
    };
    if let Some(miss) = miss {
        output::foreign_note(&ran.stderr);
        return Err(Error::failed(format!("the task has no result: {miss}")));
    }
    let prepared_in = context.started.elapsed().saturating_sub(ran.ran_in);
    if let Some(dir) = &args.output {
        write(FreshFolder::begin(dir)?, &ran.files)?;
    }
    let account = Account::new(&ran, &limits, prepared_in).compared(&ran, earlier);
    if context.json {
        output::json(&account)?;
    } else {
        output::in_memory(&ran.stdout).await?;
        output::foreign_note(&ran.stderr);
        let gap = if leaves_a_line_open(&ran) { "\n" } else { "" };
        context.note(format!("{gap}{}", account.text(args.output.as_deref())));
    }
    Ok(if ran.has_succeeded {
        Exit::Complete
    } else {
        Exit::Failed
    })
}

/// What the task has missed of the current folder, as it would in a job.
fn miss_of(owner: &mut OwnerFolder, ran: &LocalRun) -> Option<String> {
    let files = ran.files.iter();
    let written = files.map(|file| (file.path.as_str(), Output::of(&file.bytes)));
    let miss = rules::miss(owner, &ran.lookups, &written.collect())?;
    Some(miss.text("--send {}"))
}

impl Work {
    fn limits(&self) -> TaskLimits {
        match self {
            Self::New(task) => task.limits,
            Self::Repeated(task) => task.spec.limits,
        }
    }

    fn preparing(&self) -> Preparing {
        match self {
            Self::New(task) => Preparing::of(&task.program),
            Self::Repeated(task) => Preparing::Program(task.program.len() as u64),
        }
    }
}

/// Runs the task. Keeps the compiled program for the next time, and for this user's daemons.
fn execute(
    task: Work,
    sandbox: Sandbox,
    cores: NonZeroUsize,
    activity: &Activity,
) -> Result<LocalRun, LocalError> {
    let program = task.preparing();
    let options = Options {
        sandbox,
        cores,
        cache_dir: Home::shared_cache(),
        on_step: &|step| activity.show_local(program, step),
    };
    match task {
        Work::New(task) => local::run(*task, options),
        Work::Repeated(task) => local::repeat(*task, options),
    }
}

/// Whether the program's output leaves the terminal's cursor in the middle of a line.
fn leaves_a_line_open(ran: &LocalRun) -> bool {
    let is_open = |bytes: &[u8]| bytes.last().is_some_and(|&last| last != b'\n');
    io::stdout().is_terminal() && is_open(&ran.stdout)
        || io::stderr().is_terminal() && is_open(&ran.stderr)
}

/// Checks the arguments, and reads the program and its inputs. Also returns the folder against which
/// the task is judged.
async fn task(args: &Exec) -> Result<(LocalTask, OwnerFolder), Error> {
    let inputs = InputArgs::new(&args.input)?;
    let program = args.program.as_deref();
    let program = program.ok_or_else(|| Error::usage("name the program to run"))?;
    let program =
        Program::read_or_script(program, "the program", &args.input, Packages::Installed)?;
    let limits = args
        .task
        .limits()
        .with_fuel_for_time(TaskLimits::default())
        .resolve();
    let Inputs {
        streams,
        mut files,
        name,
    } = inputs.find(&args.args, limits.memory)?;
    let mut words = args.args.clone();
    let mut env = args.task.variables();
    check_names(words.iter()).map_err(Error::usage)?;
    let mut paths = Paths::sending(&args.send)?;
    let path = streams.first().map(Source::shown).unwrap_or_default();
    paths.add_task(&placeholder::with_names(
        with_index(Row::new(), args.index),
        &path,
    ))?;
    let hidden = paths.send_with(&mut files)?;
    let left_out = Script::add_all(&program.script, &mut files)?;
    let folder = (program.may_search() || !args.send.is_empty()).then(|| WorkingFolder {
        left_out,
        ..WorkingFolder::default()
    });
    if let Some(script) = &program.script {
        script.invoke(&mut words, &mut env);
    }
    let read = |file: &pocketmesh_jobs::input_files::InputFile| {
        let bytes = file.read()?;
        Ok(LocalFile {
            path: file.place.clone(),
            bytes,
        })
    };
    let mut origins = origins::of_folders(args.output.as_deref());
    origins.extend(origins::of_local(&files));
    let owner = OwnerFolder::new(&origins, program.id, &words);
    let task = LocalTask {
        program: program.module,
        name: program.name,
        args: with_names(&words, &streams)?,
        env,
        index: args.index,
        stdin: join(&streams).await?,
        files: files
            .files()
            .iter()
            .map(read)
            .chain(hidden.file().map(Ok))
            .collect::<Result<_, Error>>()?,
        input_name: name,
        folder,
        limits,
    };
    Ok((task, owner))
}

/// Replaces the names of the input, as the workers of a job do.
fn with_names(args: &[String], streams: &[Source]) -> Result<Vec<String>, Error> {
    let path = match streams {
        [] => return Ok(args.to_vec()),
        [_, _, ..] if args.iter().any(|arg| placeholder::has_names(arg)) => {
            return Err(Error::usage(
                "`{input.name}` and `{input.path}` need one input file: leave out the others",
            ));
        }
        // The other placeholders are replaced later, but not those in a file's name.
        [first, ..] => placeholder::escape(&first.shown()),
    };
    Ok(args
        .iter()
        .map(|arg| placeholder::fill_names(arg, &path))
        .collect())
}

fn sandbox(args: &Exec) -> Sandbox {
    Sandbox {
        executor: if args.in_process {
            SandboxExecutor::InProcess
        } else {
            SandboxExecutor::Sealed
        },
        backend: if args.interpreted {
            SandboxBackend::Interpreted
        } else {
            SandboxBackend::Compiled
        },
    }
}

/// Reads all sources and joins their contents.
async fn join(sources: &[Source]) -> Result<Vec<u8>, Error> {
    let check = |source: &Source, len| {
        whole_file::check("the input up to", source.shown(), len, TASK_INPUT)
    };
    let mut known = 0;
    for source in sources {
        known += source.len().unwrap_or(0);
        check(source, known)?;
    }
    let mut joined = Vec::new();
    for source in sources {
        let mut chunks = source.open().await?;
        while let Some(chunk) = chunks.next().await {
            joined.extend_from_slice(&chunk.map_err(|error| source.cannot_read(&error))?);
            check(source, joined.len() as u64)?;
        }
    }
    Ok(joined)
}

fn write(fresh: FreshFolder, files: &[LocalFile]) -> Result<(), Error> {
    for file in files {
        let mut new = fresh.create("", &file.path)?;
        new.write(&file.bytes)?;
        fresh.close(new)?;
    }
    fresh.finish()
}

fn as_error(error: LocalError) -> Error {
    match error {
        LocalError::Refused(_) => Error::usage(error),
        _ => Error::failed(error),
    }
}
