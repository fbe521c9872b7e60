//! `job story`: how a job found its workers, who checked whom, and who was paid.

use crate::commands::peers::via;
use pocketmesh_api::{
    JobDetail, WorkerState,
    job::DESCRIBE_JOB,
    reason,
    story::{Checks, GET_STORY, Participant, Story},
};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{count, nano},
        spending,
        table::Table,
        terminal::one_line,
    },
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_jobs::run::state_text;

/// The checkers of one worker that are named.
const CHECKERS_SHOWN: usize = 5;

pub async fn show(context: &Context, job: &str) -> Outcome {
    let client = context.client();
    let detail = client.call(DESCRIBE_JOB, job).await?;
    let story = client
        .call(GET_STORY, &detail.summary.id.to_string())
        .await?;
    if context.json {
        output::json(&story)?;
    } else {
        output::page(page(&detail, &story))?;
    }
    Ok(Exit::Complete)
}

fn page(detail: &JobDetail, story: &Story) -> String {
    let job = &detail.summary;
    let mut text = format!(
        "job {}, {}, with {}: {}\n",
        job.id.short(),
        one_line(&job.name),
        count(job.tasks.into(), "task"),
        state_text(job)
    );
    for finding in &job.warnings {
        text += &format!("warning: {}\n", one_line(&reason::line(finding)));
    }
    if detail.not_kept.iter().any(|field| field == "workers") {
        text +=
            "an earlier release has run this job, so some bids, checks and pay may be missing\n";
    }
    if story.peers.is_empty() {
        return text + "no other device is known to have bid or worked";
    }
    let workers = Vec::from_iter(story.peers.iter().filter(|it| it.work.is_some()));
    let unit = spending::if_priced(", in nano-credits per gigafuel");
    format!(
        "{text}\n\
         1. WHO BID: an offer goes out by gossip, and the others' bids set a worker's price{unit}\n{}\n\
         2. WHO CHECKED WHOM: {}\n{}\n\
         3. WHO WAS PAID, by signed receipts\n{}{}",
        bids(&story.peers),
        coverage(detail, story),
        checks(&workers),
        pay(&workers),
        spending::line(&detail.spending)
    )
}

fn coverage(detail: &JobDetail, story: &Story) -> String {
    let own = count(detail.summary.own_runs, "task");
    if story.tasks_covered < detail.summary.done {
        let covered = count(story.tasks_covered.into(), "task");
        format!("in {covered}; this device ran {own}")
    } else {
        format!("this device ran {own}")
    }
}

fn bids(peers: &[Participant]) -> Table {
    let mut table = Table::new(&["peer", "found", ">asked", ">price", ""]);
    for it in peers {
        let work = it.work.as_ref();
        let price = work.filter(|work| it.asked.is_some() || work.price.0 > 0);
        table.row([
            it.peer.short(),
            it.found.as_ref().map(via).unwrap_or_default(),
            it.asked.map(|it| it.0.to_string()).unwrap_or_default(),
            price.map(|it| it.price.0.to_string()).unwrap_or_default(),
            one_line(&it.outcome.text),
        ]);
    }
    table
}

fn checks(workers: &[&Participant]) -> Table {
    let columns = ["worker", ">agreed", ">wrong", "checked by", "differed from"];
    let mut table = Table::new(&columns);
    for it in workers {
        let wrong: u32 = it.checks.iter().map(|checks| checks.differed).sum();
        table.row([
            it.peer.short(),
            it.agreed.to_string(),
            wrong.to_string(),
            checkers(it.checks.iter()),
            checkers(it.checks.iter().filter(|checks| checks.differed > 0)),
        ]);
    }
    table
}

fn checkers<'a>(checks: impl Iterator<Item = &'a Checks>) -> String {
    let mut names =
        Vec::from_iter(checks.map(|it| it.by.map_or("this device".into(), |by| by.short())));
    if names.len() > CHECKERS_SHOWN {
        names.truncate(CHECKERS_SHOWN);
        names.push("and others".into());
    }
    names.join(", ")
}

fn pay(workers: &[&Participant]) -> Table {
    let mut table = Table::new(&[
        "worker",
        ">accepted",
        ">discarded",
        ">nano-credits",
        ">of it fees",
        "",
    ]);
    for work in workers.iter().filter_map(|it| it.work.as_ref()) {
        let note = work.note.as_deref().map(one_line).unwrap_or_default();
        table.row([
            work.peer.short(),
            work.accepted.to_string(),
            work.voided.to_string(),
            nano(work.owed),
            nano(work.fees),
            match work.state {
                WorkerState::Caught => format!("CAUGHT: {note}"),
                _ => note,
            },
        ]);
    }
    table
}
