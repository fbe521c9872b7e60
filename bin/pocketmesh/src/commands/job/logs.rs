//! `job logs`: what the tasks of a job wrote, in task order.
//!
//! A worker sends its output when a task has ended, and it may be wrong until the result is final.
//! So a task appears here only then. If it proves wrong after all, the exit code says so. Nobody
//! checks a native task, so that appears while it runs.

use crate::cli::Logs;
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB};
use pocketmesh_api::task::{DESCRIBE_TASK, GET_TASK_STREAM};
use pocketmesh_api::{Chunk, Client, Retracted, TaskStream};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_jobs::{
    attempts::live::Live,
    run::follow::{next_snapshot, snapshot},
    summary::retracted,
};
use serde_json::json;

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
    for index in (first..=u64::MAX).take(wanted as usize) {
        let mut is_final = has_ended(&client, &id, index).await?;
        while !is_final && args.follow && !job.state.is_final() {
            // The state comes first, so that no result arrives unseen just before the end.
            job = next_snapshot(&mut updates).await?;
            is_final = has_ended(&client, &id, index).await?;
        }
        if is_final {
            show(context, &id, index, args.task.is_none()).await?;
            shown += 1;
        } else if shown >= job.done {
            // Millions of tasks may follow, none of which has a result.
            break;
        }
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

async fn show(context: &Context, id: &str, index: u64, is_numbered: bool) -> Result<(), Error> {
    let client = context.client();
    let mut stdout = read(&client, id, index, TaskStream::Stdout).await?;
    let mut stderr = read(&client, id, index, TaskStream::Stderr).await?;
    if context.json {
        return output::json_line(&json!({
            "index": index,
            "stdout": String::from_utf8_lossy(&stdout),
            "stderr": String::from_utf8_lossy(&stderr),
        }));
    }
    if is_numbered {
        stdout = numbered(index, &stdout);
        stderr = numbered(index, &stderr);
    }
    output::in_memory(&stdout).await?;
    output::foreign_note(&stderr);
    Ok(())
}

/// Reads one stream. The job's output limit bounds its length.
async fn read(client: &Client, id: &str, index: u64, stream: TaskStream) -> Result<Vec<u8>, Error> {
    let chunks = client.call(GET_TASK_STREAM, ((id, index), stream)).await?;
    let chunks: Vec<Chunk> = chunks
        .try_collect()
        .await
        .map_err(|error| Error::failed(format!("the output ended early ({error}): try again")))?;
    Ok(chunks.concat())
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
