//! `run`: submits a program and its inputs as a job, follows it, and fetches the result.

mod consent;
pub mod custodian;
mod ending;
pub mod follow;
pub mod forecast;
mod lines;
pub mod native;
pub mod paths;
mod plan;
pub mod progress;
mod rows;
#[cfg(test)]
mod tests;
mod wanted;

pub use consent::{STAYS_WITHOUT_MESH, come_back};
pub use lines::{command, row};

use crate::{
    args::{Layout, Run, Submitting},
    attempts::live::Live,
    custody::{self, Ticket},
    failed, job_files,
    layout::Outputs,
    origins,
    result_folder::{
        ResultFolder,
        misses::Misses,
        returned::{self, Returned},
    },
    staged,
    summary::retracted,
};
use clap::ArgMatches;
pub use ending::{state_name, state_text, upload};
use forecast::Forecast;
use futures::future::OptionFuture;
pub use plan::Plan;
use pocketmesh_api::job::DESCRIBE_JOB;
use pocketmesh_api::result::{GET_REPORT, GET_STDOUT, MARK_FETCHED};
use pocketmesh_api::{
    Attached, Client, ClientError, Code, JobState, Quote, Report, ResultScope, RunJob, RunResult,
    Running, Start, Submitted,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::activity::Activity,
};
use pocketmesh_types::{BlobId, JobId, text::quoted};
use std::time::Duration;
use tokio::time::sleep;
pub use wanted::Wanted;

/// How many failed tasks are shown at the end.
const FAILED_SHOWN: usize = 5;
/// How often an input is uploaded again. A store that cannot hold all of it would lose a part each time.
const UPLOADS_REPEATED_MAX: u32 = 3;
/// The output of a job that lasts longer goes to its folder meanwhile. *Guess*.
const STREAM_AFTER: Duration = Duration::from_millis(50);

/// Submits the job; unless told to detach, waits for it and fetches its result.
pub async fn run(context: &Context, args: Run) -> Outcome {
    run_and_tell(context, args, |_| ()).await
}

/// The same, but calls `tell` with the job once it is submitted.
pub async fn run_and_tell(context: &Context, mut args: Run, tell: impl FnOnce(JobId)) -> Outcome {
    let here = Context {
        custodian: None,
        ..context.clone()
    };
    let _stages = staged::fetch_inputs(&here, &mut args.input).await?;
    let context = &custodian::of(context, &args).await?;
    let output = args.output.take();
    staged::with_output(context, output, async |output| {
        // Without optimisation, each caller has copies of this large future on its stack.
        Box::pin(run_on_files(context, Run { output, ..args }, tell)).await
    })
    .await
}

async fn run_on_files(context: &Context, args: Run, tell: impl FnOnce(JobId)) -> Outcome {
    if context.custodian.is_some() && !args.command.returns.is_empty() {
        return Err(Error::usage(
            "only your own daemon may write to your paths: leave out --return, or the custodian",
        ));
    }
    let activity = Activity::new(context, &args.input);
    activity.show("reading the program and its input");
    let plan = Plan::check(&args)?;
    drop(activity);
    if !args.submitting.dry_run && context.custodian.is_none() {
        pocketmesh_cli::background::offer(context).await?;
    }
    let wanted = Wanted::new(args.output.as_deref(), args.layout)?;
    if args.submitting.dry_run {
        // The arguments are parsed again, so that each value appears as the person wrote it.
        let matches = crate::args::only_run().get_matches();
        let run = matches
            .subcommand_matches("run")
            .expect("other commands end a dry run by themselves");
        return print_job_file(run, &plan);
    }
    let which = if args.provisional {
        ResultScope::Provisional
    } else {
        ResultScope::Final
    };
    let Submitting {
        yes,
        detach,
        id_only,
        ..
    } = args.submitting;
    let then = if detach || id_only {
        Then::Detach { id_only }
    } else {
        Then::Attend(Wanted {
            which,
            is_detached_step: args.ticket.is_some(),
            ..wanted
        })
    };
    for note in plan.script_notes() {
        context.note(row("files", note));
    }
    let with_result = matches!(then, Then::Attend(_)) && which == ResultScope::Final;
    let mut ticket = None;
    let submitting = async {
        let activity = Activity::new(context, &args.input);
        let mut request = RunJob {
            agreed: yes,
            ticket: args.ticket,
            with_result,
            with_receipts: args.output.is_some(),
            ..plan.upload(&activity, &context.client()).await?
        };
        drop(activity);
        native::admit_lenders(context, &mut request.job).await?;
        let attached = Ticket::attach(context, &mut request)?;
        let origins = request.origins.clone();
        let begun = submit(context, &plan, request).await?;
        if attached.is_some() {
            custody::note_origins(context, begun.job.id, &origins)?;
        }
        ticket = attached;
        tell(begun.job.id);
        Ok(begun)
    };
    let ended = launch(context, submitting, then).await;
    if let Some(ticket) = ticket {
        ticket.redeem();
    }
    ended
}

