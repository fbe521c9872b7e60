//! `job attempts`: each run of a native job's tasks, and what it has left.

use crate::cli;
use futures::TryStreamExt;
use pocketmesh_api::attempt::Attempt;
use pocketmesh_api::{Chunk, Client, TaskStream, blob::GET_BLOB};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, table::Table, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::fresh_folder::FreshFolder,
};
use pocketmesh_home::Size;
use pocketmesh_jobs::{
    attempts::{self, live},
    result_folder::task_files::{self, EntryWriter},
    run::{self, follow::snapshot},
};
use pocketmesh_types::{Folder, Output};
use std::time::Duration;

/// Lists the attempts by their tasks, and writes what they have left if a folder is given.
pub async fn show(context: &Context, args: &cli::Attempts) -> Outcome {
    let client = context.client();
    let job = snapshot(&client, &args.job).await?;
    let id = job.id.to_string();
    if !job.native {
        let story = run::command(context, "job story", &id);
        let error = Error::usage("only a native job has attempts");
        return Err(error.advise(format!("`{story}` shows who has run this one")));
    }
    let fresh = args.output.as_deref().map(FreshFolder::begin).transpose()?;
    let attempts = attempts::all(&client, &id, args.task).await?;
    let tasks = attempts.chunk_by(|a, b| a.index == b.index);
    let counted = Vec::from_iter(tasks.flat_map(|task| (1..).zip(task)));
    if let Some(fresh) = fresh {
        for (count, attempt) in &counted {
            let folder = format!("{}/{count}", attempt.index);
            write(&client, &id, attempt, &fresh, &folder).await?;
        }
        fresh.finish()?;
    }
    if context.json {
        output::json(&attempts)?;
    } else if attempts.is_empty() {
        context.note(format!("no attempt yet: {}", one_line(&job.message)));
    } else {
        output::page(page(&counted))?;
    }
    Ok(Exit::Complete)
}

fn page(attempts: &[(u32, &Attempt)]) -> String {
    let head = [
        "task",
        "attempt",
        "device",
        "began (UTC)",
        "time",
        "memory",
        "end",
    ];
    let mut table = Table::new(&head);
    let mut notes = String::new();
    for (count, attempt) in attempts {
        let peak = attempt.peak_memory.map(|bytes| Size(bytes).to_string());
        table.row([
            attempt.index.to_string(),
            count.to_string(),
            one_line(&attempt.device_name),
            quantity::utc(attempt.started),
            quantity::about(Duration::from_millis(attempt.ran_ms)),
            peak.unwrap_or_else(|| "-".into()),
            one_line(&live::end_of(attempt)),
        ]);
        for note in &attempt.notes {
            notes += &format!(
                "\ntask {}, attempt {count}: {}",
                attempt.index,
                one_line(note)
            );
        }
    }
    table.to_string() + &notes
}

/// Writes the streams of an attempt to a folder, and its files below `files` there.
async fn write(
    client: &Client,
    id: &str,
    attempt: &Attempt,
    fresh: &FreshFolder,
    folder: &str,
) -> Result<(), Error> {
    for stream in [TaskStream::Stdout, TaskStream::Stderr] {
        let is_stderr = matches!(stream, TaskStream::Stderr);
        let mut file = fresh.create(folder, stream.name())?;
        for piece in attempt.output.iter().filter(|it| it.is_stderr == is_stderr) {
            file.write(&piece.bytes.0)?;
        }
        let whole = attempt
            .outcome
            .map(|it| if is_stderr { it.stderr } else { it.stdout });
        if whole.is_some_and(|whole| whole.len > file.len()) {
            let chunks = live::whole_stream(client, id, attempt, stream).await?;
            task_files::save(chunks, file, fresh).await?;
        } else {
            fresh.close(file)?;
        }
    }
    let list = attempt.outcome.map(|outcome| outcome.files);
    if let Some(list) = list.filter(|list| list.len > 0) {
        let below = format!("{folder}/files");
        let mut writer = EntryWriter::new(client, fresh);
        for (path, entry) in read_list(client, list).await?.entries() {
            writer.write((&below, path), entry).await?;
        }
        writer.finish().await?;
    }
    Ok(())
}

async fn read_list(client: &Client, list: Output) -> Result<Folder, Error> {
    let chunks = client.call(GET_BLOB, list.id).await?.try_collect().await;
    let chunks: Vec<Chunk> = chunks.map_err(task_files::ended_early)?;
    Folder::from_text(&String::from_utf8_lossy(&chunks.concat())).map_err(Error::failed)
}
