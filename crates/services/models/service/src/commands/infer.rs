//! `embed`, `generate`, `rerank` and `classify`: each writes a command line for `run`, shows it,
//! and runs exactly that. Then it counts the items that failed or were cut.

mod answers;
mod ending;
mod form;
mod items;
mod lines;
mod npy;
mod prompts;
mod shared;
mod tally;

pub use lines::lines_of;
pub use prompts::measure;

use crate::args::{Infer, RunOptions};
use answers::Flaws;
use clap::FromArgMatches;
use ending::show_ending;
use form::{Form, is_binary, is_detached};
use items::{Items, Reading};
use pocketmesh_api::{ResultScope, Split, builtin::MODEL_PATH, result::GET_STDOUT};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_jobs::{
    args::Run,
    job_files,
    program::BUILTIN,
    run::{self, row},
    sources::{self, Source, remote},
    staged,
};
use pocketmesh_models_api::{ModelKind, Plan, sharing::Target};
use pocketmesh_types::{JobId, text::quoted};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};

/// Runs a model of this kind on an input. Only `rerank` has a query.
pub async fn run(
    context: &Context,
    kind: ModelKind,
    mut args: Infer,
    query: Option<String>,
) -> Outcome {
    if kind == ModelKind::Classify {
        args.input.extend(args.items.drain(..).map(PathBuf::from));
    }
    let sources = sources::inputs(&args.input)?;
    let is_dry = args.options.has("--dry-run");
    if is_dry && (query.is_some() || !args.items.is_empty()) {
        return Err(Error::usage(
            "a job file cannot hold these texts: leave out --dry-run",
        ));
    }
    if let Some(file) = args.items.iter().find(|item| Path::new(item).is_file()) {
        return Err(Error::usage(format!(
            "{file:?} names a file: read that with -i, or pipe this text to `-i -`"
        )));
    }
    pocketmesh_cli::background::offer(context).await?;
    let client = context.client();
    let name = args.model.as_deref().unwrap_or_default();
    let target = super::model::shared::target(context, name, kind).await?;
    let form = Form::choose(context, kind, query, &mut args, sources.len());
    let model = match target {
        Target::Own(model) => model,
        Target::Shared(model) => return shared::run(context, &model, &args, &sources, &form).await,
    };
    let wrap = |text: &str| form.wrap(text);
    let reading = Reading {
        client: &client,
        model: &model,
        args: &args.args,
        measures: form.needs_whole,
        is_dry,
        wrap: form.wraps.then_some(&wrap),
    };
    let items = if kind == ModelKind::Classify {
        Items::pictures(sources, args.input)
    } else if !args.items.is_empty() {
        Items::typed(&args.items, reading).await?
    } else {
        let activity = Activity::new(context, &args.input);
        for source in &sources {
            if let Source::Blob(blob) = source {
                remote::fetch_input(&context.client(), &activity, *blob).await?;
            }
        }
        activity.show("reading the input");
        Items::lines(sources, args.input, reading).await?
    };
    let plan = match &items.prompts {
        Some(prompts) => prompts::plan(prompts, args.sizing)?,
        None => Plan::new(&model, items.count),
    };
    run_items(context, &plan, items, &args.options, &args.args).await
}

async fn run_items(
    context: &Context,
    plan: &Plan,
    items: Items,
    options: &RunOptions,
    args: &[String],
) -> Outcome {
    let kind = plan.model.description.kind;
    let is_binary = is_binary(kind, args);
    let is_detached = is_detached(options);
    let words = run_words(plan, &items.input, options, args);
    let matches = job_files::parser()
        .try_get_matches_from(&words)
        .map_err(Error::usage)?;
    let mut run = Run::from_arg_matches(&matches).map_err(Error::usage)?;
    if options.has("--dry-run") {
        return run::print_job_file(&matches, &run::Plan::check(&run)?);
    }
    show_run(context, "", &words);
    // A result in the storage is not on this disk.
    let mut folder = run
        .output
        .clone()
        .filter(|it| staged::output(context, it).is_none());
    let array = npy::divert(&mut folder, is_binary)?;
    if array.is_some() {
        run.output.clone_from(&folder);
    }
    let mut job = None;
    let exit = run::run_and_tell(context, run, |id| job = Some(id)).await?;
    let is_complete = exit == Exit::Complete;
    let blank_lines = items.blank_lines;
    let flaws = match job {
        Some(job) if !is_binary && !is_detached => {
            let items = is_complete.then_some(&items);
            read_answers(context, kind, job, folder.as_deref(), items).await?
        }
        _ => Flaws::default(),
    };
    let about = &plan.model.description;
    if let Some(folder) = folder.filter(|_| is_binary && is_complete) {
        npy::conclude(context, &folder, about.dimensions, array)?;
    }
    Ok(
        match show_ending(context, about.context, blank_lines, &flaws) {
            Exit::Complete => exit,
            flawed => flawed,
        },
    )
}

