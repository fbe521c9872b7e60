//! `run`: submits a program and its inputs as a job, follows it, and fetches the verified result.

mod consent;
mod ending;
pub mod follow;
pub mod forecast;
mod plan;
pub mod progress;
#[cfg(test)]
mod tests;

use super::job;
use crate::activity::Activity;
use crate::cli::{Cli, Run, Submitting};
use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::fresh_folder::FreshFolder;
use crate::terminal::one_line;
use crate::{failed, job_files, output, quantity, result_folder, wait};
use clap::CommandFactory;
use forecast::Forecast;
pub use plan::Plan;
use pocketmesh_api::{Client, ClientError, JobState, Report, ResultScope, Submitted};
use pocketmesh_types::{JobId, text::quoted};
use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

/// How many digits of a job id are shown in messages. Unique in practice, and accepted wherever an
/// id is.
const ID_DIGITS: usize = 12;
/// How many failed tasks are shown at the end.
const FAILED_SHOWN: usize = 5;

/// Submits the job; unless told to detach, waits for it and fetches its result.
pub async fn run(context: &Context, args: Run) -> Outcome {
    let activity = Activity::new(context, &args.input);
    activity.show("reading the program and its input");
    let plan = Plan::check(&args)?;
    let folder = args.output.as_deref().map(FreshFolder::begin).transpose()?;
    let Submitting {
        yes,
        detach,
        id_only,
        dry_run,
    } = args.submitting;
    if dry_run {
        drop(activity);
        return print_job_file(&plan);
    }
    let mut interrupted = Box::pin(wait::interrupted().map_err(Error::failed)?);
    let submitted = tokio::select! {
        submitted = submit(context, &plan, activity, yes) => submitted?,
        () = &mut interrupted => return Err(Error::interrupted("no job was submitted")),
    };
    if detach || id_only {
        show_submitted(context, id_only, &submitted)?;
        return Ok(Exit::Complete);
    }
    let which = if args.provisional {
        ResultScope::Provisional
    } else {
        ResultScope::Final
    };
    attend(
        context,
        submitted.id,
        submitted.tasks,
        which,
        folder,
        interrupted,
    )
    .await
}

/// Prints the arguments of this process as a job file. They are parsed again, so that each value
/// appears as the person wrote it.
fn print_job_file(plan: &Plan) -> Outcome {
    let matches = Cli::command().get_matches();
    let run = matches
        .subcommand_matches("run")
        .expect("`job submit` ends a dry run by itself");
    output::text(job_files::to_toml(run)? + &plan.found_files())?;
    Ok(Exit::Complete)
}

async fn submit(
    context: &Context,
    plan: &Plan,
    activity: Activity,
    yes: bool,
) -> Result<Submitted, Error> {
    let client = context.client();
    let job = plan.upload(&activity, &client).await?;
    activity.show("splitting the input into tasks");
    let quote = client.quote(&job).await?;
    drop(activity);
    consent::obtain(context, &job, &quote, yes).await?;
    let activity = Activity::new(context, &[]);
    activity.show("submitting the job");
    Ok(client.submit(&job).await?)
}

/// Waits for a job, and fetches its result. If a person interrupts this, the job continues.
pub async fn attend(
    context: &Context,
    job: JobId,
    tasks: u32,
    which: ResultScope,
    folder: Option<FreshFolder>,
    interrupted: impl Future<Output = ()>,
) -> Outcome {
    let client = context.client();
    let id = job.to_string();
    let way_back = interrupted_error(context, &id, folder.as_ref().map(FreshFolder::dir));
    context.note(forecast::opening(&id, tasks));
    tokio::select! {
        ended = finish(context, &client, &id, which, folder) => ended,
        () = interrupted => Err(way_back),
    }
}

/// Prints the id of a job for which nobody waits.
pub fn show_submitted(
    context: &Context,
    id_only: bool,
    submitted: &Submitted,
) -> Result<(), Error> {
    let id = submitted.id.to_string();
    if context.json && !id_only {
        return output::json(submitted);
    }
    output::text(&id)?;
    if !id_only {
        let tasks = quantity::count(submitted.tasks.into(), "task");
        let watch = command(context, "job watch", &id);
        context.note(format!("{tasks}; {}: `{watch}`", consent::COME_BACK));
    }
    Ok(())
}

/// Waits until the job ends, or for `ResultScope::Provisional` until every task has a result. Then
/// fetches what there is.
async fn finish(
    context: &Context,
    client: &Client,
    id: &str,
    which: ResultScope,
    folder: Option<FreshFolder>,
) -> Outcome {
    let (last, told) = follow::follow(context, client, id, which).await?;
    if last.state == JobState::Failed {
        let get = command(context, "job get", id);
        let advice = format!("`{get} -o DIR` fetches the outputs of the tasks, unmerged");
        return Err(Error::failed(&last.message).advise(advice));
    }
    if last.state.is_final() && !last.state.has_result() {
        let describe = command(context, "job describe", id);
        return Err(Error::failed(format!(
            "the job was {}: see `{describe}`",
            job::state_text(&last)
        )));
    }
    // The job may be older than this command.
    let lasted = last
        .finished
        .map_or(0, |end| end.0.saturating_sub(last.created.0));
    let took = context.started.elapsed().max(Duration::from_millis(lasted));
    context.note(ending::done(&last, took));
    fetch(context, client, id, which, folder, &told).await
}