/// What a command does once its job is submitted.
pub enum Then {
    /// Print its id.
    Detach { id_only: bool },
    /// Wait for these results, and print them or write them to a folder.
    Attend(Wanted),
}

/// A job that was just submitted.
pub struct Begun {
    pub job: Submitted,
    /// The rest of the daemon's answer, if that follows the job.
    pub running: Option<Running>,
    pub told: Forecast,
}

/// Submits a job, unless a person interrupts that, and continues as `then` says.
pub async fn launch(
    context: &Context,
    submitting: impl Future<Output = Result<Begun, Error>>,
    then: Then,
) -> Outcome {
    let mut interrupted = wait::interrupted().map_err(Error::failed)?;
    let Begun { job, running, told } = tokio::select! {
        submitted = submitting => submitted?,
        () = &mut interrupted => {
            // The daemon may have accepted the job, and not have answered yet.
            let program = &context.program;
            let message = format!("no job was submitted, unless `{program} job list` shows it");
            return Err(Error::interrupted(message));
        }
    };
    match then {
        Then::Detach { id_only } => show_submitted(context, id_only, &job).map(|()| Exit::Complete),
        Then::Attend(wanted) => {
            attend(
                context,
                job.id,
                job.tasks,
                wanted,
                told,
                running,
                interrupted,
            )
            .await
        }
    }
}

/// Prints the arguments of `run` as a job file.
pub fn print_job_file(run: &ArgMatches, plan: &Plan) -> Outcome {
    output::text(job_files::to_toml(run)? + &plan.found_files())?;
    Ok(Exit::Complete)
}

/// Sends the request. If the daemon names a condition that does not hold, sees to that and sends it
/// again.
async fn submit(context: &Context, plan: &Plan, mut request: RunJob) -> Result<Begun, Error> {
    let client = context.client();
    let mut has_asked = false;
    let mut uploads_repeated = 0;
    loop {
        let activity = Activity::new(context, &[]);
        activity.show("splitting the input into tasks");
        let (start, running) = match client.run(&request).await {
            // Until the job is accepted, another job's upload or `blob gc` can remove its blobs. The
            // request names them by their hashes, so a file that has changed cannot slip in.
            Err(ClientError::Failed(failure))
                if failure.code == Code::NotFound
                    && uploads_repeated < UPLOADS_REPEATED_MAX
                    && plan.can_be_read_again() =>
            {
                uploads_repeated += 1;
                plan.prepare(&activity, &client).await?;
                plan.upload(&activity, &client).await?;
                continue;
            }
            answer => answer.map_err(Error::not_submitted)?,
        };
        drop(activity);
        match start {
            Start::NotCompiled => {
                plan.prepare(&Activity::new(context, &[]), &client).await?;
                request.only_if_compiled = false;
            }
            Start::NotAgreed(quote) => {
                consent::obtain(context, &request.job, &quote).await?;
                request.agreed = true;
                has_asked = true;
            }
            Start::Submitted { quote, job } => {
                for note in &job.notes {
                    // Also with --quiet: the result may not be what the person expects.
                    output::note(format!("warning: {}", one_line(note)));
                }
                let told = if has_asked {
                    Forecast::default()
                } else {
                    announce(context, &request, &quote)
                };
                return Ok(Begun {
                    job: *job,
                    running: Some(running),
                    told,
                });
            }
        }
    }
}