/// Reads a job's answers. If they pair up with `items`, a `folder` gets them as `answers.jsonl`.
async fn read_answers(
    context: &Context,
    kind: ModelKind,
    job: JobId,
    folder: Option<&Path>,
    items: Option<&Items>,
) -> Result<Flaws, Error> {
    let has_pictures = kind == ModelKind::Classify;
    let unreadable = |error| Error::failed(format!("cannot count the failed items: {error}"));
    let stdout = match folder {
        Some(folder) => File::open(folder.join("stdout")).map_err(unreadable)?,
        None => {
            let id = job.to_string();
            let client = context.client();
            let chunks = client.call(GET_STDOUT, (id.as_str(), ResultScope::Final));
            lines::spool(chunks.await?).await?
        }
    };
    let stdout = BufReader::new(stdout);
    let Some(folder) = folder.filter(|_| items.is_some()) else {
        return answers::read(stdout, items, has_pictures, io::sink()).map_err(unreadable);
    };
    let path = folder.join("answers.jsonl");
    let shown = one_line(&path.to_string_lossy());
    let flaws = File::create_new(&path)
        .and_then(|file| answers::read(stdout, items, has_pictures, BufWriter::new(file)))
        .map_err(|error| Error::failed(format!("cannot write {shown}: {error}")))?;
    context.note(row("answers", format!("in {shown}")));
    Ok(flaws)
}

/// The arguments with which `run` submits [`Plan::job`], changed by the person's `options`.
pub fn run_words(
    plan: &Plan,
    inputs: &[PathBuf],
    options: &RunOptions,
    args: &[String],
) -> Vec<OsString> {
    let kind = plan.model.description.kind;
    let mut own = vec![
        format!("{BUILTIN}{}", kind.program().name()),
        format!("--input={}:{MODEL_PATH}", plan.model.blob),
    ];
    // Replicas have no audits, and so no use for a checking program.
    if let Some(check) = kind.check().filter(|_| !options.has("--replicas")) {
        own.push(format!("--check={BUILTIN}{}", check.name()));
    }
    if !options.has("--memory") {
        own.push(format!("--memory={}MiB", plan.memory() >> 20));
    }
    if !options.has("--fuel") {
        own.push(format!("--fuel={}G", plan.fuel() / 1_000_000_000));
    }
    if let Some(ms) = plan.time_ms().filter(|_| !options.has("--timeout")) {
        own.push(format!("--timeout={}s", ms / 1000));
    }
    for (name, value) in plan.env() {
        own.push(format!("--env={name}={value}"));
    }
    if let Split::Lines(lines) = plan.split {
        own.push(format!("--split=lines={lines}"));
    }
    let mut words: Vec<OsString> = own.into_iter().map(Into::into).collect();
    for input in inputs {
        words.push(OsString::from_iter([
            "--input=".as_ref(),
            input.as_os_str(),
        ]));
    }
    words.extend_from_slice(&options.0);
    if !args.is_empty() {
        words.push("--".into());
        words.extend(args.iter().map(Into::into));
    }
    words
}

/// Shows `run` with these arguments. `pipe` is the part of the command line that feeds it.
pub fn show_run(context: &Context, pipe: &str, words: &[OsString]) {
    let words: Vec<_> = words
        .iter()
        .map(|word| quoted(&word.to_string_lossy()))
        .collect();
    let line = format!("{pipe}{} run {}\n", context.program, words.join(" "));
    if !context.quiet {
        // Other notes are folded, and a folded command cannot be pasted.
        output::foreign_note(row("same as", line).as_bytes());
    }
}
