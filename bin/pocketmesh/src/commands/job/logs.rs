//! `job logs`: what the tasks of a job wrote, in task order.
//!
//! A worker sends its output when a task has ended, and it may be wrong until the result is final.
//! So a task appears here only then. If it proves wrong after all, the exit code says so. Nobody
//! checks a native task, so that appears while it runs.

use crate::cli::Logs;
use futures::{StreamExt, stream};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB};
use pocketmesh_api::task::{DESCRIBE_TASK, LogRange};
use pocketmesh_api::{Client, Retracted};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_jobs::{
    attempts::{
        live::Live,
        logs::{Log, TaskLogs},
    },
    run::follow::{next_snapshot, snapshot},
    summary::retracted,
};
use serde_json::json;

/// How much standard output is gathered for one write.
const BATCH_BYTES: usize = 64 << 10;

/// Prints the standard output and standard error of the tasks.
pub async fn logs(context: &Context, args: &Logs) -> Outcome {
    let client = context.client();
    let mut job = snapshot(&client, &args.job).await?;
    let id = job.id.to_string();
    let first = args.task.unwrap_or(job.first_index);
    let wanted = if args.task.is_some() { 1 } else { job.tasks };
    let was_running = !job.state.is_final();
    let live = Live::of_logs(context, &id, args.task);
    let mut live = (job.native && was_running && !context.json).then_some(live);
    if let Some(live) = live.take_if(|_| args.follow) {
        return follow(&client, &id, args.task, live).await;
    }
    let mut updates = if args.follow && was_running {
        client.call(FOLLOW_JOB, &id).await?
    } else {
        stream::empty().boxed()
    };
    let mut shown = 0;
    loop {
        // The state comes first, so that no result arrives unseen just before the end.
        let waits = args.follow && !job.state.is_final();
        let rest = LogRange {
            from: Some(first + u64::from(shown)),
            count: Some(wanted - shown),
            until_gap: waits,
        };
        shown += show(context, &id, rest, args.task.is_none()).await?;
        if !waits || shown >= wanted {
            break;
        }
        job = next_snapshot(&mut updates).await?;
    }
    if let Some(live) = live {
        live.show_running().await?;
    }
    if shown < wanted {
        let missing = quantity::count((wanted - shown).into(), "task");
        let advice = if job.state.is_final() && job.native {
            ": `job attempts -o DIR` fetches what is known of their output"
        } else if job.state.is_final() {
            ""
        } else {
            " yet: -f waits for more"
        };
        context.note(format!("no final result of {missing}{advice}"));
    }
    if !was_running {
        return Ok(Exit::Complete);
    }
    // Until the job ends, a result that was shown may have to run again.
    while args.follow && args.task.is_none() && !job.state.is_final() {
        job = next_snapshot(&mut updates).await?;
    }
    let detail = client.call(DESCRIBE_JOB, &id).await?;
    let concerns_us = |it: &Retracted| args.task.is_none_or(|task| it.tasks.contains(&task));
    let found = detail.retracted.filter(concerns_us);
    Ok(retracted::verdict(found.as_ref(), Exit::Complete))
}

/// Prints the output of a native job as it comes, until the job or the task has ended.
async fn follow(client: &Client, id: &str, task: Option<u64>, mut live: Live) -> Outcome {
    let mut updates = client.call(FOLLOW_JOB, id).await?;
    loop {
        // The state comes first, so that no output arrives unseen just before the end.
        let mut is_over = next_snapshot(&mut updates).await?.state.is_final();
        if let Some(index) = task {
            is_over |= has_ended(client, id, index).await?;
        }
        live.poll(|| ()).await?;
        if is_over {
            return Ok(Exit::Complete);
        }
    }
}

async fn has_ended(client: &Client, id: &str, index: u64) -> Result<bool, Error> {
    let task = client.call(DESCRIBE_TASK, (id, index)).await?;
    Ok(task.outcome.is_some() || task.is_unresolved)
}

/// Prints the final tasks of a range, and returns their number.
async fn show(
    context: &Context,
    id: &str,
    range: LogRange,
    is_numbered: bool,
) -> Result<u32, Error> {
    let mut logs = TaskLogs::open(&context.client(), id, range).await?;
    let mut batch = Vec::new();
    let mut shown = 0;
    let ended = loop {
        let log = match logs.next().await {
            Ok(Some(log)) => log,
            ended => break ended,
        };
        let (stdout, stderr) = printed(log, context.json, is_numbered)?;
        batch.extend(stdout);
        // Both streams may go to one place, where they keep their order.
        if batch.len() >= BATCH_BYTES || !stderr.is_empty() {
            output::in_memory(&batch).await?;
            batch.clear();
            output::foreign_note(&stderr);
        }
        shown += 1;
    };
    output::in_memory(&batch).await?;
    ended.map(|_| shown)
}

/// What goes to our standard output, and what to our standard error.
fn printed(log: Log, is_json: bool, is_numbered: bool) -> Result<(Vec<u8>, Vec<u8>), Error> {
    let Log {
        index,
        stdout,
        stderr,
    } = log;
    if is_json {
        let line = output::to_json_line(&json!({
            "index": index,
            "stdout": String::from_utf8_lossy(&stdout),
            "stderr": String::from_utf8_lossy(&stderr),
        }))?;
        Ok((line.into(), Vec::new()))
    } else if is_numbered {
        Ok((numbered(index, &stdout), numbered(index, &stderr)))
    } else {
        Ok((stdout, stderr))
    }
}

/// Puts the number of a task before each line, and ends the last one.
fn numbered(index: u64, output: &[u8]) -> Vec<u8> {
    let prefix = format!("{index}| ");
    let mut lines = Vec::new();
    for line in output.split_inclusive(|&byte| byte == b'\n') {
        lines.extend(prefix.as_bytes());
        lines.extend(line.trim_suffix(b"\n"));
        lines.push(b'\n');
    }
    lines
}