/// Shows the terms of a job, or holds them back while it may still end here within moments.
fn announce(context: &Context, request: &RunJob, quote: &Quote) -> Forecast {
    let terms = consent::terms(&request.job, quote);
    if request.with_result && quote.starts_here && context.verbose == 0 {
        return Forecast::brief(terms, quote.fleet_only);
    }
    context.note(terms);
    // A person who waits for the result learns what holds for this job.
    if !request.with_result && !quote.fleet_only && !quote.lacks_mesh {
        context.note(consent::promise(quote));
    }
    Forecast::default()
}

/// Waits for a job, and fetches its result. If a person interrupts this, the job continues.
pub async fn attend(
    context: &Context,
    job: JobId,
    tasks: u32,
    wanted: Wanted,
    mut told: Forecast,
    running: Option<Running>,
    interrupted: impl Future<Output = ()>,
) -> Outcome {
    let client = context.client();
    let id = job.to_string();
    let way_back = interrupted_error(context, &id, &wanted);
    context.note(forecast::opening(&id, tasks));
    tokio::select! {
        ended = finish(context, &client, &id, wanted, &mut told, running) => ended,
        () = interrupted => {
            // Strangers may get the job later, when nobody watches.
            told.release().iter().for_each(|line| context.note(line));
            Err(way_back)
        }
    }
}

/// Prints the id of a job for which nobody waits.
fn show_submitted(context: &Context, id_only: bool, submitted: &Submitted) -> Result<(), Error> {
    let id = submitted.id.to_string();
    if context.json && !id_only {
        return output::json(submitted);
    }
    output::text(&id)?;
    if !id_only {
        let tasks = quantity::count(submitted.tasks.into(), "task");
        let watch = command(context, "job watch", &id);
        context.note(format!("{tasks}; {}: `{watch}`", come_back(context)));
    }
    Ok(())
}

/// Waits until the job ends, or for `ResultScope::Provisional` until every task has a result. Then
/// fetches what there is.
async fn finish(
    context: &Context,
    client: &Client,
    id: &str,
    mut wanted: Wanted,
    told: &mut Forecast,
    mut running: Option<Running>,
) -> Outcome {
    let which = wanted.which;
    let is_printed = wanted.folder.is_none() && wanted.layout.is_plain();
    let mut live = Some(Live::of_run(context, id, is_printed));
    let streaming = async {
        sleep(STREAM_AFTER).await;
        if let Some(folder) = &mut wanted.folder
            && wanted.layout.is_plain()
            && which == ResultScope::Final
        {
            folder.follow(client.clone(), id.into())?;
        }
        std::future::pending().await
    };
    let last = tokio::select! {
        ended = follow::follow(context, client, id, which, told, &mut running, &mut live) => ended?,
        failed = streaming => return failed,
    };
    told.has_errors = live.is_some();
    told.has_printed = live.is_some_and(|live| live.has_printed());
    if matches!(last.state, JobState::Failed | JobState::Stopped) {
        // The command fails in any case, but it fetches no report that would say this.
        let detail = client.call(DESCRIBE_JOB, id).await?;
        if let Some(warning) = detail.retracted.as_ref().and_then(retracted::handed_out) {
            output::note(warning);
        }
    }
    if last.state == JobState::Failed {
        let get = command(context, "job get", id);
        let advice = format!("`{get} -o DIR` fetches the outputs of the tasks, unmerged");
        return Err(Error::failed(&last.message).advise(advice));
    }
    if last.state == JobState::Stopped {
        let next = if last.has_result() {
            format!(
                "fetch these with `{} -o DIR`",
                command(context, "job get", id)
            )
        } else {
            format!("see `{}`", command(context, "job describe", id))
        };
        return Err(Error::failed(format!(
            "the job was {}: {next}",
            state_text(&last)
        )));
    }
    // The job may be older than this command.
    let lasted = last
        .finished
        .map_or(0, |end| end.0.saturating_sub(last.created.0));
    let took = context.started.elapsed().max(Duration::from_millis(lasted));
    let done = ending::done(&last, took);
    let running = running.filter(|_| last.state.is_final());
    fetch(context, client, id, wanted, told, Some(done), running).await
}