/// Fetches a job's result and prints it or writes it to `folder`. The exit code says whether the
/// result is complete and final. What the person was `told` is not repeated.
pub async fn fetch(
    context: &Context,
    client: &Client,
    id: &str,
    which: ResultScope,
    folder: Option<FreshFolder>,
    told: &Forecast,
) -> Outcome {
    let error = match show(context, client, id, which, folder, told).await {
        Ok(exit) => return Ok(exit),
        Err(error) => error,
    };
    if let Err(ClientError::Failed(_)) = client.job_report(id, which).await {
        // The daemon does not have the result either.
        return Err(error);
    }
    let get = command(context, "job get", id);
    Err(error.advise(format!(
        "the result is still with the daemon: fetch it with `{get} -o DIR`"
    )))
}

/// The same, with errors that do not say where the result is.
async fn show(
    context: &Context,
    client: &Client,
    id: &str,
    which: ResultScope,
    folder: Option<FreshFolder>,
    told: &Forecast,
) -> Outcome {
    let activity = Activity::new(context, &[]);
    activity.show("fetching the result");
    let dir = folder.as_ref().map(|folder| folder.dir().to_owned());
    let report = match folder {
        Some(folder) => result_folder::write(client, id, which, folder).await?,
        None => client.job_report(id, which).await?,
    };
    drop(activity);
    for line in ending::quality(&report.promise, report.cost.refuted, &report.spending) {
        if !told.has_said(&line) {
            context.note(line);
        }
    }
    match (&dir, context.json) {
        (_, true) => output::json(&report)?,
        (Some(dir), false) => context.note(ending::place(dir, report.files)),
        (None, false) => output::bytes(client.job_stdout(id, which).await?).await?,
    }
    if dir.is_none() && report.files > 0 {
        let files = quantity::count(report.files, "file");
        let get = command(context, "job get", id);
        context.note(format!(
            "the tasks left {files}: fetch them with `{get} -o DIR`"
        ));
    }
    let has_all = dir.is_some() || !context.json && report.files == 0;
    if which == ResultScope::Final && has_all {
        // If this fails, the daemon only keeps the result longer than it has to.
        let _ = client.job_fetched(id).await;
    }
    Ok(verdict(context, &report, which))
}

fn verdict(context: &Context, report: &Report, which: ResultScope) -> Exit {
    if report.state == JobState::Complete {
        return Exit::Complete;
    }
    // `job get` on a running job fetches only final results.
    if report.provisional && which == ResultScope::SoFar {
        context.note(so_far(report));
        return Exit::Partial;
    }
    // With `--provisional`, audits may still void some of the results.
    if report.provisional {
        let get = command(context, "job get", &report.job.to_string());
        let held = report.held;
        let tasks = report.tasks;
        context.note(format!(
            "PROVISIONAL: {held} of {tasks} results are not final and may still turn out to be \
             wrong; the job continues: fetch the final result with `{get} -o DIR`"
        ));
        return Exit::Partial;
    }
    context.note(format!("partial: {}", one_line(&report.message)));
    for line in failed::lines(&report.failed, FAILED_SHOWN) {
        context.note(line);
    }
    if let Some(task) = report.failed.first() {
        let exec = command(context, "exec --job", &report.job.to_string());
        let rerun = command(context, "job rerun", &report.job.to_string());
        context.note(format!(
            "to repeat one here: `{exec} --task {}`",
            task.index
        ));
        context.note(format!("after a fix: `{rerun} FIXED.wasm --failed`"));
    }
    Exit::Partial
}

/// Describes the result of a job that is still running.
fn so_far(report: &Report) -> String {
    let outputs = if report.reduce.is_some() {
        ", not reduced yet"
    } else {
        ""
    };
    let Report { done, tasks, .. } = report;
    format!(
        "SO FAR: the results of {done} of {tasks} tasks, in task order{outputs}; the job continues"
    )
}

/// The error for a person who interrupts the command. The job itself continues.
fn interrupted_error(context: &Context, id: &str, folder: Option<&Path>) -> Error {
    let mut watch = command(context, "job watch", id);
    if let Some(folder) = folder {
        watch += &format!(" -o {}", quoted(&folder.to_string_lossy()));
    }
    let stop = command(context, "job stop", id);
    Error::interrupted(format!(
        "the job continues while your daemon runs: come back to it with `{watch}`, or end it with \
         `{stop}`"
    ))
}

/// A line that begins with its subject. All subjects take the same width.
pub fn row(subject: &str, text: impl Display) -> String {
    format!("{subject:<8}{text}")
}

/// A `job` command for people to copy, such as `pocketmesh job get 0123456789ab`.
pub fn command(context: &Context, verb: &str, id: &str) -> String {
    format!(
        "{} {verb} {}",
        context.program,
        &id[..ID_DIGITS.min(id.len())]
    )
}
