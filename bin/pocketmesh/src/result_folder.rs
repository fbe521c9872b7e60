//! Writes the folder of a job's result: the standard output, what each task left behind, the report
//! and the receipts.

use crate::exit::Error;
use crate::fresh_folder::{FreshFolder, NewFile};
use futures::{Stream, StreamExt};
use pocketmesh_api::{Chunk, Client, OutputFile, Report, ResultScope, TaskFiles, TaskStream};
use pocketmesh_types::{BlobId, Hash, Output};
use std::io;

/// The standard output of all tasks, joined in task order.
const STDOUT: &str = "stdout";
/// How the result was computed and verified.
const REPORT: &str = "report.json";
/// Proof of what was paid for it.
const RECEIPTS: &str = "receipts.cbor";
/// What single tasks left behind, each in a folder named after its `{index}`: the files from
/// `/out`, and the outputs that the joined one does not show.
const TASKS: &str = "tasks";

/// Fetches a job's result into a folder.
pub async fn write(
    client: &Client,
    id: &str,
    which: ResultScope,
    fresh: FreshFolder,
) -> Result<Report, Error> {
    // Requested first: the daemon answers when the last payments are made, so the report then
    // includes them.
    let receipts = client.job_receipts(id).await?;
    let mut report = client.job_report(id, which).await?;
    let mut hasher = blake3::Hasher::new();
    let stdout = client.job_stdout(id, which).await?;
    let watched = stdout.inspect(|chunk| drop(chunk.as_ref().map(|chunk| hasher.update(chunk))));
    let stdout = copy(watched, fresh.create("", STDOUT)?).await?;
    let len = stdout.len();
    stdout.finish()?;
    if which == ResultScope::SoFar {
        // More tasks may have become final since the report was requested.
        report.stdout = Output {
            id: BlobId(Hash(*hasher.finalize().as_bytes())),
            len,
        };
    }
    let mut lists = client.job_files(id, which).await?;
    while let Some(TaskFiles { index, files }) = lists.next().await.transpose()? {
        let folder = format!("{TASKS}/{index}");
        for file in &files {
            fetch(client, file, fresh.create(&folder, &file.path)?).await?;
        }
    }
    write_outputs(client, id, &report, &fresh).await?;
    copy(receipts, fresh.create("", RECEIPTS)?)
        .await?
        .finish()?;
    let text = serde_json::to_string_pretty(&report)
        .map_err(|error| Error::failed(format!("{REPORT}: {error}")))?;
    let mut file = fresh.create("", REPORT)?;
    file.write(text.as_bytes())?;
    file.write(b"\n")?;
    file.finish()?;
    fresh.finish()?;
    Ok(report)
}

/// Writes what failed tasks said, and each task's standard output if the joined one does not show
/// which part of it is whose.
async fn write_outputs(
    client: &Client,
    id: &str,
    report: &Report,
    fresh: &FreshFolder,
) -> Result<(), Error> {
    let spoke = report.failed.iter().filter(|task| !task.stderr.is_empty());
    let errors = spoke.map(|task| (task.index, TaskStream::Stderr));
    let wrote = report
        .results
        .iter()
        .filter(|task| report.outputs_apart && task.stdout > 0);
    let outputs = wrote.map(|task| (task.index, TaskStream::Stdout));
    for (index, stream) in errors.chain(outputs) {
        let bytes = client.job_task_stream(id, index, stream).await?;
        let file = fresh.create_beside_others(&format!("{TASKS}/{index}"), stream.name())?;
        copy(bytes, file).await?.finish()?;
    }
    Ok(())
}

async fn fetch(client: &Client, file: &OutputFile, into: NewFile) -> Result<(), Error> {
    let copied = copy(client.get_blob(file.blob).await?, into).await?;
    if copied.len() != file.len {
        let path = &file.path;
        let is = copied.len();
        let len = file.len;
        return Err(Error::failed(format!(
            "the file {path:?} of the result has {is} bytes instead of {len}"
        )));
    }
    copied.finish()
}

async fn copy(
    mut chunks: impl Stream<Item = io::Result<Chunk>> + Unpin,
    mut file: NewFile,
) -> Result<NewFile, Error> {
    while let Some(chunk) = chunks.next().await {
        file.write(
            &chunk.map_err(|error| Error::failed(format!("the result ended early: {error}")))?,
        )?;
    }
    Ok(file)
}