/// Fetches a job's result and prints it or writes it to `folder`. The exit code says whether the
/// result is complete and final. What the person was `told` is not repeated. `done` is the line
/// about the end of a job that they have waited for.
pub async fn fetch(
    context: &Context,
    client: &Client,
    id: &str,
    wanted: Wanted,
    told: &Forecast,
    mut done: Option<String>,
    running: Option<Running>,
) -> Outcome {
    let Wanted {
        which,
        folder,
        layout,
        go_home,
        is_detached_step,
    } = wanted;
    // The line of a small job also says where the result is, once it is there.
    if let Some(line) = done.take_if(|_| !told.is_brief() || folder.is_none() || context.json) {
        context.note(line);
    }
    let activity = Activity::new(context, &[]);
    activity.show("fetching the result");
    let dir = folder.as_ref().map(|folder| folder.dir().to_owned());
    let way_back = |error| still_there(context, id, error);
    let sent = OptionFuture::from(running.map(Running::result));
    let mut misses = Misses::new(context, dir.as_deref(), is_detached_step);
    let (mut report, stdout) = match (folder, sent.await.flatten()) {
        (Some(folder), sent) => {
            let written = folder.write(client, (id, which), layout, go_home, sent, &mut misses);
            (written.await.map_err(way_back)?, None)
        }
        (None, sent) => {
            let (mut report, stdout) =
                report_of(client, id, which, sent).await.map_err(way_back)?;
            misses.judge(client, which, &mut report).await?;
            (report, stdout)
        }
    };
    report.custodian = client.custodian();
    // Only this device's own daemon may say where files are written.
    let home = if go_home && context.custodian.is_none() {
        origins::home_of(client, &report).await.map_err(way_back)?
    } else {
        None
    };
    let since = report.returns_since.unwrap_or_default();
    let returning = (home.as_ref())
        .map(|home| returned::write(client, (id, which), home.as_ref(), since, &misses));
    let returned = OptionFuture::from(returning).await.transpose();
    let returned = returned.map_err(way_back)?.unwrap_or_default();
    let files = report
        .files
        .saturating_sub(returned.written + returned.left_out)
        .max(returned.staying);
    drop(activity);
    note_quality(context, &report, told);
    match (&dir, context.json) {
        (_, true) => output::json(&report).map_err(way_back)?,
        (Some(dir), false) => context.note(ending::place(done, &staged::shown(dir), files)),
        (None, false) if told.has_printed => {}
        (None, false) => print(client, id, which, layout, stdout)
            .await
            .map_err(way_back)?,
    }
    if let Some(home) = &home {
        note_returned(context, returned, home);
    }
    if dir.is_none() && files > 0 {
        note_left(context, id, files, returned);
    }
    let has_all = dir.is_some() || !context.json && files == 0 && returned.is_whole();
    if which == ResultScope::Final && has_all {
        // If this fails, the daemon only keeps the result longer than it has to.
        let _ = client.call(MARK_FETCHED, id).await;
    }
    let exit = match verdict(context, &report, which, told) {
        Exit::Complete if !returned.is_whole() => Exit::Partial,
        exit => exit,
    };
    // The daemon would not repeat a task whose miss only this command has found.
    let may_rerun = !report.provisional && context.custodian.is_none() && misses.is_empty();
    if !report.failed.is_empty() && may_rerun {
        let rerun = ending::rerun_hint(
            context,
            &report,
            dir.as_deref().filter(|dir| staged::unstaged(dir).is_none()),
            layout,
        )
        .await;
        context.note(format!("after a fix: `{rerun}`"));
    }
    Ok(retracted::verdict(report.retracted.as_ref(), exit))
}

fn note_left(context: &Context, id: &str, files: u64, returned: Returned) {
    let files = quantity::count(files, "file");
    let get = command(context, "job get", id);
    // A local run would have left those in the folder, so even `--quiet` says so.
    if returned.staying > 0 || !context.quiet {
        output::note(format!(
            "the tasks left {files}: fetch them with `{get} -o DIR`"
        ));
    }
}

