//! `job`: the commands for job files and for submitted jobs.

mod attempts;
mod logs;
pub mod rerun;
mod set_aside;
mod steering;
mod steps;
pub mod story;
mod submit;

use crate::cli::Job;
use pocketmesh_api::{
    JobDetail, JobEvent, JobState, JobSummary, OfferRow, ResultScope, WorkerRow,
    job::{DESCRIBE_JOB, LIST_JOBS, REMOVE_JOB},
    reason,
    status::GET_STATUS,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending, table::Table, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_home::Size;
use pocketmesh_jobs::{
    args::Layout,
    custody, failed, job_files,
    run::{self, Wanted, forecast, state_name, state_text},
    staged::with_output,
    summary::{gain, retracted, trust},
};
use pocketmesh_types::Native;
use set_aside::Found;
use std::path::Path;
use std::time::Duration;
use steps::Detached;

/// How many failed tasks are described.
const FAILED_SHOWN: usize = 20;

/// The id that a command names, if it is about one job.
fn id_in(command: &mut Job) -> Option<&mut String> {
    match command {
        Job::Watch { job, .. }
        | Job::History { job }
        | Job::Describe { job }
        | Job::Story { job }
        | Job::Get { job, .. }
        | Job::Explain { job }
        | Job::Pause { job }
        | Job::Resume { job, .. }
        | Job::Stop { job, .. } => Some(job),
        Job::Logs(args) => Some(&mut args.job),
        Job::Attempts(args) => Some(&mut args.job),
        Job::Rerun(args) => Some(&mut args.job),
        Job::Submit(_) | Job::Schema | Job::List { .. } | Job::Rm { .. } => None,
    }
}

/// Runs one of the commands.
pub async fn dispatch(context: &Context, mut command: Job) -> Outcome {
    let mut of_step = None;
    if let Some(steps) = id_in(&mut command).and_then(|id| Detached::find(context, id)) {
        of_step = steps.apply(context, &command).await?;
        if of_step.is_none() {
            return Ok(Exit::Complete);
        }
    }
    let context = &match id_in(&mut command) {
        Some(id) => {
            if let Some(job) = of_step {
                *id = job.to_string();
            }
            custody::of_job(context, id).await?
        }
        None => context.clone(),
    };
    match command {
        Job::Submit(args) => submit::submit(context, &args).await,
        Job::Schema => output::json(&job_files::schema()).map(|()| Exit::Complete),
        Job::Watch {
            job,
            output,
            layout,
        } => {
            with_output(context, output, async |dir| {
                watch(context, &job, dir.as_deref(), layout).await
            })
            .await
        }
        Job::Logs(args) => logs::logs(context, &args).await,
        Job::Attempts(args) => attempts::show(context, &args).await,
        Job::History { job } => history(context, &job).await,
        Job::List { wide, .. } => list(context, wide).await,
        Job::Describe { job } => describe(context, &job).await,
        Job::Story { job } => story::show(context, &job).await,
        Job::Get {
            job,
            output,
            layout,
        } => {
            with_output(context, output, async |dir| {
                get(context, &job, dir.as_deref(), layout).await
            })
            .await
        }
        Job::Explain { job } => super::explain::run(context, &job).await,
        Job::Pause { job } => steering::pause(context, &job).await,
        Job::Resume { job, budget } => steering::resume(context, &job, budget).await,
        Job::Stop { job, now } => steering::stop(context, &job, now).await,
        Job::Rerun(_) if context.custodian.is_some() => Err(Error::usage(
            "a custodian has this job: repeat your `run`, or use `job rerun` there",
        )),
        Job::Rerun(mut args) => {
            with_output(context, args.output.take(), async |dir| {
                args.output = dir;
                rerun::rerun(context, &args).await
            })
            .await
        }
        Job::Rm { jobs } => remove(context, &jobs).await,
    }
}

/// A row of `job list`.
#[derive(serde::Serialize)]
struct Listed {
    #[serde(flatten)]
    job: JobSummary,
    #[serde(skip_serializing_if = "Option::is_none")]
    custodian: Option<String>,
}

async fn list(context: &Context, wide: bool) -> Outcome {
    let own = context.client().call(LIST_JOBS, ()).await?;
    let mut jobs: Vec<_> = own
        .into_iter()
        .map(|job| Listed {
            job,
            custodian: None,
        })
        .collect();
    for (member, theirs) in custody::jobs(context).await? {
        jobs.extend(theirs.into_iter().map(|job| Listed {
            job,
            custodian: Some(member.name.clone()),
        }));
    }
    jobs.sort_by_key(|listed| std::cmp::Reverse(listed.job.created));
    if context.json {
        return output::json(&jobs).map(|()| Exit::Complete);
    }
    let steps = steps::table(context).await;
    if jobs.is_empty() && steps.is_empty() {
        let program = &context.program;
        context.note(format!("no jobs yet: `{program} run PROG.wasm` starts one"));
        for finding in context.client().call(GET_STATUS, ()).await?.damage {
            context.note(one_line(&reason::line(&finding)));
        }
    } else {
        output::page(jobs_table(&jobs, wide).to_string() + &steps)?;
    }
    Ok(Exit::Complete)
}

async fn describe(context: &Context, job: &str) -> Outcome {
    let detail = match set_aside::find(&context.client(), job).await? {
        Found::Known(detail) => detail,
        Found::SetAside(id) => return Err(Error::usage(set_aside::explain(context, id))),
    };
    if context.json {
        output::json(&detail)?;
    } else {
        output::page(description(&detail))?;
    }
    Ok(Exit::Complete)
}

async fn watch(context: &Context, job: &str, folder: Option<&Path>, layout: Layout) -> Outcome {
    let client = context.client();
    let job = run::follow::snapshot(&client, job).await?;
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let wanted = Wanted::new(folder, layout)?;
    let exit = run::attend(
        context,
        job.id,
        job.tasks,
        wanted,
        forecast::Forecast::default(),
        None,
        interrupted,
    )
    .await?;
    failed::items::verdict(&client, &job, exit).await
}

async fn history(context: &Context, job: &str) -> Outcome {
    let JobDetail {
        summary,
        mut events,
        ..
    } = context.client().call(DESCRIBE_JOB, job).await?;
    // Only the beginning and the end survive a restart of the daemon.
    let tasks = quantity::count(summary.tasks.into(), "task");
    events.insert(
        0,
        JobEvent {
            time: summary.created,
            text: format!("submitted with {tasks}"),
        },
    );
    let latest = events
        .iter()
        .map(|event| event.time)
        .max()
        .max(summary.finished);
    if let Some(time) = latest.filter(|_| summary.state.is_final()) {
        events.push(JobEvent {
            time,
            text: state_text(&summary),
        });
    }
    if context.json {
        output::json(&events)?;
    } else {
        let mut table = Table::new(&["time (UTC)", ""]);
        for event in events {
            table.row([quantity::utc(event.time), one_line(&event.text)]);
        }
        output::page(table.to_string())?;
    }
    Ok(Exit::Complete)
}

async fn get(context: &Context, job: &str, folder: Option<&Path>, layout: Layout) -> Outcome {
    // Listens before the folder is begun, which an interruption has to remove.
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let wanted = Wanted::new(folder, layout)?;
    tokio::select! {
        ended = fetch(context, job, wanted) => ended,
        () = interrupted => Err(Error::interrupted("nothing was written")),
    }
}

async fn fetch(context: &Context, job: &str, wanted: Wanted) -> Outcome {
    let client = context.client();
    // Several requests follow. An abbreviated id could become ambiguous between them.
    let summary = match set_aside::find(&client, job).await? {
        Found::Known(detail) => detail.summary,
        Found::SetAside(_) if !wanted.layout.is_plain() => {
            let flags = wanted.layout.flags();
            return Err(Error::usage(format!(
                "the job is set aside, and its inputs are unknown: leave out{flags}"
            )));
        }
        Found::SetAside(id) => return set_aside::get(context, id, wanted.folder).await,
    };
    let id = summary.id.to_string();
    let which = if summary.state.is_final() {
        ResultScope::Final
    } else {
        ResultScope::SoFar
    };
    if summary.state.is_final() && !summary.has_result() {
        return Err(Error::failed(format!(
            "the job is {} and has no result: run it again with `{}`",
            state_text(&summary),
            run::command(context, "job rerun", &id)
        )));
    }
    if !summary.state.is_final() && summary.done == 0 {
        return Err(Error::failed(format!(
            "no result is final yet: wait for it with `{}`",
            run::command(context, "job watch", &id)
        )));
    }
    let told = run::forecast::Forecast::default();
    // Who asks for a folder later does not expect that other files are replaced.
    let go_home = wanted.folder.is_none();
    let wanted = Wanted {
        which,
        go_home,
        ..wanted
    };
    let exit = run::fetch(context, &client, &id, wanted, &told, None, None).await?;
    failed::items::verdict(&client, &summary, exit).await
}

async fn remove(context: &Context, jobs: &[String]) -> Outcome {
    // An abbreviated id could become ambiguous, or miss its job, once others are gone.
    let mut ids = Vec::new();
    let mut places = Vec::new();
    for job in jobs {
        if let Some(steps) = Detached::find(context, job) {
            ids.push(steps.id);
            places.push(context.clone());
            continue;
        }
        let there = custody::of_job(context, job).await?;
        ids.push(match set_aside::find(&there.client(), job).await? {
            Found::Known(detail) => detail.summary.id,
            Found::SetAside(id) => id,
        });
        places.push(there);
    }
    for (id, there) in ids.iter().zip(places) {
        match Detached::find(context, &id.to_string()) {
            Some(steps) => steps.remove(context).await?,
            None => there.client().call(REMOVE_JOB, &id.to_string()).await?,
        }
        custody::forget_origins(&there, *id);
        if !context.json {
            output::text(format!("job {id} is removed"))?;
        }
    }
    if context.json {
        output::json(&ids)?;
    }
    Ok(Exit::Complete)
}

fn jobs_table(jobs: &[Listed], wide: bool) -> Table {
    let mut headings = vec![
        "job", "name", "state", ">final", ">held", ">tasks", ">voided", ">age",
    ];
    if wide {
        headings.push(">disk");
    }
    headings.push("");
    let mut table = Table::new(&headings);
    for Listed { job, custodian } in jobs {
        let mut row = vec![
            job.id.to_string()[..12].to_owned(),
            one_line(&job.name),
            state_name(job).to_owned(),
            job.done.to_string(),
            job.held.to_string(),
            job.tasks.to_string(),
            job.voided.to_string(),
            quantity::span(wait::since(job.created)),
        ];
        if wide {
            row.push(disk(job));
        }
        let place = custodian.iter().map(|name| format!("at {name}"));
        let message = (job.state != JobState::Complete).then(|| one_line(&job.message));
        // The custodian has written it.
        let message = message.map(|it| {
            if custodian.is_some() {
                it.replace("this device", "it")
            } else {
                it
            }
        });
        row.push(Vec::from_iter(place.chain(message)).join("; "));
        table.row(row);
    }
    table
}

/// How much space is kept because of a job.
fn disk(job: &JobSummary) -> String {
    job.disk
        .map(|bytes| Size(bytes).to_string())
        .unwrap_or_default()
}

fn description(detail: &JobDetail) -> String {
    let job = &detail.summary;
    let mut text = format!(
        "job         {}\n\
         name        {}\n\
         state       {}\n\
         tasks       {} of {} ended, {} of them failed; {} held for audits, {} running\n\
         executions  {} by workers, {} here, {} voided\n\
         age         {}\n",
        job.id,
        one_line(&job.name),
        state_text(job),
        job.done,
        job.tasks,
        job.failed_tasks,
        job.held,
        job.running,
        job.executions,
        job.own_runs,
        job.voided,
        quantity::span(wait::since(job.created)),
    );
    text.extend(detail.native.as_deref().map(native_rows));
    if let Some(transfer) = &job.transfer {
        text += &format!("transfer    {}\n", run::progress::transfer_line(transfer));
    }
    if let Some(files) = detail.files {
        text += &format!("files       {files} under /out\n");
    }
    if let Some(finished) = job.finished {
        let took = Duration::from_millis(finished.0.saturating_sub(job.created.0));
        text += &format!("took        {}\n", quantity::span(took));
    }
    if job.disk.is_some() {
        text += &format!("disk        {}\n", disk(job));
    }
    if let Some(estimate) = &job.estimate {
        text += &format!("one task    {}\n", forecast::task(estimate));
        text += &format!("whole job   {}\n", forecast::time(estimate));
    }
    let gain = gain::lines(job);
    if !gain.is_empty() {
        text += &format!("gain        {}\n", gain.join("\n            "));
    }
    text += &format!(
        "checks      {}\n",
        trust::errors_with(&detail.promise, &detail.unchecked)
    );
    let ran_once = detail.cost.ran_once.filter(|_| job.done > 0);
    for line in trust::answer(&detail.promise, ran_once)
        .into_iter()
        .chain(trust::cost(&detail.cost))
        .chain([spending::line(&detail.spending)])
    {
        text += &format!("            {line}\n");
    }
    if let Some(retracted) = &detail.retracted {
        text += &format!("redone      {}\n", retracted::line(retracted));
        text.extend(retracted::handed_out(retracted).map(|it| format!("warning     {it}\n")));
    }
    for finding in job.suspensions.iter().chain(&job.warnings) {
        text += &format!("warning     {}\n", reason::line(finding));
    }
    if !detail.not_kept.is_empty() {
        let fields = one_line(&detail.not_kept.join(", "));
        text += &format!("not kept    {fields} from before the daemon's last start\n");
    }
    text + &sections(detail)
}

/// The needs have the names of `--needs`.
fn native_rows(native: &Native) -> String {
    let needs = &native.needs;
    let mut items = vec![format!("cores={}", needs.cores())];
    items.extend(needs.memory.map(|it| format!("memory={}", Size(it))));
    items.extend(needs.labels.iter().map(|it| format!("label={it}")));
    items.extend(needs.commands.iter().map(|it| format!("command={it}")));
    let checkpoints = if native.checkpoints { "on" } else { "off" };
    format!(
        "needs       {}\ncheckpoints {checkpoints}\n",
        items.join(", ")
    )
}

/// The lists below the figures of a description.
fn sections(detail: &JobDetail) -> String {
    let mut text = String::new();
    if !detail.failed.is_empty() {
        text += "\nFAILED\n";
    }
    let failures = failed::lines(&detail.failed, FAILED_SHOWN).into_iter();
    for line in failures.chain(failed::advice(&detail.failed).into_iter().map(String::from)) {
        text += &format!("{line}\n");
    }
    if !detail.workers.is_empty() {
        text += &format!("\n{}", workers_table(&detail.workers));
    }
    if !detail.offers.is_empty() {
        text += &format!("\n{}", offers_table(&detail.offers));
    }
    if !detail.events.is_empty() {
        text += "\nEVENTS\n";
    }
    for event in &detail.events {
        text += &format!(
            "{:>10} ago  {}\n",
            quantity::span(wait::since(event.time)),
            one_line(&event.text)
        );
    }
    text
}

fn workers_table(workers: &[WorkerRow]) -> Table {
    let mut table = Table::new(&[
        "worker",
        ">price",
        ">done",
        ">accepted",
        ">voided",
        ">running",
        ">late",
        ">owed, nano",
        "state",
        "",
    ]);
    for worker in workers {
        table.row([
            worker.peer.short(),
            worker.price.0.to_string(),
            worker.done.to_string(),
            worker.accepted.to_string(),
            worker.voided.to_string(),
            worker.running.to_string(),
            worker.late.to_string(),
            quantity::nano(worker.owed),
            worker.state.to_string(),
            worker.note.as_deref().map(one_line).unwrap_or_default(),
        ]);
    }
    table.with_prices_in(&[">price", ">owed, nano"])
}

fn offers_table(offers: &[OfferRow]) -> Table {
    let mut table = Table::new(&[">offer", ">bids", ">leases", ">waited"]);
    for offer in offers {
        let waited = quantity::span(Duration::from_millis(offer.waited_ms));
        table.row([
            offer.attempt.to_string(),
            offer.bids.to_string(),
            offer.leases.to_string(),
            waited,
        ]);
    }
    table
}
