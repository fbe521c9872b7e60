//! `embed`, `generate` and `classify`: each writes a command line for `run`, shows it, and runs
//! exactly that.

use super::run::{self, Plan, row};
use crate::cli::{Infer, Run, RunOptions};
use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::sources::{self, BUILTIN, Source};
use crate::{job_files, output, quantity};
use clap::FromArgMatches;
use futures::StreamExt;
use pocketmesh_api::{Model, ModelKind, Split, model::MODEL_PATH};
use pocketmesh_types::text::quoted;
use serde_json::{Map, Value};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, IsTerminal, Write};
use std::path::{Path, PathBuf};

/// Runs a model of this kind on an input.
pub async fn run(context: &Context, kind: ModelKind, args: Infer) -> Outcome {
    let sources = sources::inputs(&args.input)?;
    let name = args.model.unwrap_or_default();
    let model = context.client().model(&name, Some(kind)).await?;
    let items = match kind {
        ModelKind::Embed | ModelKind::Generate => count_lines(&sources).await?,
        ModelKind::Classify => sources.len() as u64,
    };
    let words = run_words(&model, items, &args.input, &args.options, &args.args);
    let matches = job_files::parser()
        .try_get_matches_from(&words)
        .map_err(Error::usage)?;
    let run = Run::from_arg_matches(&matches).map_err(Error::usage)?;
    if run.submitting.dry_run {
        return run::print_job_file(&matches, &Plan::check(&run)?);
    }
    let is_binary = kind == ModelKind::Embed && run.args.is_empty();
    let is_printed =
        run.output.is_none() && !run.submitting.detach && !run.submitting.id_only && !context.json;
    if is_binary && is_printed && io::stdout().is_terminal() {
        return Err(Error::usage(
            "vectors are binary: name a folder for them with -o",
        ));
    }
    show_run(context, "", &words);
    let folder = run.output.clone();
    let exit = run::run(context, run).await?;
    // After a failed task, outputs and items no longer pair up by their order.
    let Some(folder) = folder.filter(|_| exit == Exit::Complete) else {
        return Ok(exit);
    };
    let stdout = folder.join("stdout");
    if is_binary {
        let width = model.description.dimensions;
        let code = format!("numpy.fromfile({stdout:?}, \"<f4\").reshape(-1, {width})");
        context.note(row("load", code));
        return Ok(exit);
    }
    let pictures = if kind == ModelKind::Classify {
        &sources[..]
    } else {
        &[]
    };
    let answers = folder.join("answers.jsonl");
    let shown = answers.display();
    let errors = write_answers(&stdout, pictures, &answers)
        .map_err(|error| Error::failed(format!("cannot write {shown}: {error}")))?;
    context.note(row("answers", format!("in {shown}")));
    if errors == 0 {
        return Ok(exit);
    }
    let items = quantity::count(errors, "item");
    context.note(format!(
        "partial: {items} failed: look for \"error\" in {shown}"
    ));
    Ok(Exit::Partial)
}

/// Writes one line for each item: without the tokens that only auditors need, and with the name of
/// its picture, which no task knows. Returns how many items have an error.
fn write_answers(stdout: &Path, pictures: &[Source], to: &Path) -> io::Result<u64> {
    let mut file = BufWriter::new(File::create_new(to)?);
    let mut pictures = pictures.iter();
    let mut errors = 0;
    for line in BufReader::new(File::open(stdout)?).lines() {
        let mut answer: Map<String, Value> = serde_json::from_str(&line?)?;
        if answer.contains_key("token") {
            continue;
        }
        if let Some(picture) = pictures.next() {
            answer.insert("file".into(), picture.shown().into());
        }
        errors += u64::from(answer.contains_key("error"));
        writeln!(file, "{}", Value::Object(answer))?;
    }
    file.flush()?;
    Ok(errors)
}

/// The arguments with which `run` submits [`Model::job`], changed by the person's `options`.
pub fn run_words(
    model: &Model,
    items: u64,
    inputs: &[PathBuf],
    options: &RunOptions,
    args: &[String],
) -> Vec<OsString> {
    let kind = model.description.kind;
    let split = model.split(items);
    let mut own = vec![
        format!("{BUILTIN}{}", kind.program().name()),
        format!("--input={}:{MODEL_PATH}", model.blob),
    ];
    // Replicas have no audits, and so no use for a checking program.
    if let Some(check) = kind.check().filter(|_| !options.has("--replicas")) {
        own.push(format!("--check={BUILTIN}{}", check.name()));
    }
    if !options.has("--memory") {
        own.push(format!("--memory={}MiB", model.memory() >> 20));
    }
    if !options.has("--fuel") {
        own.push(format!("--fuel={}G", model.fuel(split) / 1_000_000_000));
    }
    if let Split::Lines(lines) = split {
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

/// Counts the lines of those sources that can be read twice.
async fn count_lines(sources: &[Source]) -> Result<u64, Error> {
    let mut lines = 0;
    for source in sources.iter().filter(|source| source.len().is_some()) {
        let mut chunks = source.open().await?;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| source.cannot_read(&error))?;
            lines += memchr::memchr_iter(b'\n', &chunk).count() as u64;
        }
    }
    Ok(lines)
}