fn note_returned(context: &Context, returned: Returned, home: &str) {
    for (deed, count) in [("wrote", returned.written), ("removed", returned.removed)] {
        if count > 0 {
            let files = quantity::count(count, "file");
            context.note(row(deed, format!("{files} below {}", one_line(home))));
        }
    }
}

/// The report of a job, and its standard output if the daemon has `sent` that with the job's end.
async fn report_of(
    client: &Client,
    id: &str,
    which: ResultScope,
    sent: Option<RunResult>,
) -> Result<(Report, Option<Attached>), Error> {
    Ok(match sent {
        Some(result) => (result.report, result.stdout),
        None => (client.call(GET_REPORT, (id, which)).await?, None),
    })
}

/// Says how far the result can be trusted, unless the person was `told` that.
fn note_quality(context: &Context, report: &Report, told: &Forecast) {
    let is_brief = told.is_brief()
        && report.unchecked.is_empty()
        && report.promise.answer_risk.is_none_or(|risk| risk == 0.0)
        && report.cost.ran_once.is_none_or(|results| results == 0);
    for line in ending::quality(
        &report.promise,
        &report.unchecked,
        report.cost.refuted,
        // Held results may still be drawn for checks.
        report.cost.ran_once.filter(|_| report.held == 0),
        &report.spending,
    ) {
        if !is_brief && !told.has_said(&line) {
            context.note(line);
        }
    }
    if let Some(custodian) = &context.custodian {
        let text = format!("{} has run the job and its checks", custodian.name);
        context.note(row("trusted", text));
    }
    if let Some(retracted) = &report.retracted {
        context.note(row("redone", retracted::line(retracted)));
    }
}

async fn print(
    client: &Client,
    id: &str,
    which: ResultScope,
    layout: Layout,
    stdout: Option<Attached>,
) -> Result<(), Error> {
    if !layout.is_plain() {
        return output::bytes(Outputs::open(client, id, which).await?.joined(layout)).await;
    }
    match stdout {
        Some(Attached(bytes)) => output::in_memory(&bytes).await,
        None => output::bytes(client.call(GET_STDOUT, (id, which)).await?).await,
    }
}

/// Adds to an error where the result is, unless the daemon does not have it either.
fn still_there(context: &Context, id: &str, error: Error) -> Error {
    if error.is_of_daemon {
        return error;
    }
    let get = command(context, "job get", id);
    error.advise(format!(
        "the result is still with the daemon: fetch it with `{get} -o DIR`"
    ))
}

fn verdict(context: &Context, report: &Report, which: ResultScope, told: &Forecast) -> Exit {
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
    // Also with --quiet: these are errors.
    output::note(format!("partial: {}", one_line(&report.message)));
    let mut lines = failed::lines(&report.failed, FAILED_SHOWN);
    // Without an outcome, no attempt has shown why.
    if told.has_errors && report.failed.iter().all(|task| task.device.is_some()) {
        lines.truncate(1);
    }
    for line in lines {
        output::note(line);
    }
    // A native job has no program. Its tasks have other limits, and cannot be replayed.
    if report.program == BlobId::default() {
        let attempts = command(context, "job attempts", &report.job.to_string());
        context.note(format!("each attempt, with its device: `{attempts}`"));
        return Exit::Partial;
    }
    for line in failed::advice(&report.failed) {
        context.note(line);
    }
    if let Some(task) = report.failed.first()
        && context.custodian.is_none()
    {
        let exec = command(context, "exec --job", &report.job.to_string());
        context.note(format!(
            "to repeat one here: `{exec} --task {}`",
            task.index
        ));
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
fn interrupted_error(context: &Context, id: &str, wanted: &Wanted) -> Error {
    let mut watch = command(context, "job watch", id) + &wanted.layout.flags();
    if let Some(folder) = wanted.folder.as_ref().map(ResultFolder::dir) {
        watch += &format!(" -o {}", quoted(&staged::shown(folder).to_string_lossy()));
    }
    let stop = command(context, "job stop", id);
    let place = context
        .custodian
        .as_ref()
        .map_or("while your daemon runs".into(), |it| {
            format!("at {}", it.name)
        });
    Error::interrupted(format!(
        "the job continues {place}: come back to it with `{watch}`, or end it with \
         `{stop}`"
    ))
}
