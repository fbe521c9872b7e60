//! Writes the files, links and folders that tasks have left. specs/protocol/sent.md §4.

use futures::{Stream, StreamExt};
use pocketmesh_api::{Chunk, Chunks, Client, TaskFiles, blob::GET_BLOB};
use pocketmesh_cli::{
    format::terminal::one_line,
    outcome::Error,
    output,
    system::fresh_folder::{FreshFolder, NewFile},
};
use pocketmesh_types::Output;
use pocketmesh_types::folder::{Entry, File};
use std::io;
use std::time::{Duration, UNIX_EPOCH};

/// The standard output of all tasks, joined in task order.
pub(super) const STDOUT: &str = "stdout";
/// What single tasks left behind, each in a folder named after its `{index}`: the files from
/// `/out`, and the outputs that the joined one does not show.
pub(super) const TASKS: &str = "tasks";

/// What one line of a job's file list names.
pub fn entries(list: TaskFiles) -> impl Iterator<Item = (String, Entry)> {
    // A worker's clock may be ahead, and make takes a file from the future for newer than all.
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let files = list.files.into_iter().map(move |file| {
        let found = File {
            content: Output {
                id: file.blob,
                len: file.len,
            },
            mode: file.mode,
            modified: file.modified_ns.map(|at| now.min(Duration::from_nanos(at))),
        };
        (file.path, Entry::File(found))
    });
    let links = list.links.into_iter();
    let links = links.map(|link| (link.path, Entry::Link(link.target)));
    let folders = list.folders.into_iter().map(|path| (path, Entry::Folder));
    files.chain(links).chain(folders)
}

/// Writes an entry in the folder `below`, unless it is a link that leads out of that folder. Says
/// whether it did.
pub async fn write(
    client: &Client,
    fresh: &FreshFolder,
    (below, path): (&str, &str),
    entry: &Entry,
) -> Result<bool, Error> {
    match entry {
        Entry::File(File {
            content,
            mode,
            modified,
        }) => {
            let mut new = fresh.create_with(below, path, *mode)?;
            copy(client.call(GET_BLOB, content.id).await?, &mut new).await?;
            if let Some(time) = modified {
                new.set_modified(UNIX_EPOCH + *time)?;
            }
            let len = new.len();
            fresh.close(new)?;
            if len != content.len {
                return Err(Error::failed(format!(
                    "the file {path:?} of the result has {len} bytes instead of {}",
                    content.len
                )));
            }
        }
        Entry::Folder => fresh.create_folder(below, path)?,
        Entry::Link(target) if fresh.create_link(below, path, target)? => {}
        Entry::Link(target) => {
            warn_of_link(path, target);
            return Ok(false);
        }
    }
    Ok(true)
}

/// Says that a link is left out, also with `--quiet`.
pub fn warn_of_link(path: &str, target: &str) {
    output::note(one_line(&format!(
        "warning: left out the link {path:?}, which leads out of the result to {target:?}: let \
         the task copy that file"
    )));
}

/// Fills a file and closes it. Returns its length.
pub async fn save(chunks: Chunks, mut file: NewFile, fresh: &FreshFolder) -> Result<u64, Error> {
    copy(chunks, &mut file).await?;
    let len = file.len();
    fresh.close(file)?;
    Ok(len)
}

pub async fn copy(
    mut chunks: impl Stream<Item = io::Result<Chunk>> + Unpin,
    file: &mut NewFile,
) -> Result<(), Error> {
    while let Some(chunk) = chunks.next().await {
        file.write(&chunk.map_err(ended_early)?)?;
    }
    Ok(())
}

pub fn ended_early(error: impl std::fmt::Display) -> Error {
    Error::failed(format!("the result ended early: {error}"))
}
