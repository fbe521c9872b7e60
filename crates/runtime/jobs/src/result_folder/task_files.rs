//! Writes the files, links and folders that tasks have left. specs/protocol/sent.md §4.

use futures::{Stream, StreamExt};
use pocketmesh_api::blob::{Batch, BatchSize, GET_BLOB, GET_BLOBS};
use pocketmesh_api::{Chunk, Chunks, Client, TaskFiles, pack::SMALL_FILE_BYTES_MAX};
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

/// Writes entries to a folder. Small files wait until a batch of them is worth a request, so they
/// are there only after [`finish`](Self::finish).
pub struct EntryWriter<'a> {
    client: &'a Client,
    fresh: &'a FreshFolder,
    waiting: Vec<Placed>,
    size: BatchSize,
}

/// A file at `path` in the folder `below`.
struct Placed {
    below: String,
    path: String,
    file: File,
}

impl<'a> EntryWriter<'a> {
    pub fn new(client: &'a Client, fresh: &'a FreshFolder) -> Self {
        Self {
            client,
            fresh,
            waiting: Vec::new(),
            size: BatchSize::default(),
        }
    }

    /// Takes an entry for the folder `below`, unless it is a link that leads out of that folder.
    /// Says whether it did.
    pub async fn write(
        &mut self,
        (below, path): (&str, &str),
        entry: &Entry,
    ) -> Result<bool, Error> {
        match entry {
            Entry::File(file) => {
                let placed = Placed {
                    below: below.into(),
                    path: path.into(),
                    file: *file,
                };
                self.write_file(placed).await?;
            }
            Entry::Folder => self.fresh.create_folder(below, path)?,
            Entry::Link(target) if self.fresh.create_link(below, path, target)? => {}
            Entry::Link(target) => {
                warn_of_link(path, target);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes the files that wait.
    pub async fn finish(mut self) -> Result<(), Error> {
        self.write_waiting().await
    }

    async fn write_file(&mut self, placed: Placed) -> Result<(), Error> {
        let Output { id, len } = placed.file.content;
        if len > SMALL_FILE_BYTES_MAX {
            let mut new = placed.create(self.fresh)?;
            copy(self.client.call(GET_BLOB, id).await?, &mut new).await?;
            return placed.close(new, self.fresh);
        }
        if !self.size.has_room(len) {
            self.write_waiting().await?;
        }
        self.size.add(len);
        self.waiting.push(placed);
        Ok(())
    }

    async fn write_waiting(&mut self) -> Result<(), Error> {
        let waiting = std::mem::take(&mut self.waiting);
        self.size = BatchSize::default();
        if waiting.is_empty() {
            return Ok(());
        }
        let ids = Vec::from_iter(waiting.iter().map(|placed| placed.file.content.id));
        let chunks = self.client.call(GET_BLOBS, &ids).await?;
        let batch = Batch::receive(chunks).await.map_err(Error::failed)?;
        let contents = batch.blobs().map_err(Error::failed)?;
        if contents.len() != waiting.len() {
            return Err(ended_early("files are missing"));
        }
        for (placed, bytes) in waiting.iter().zip(contents) {
            let mut new = placed.create(self.fresh)?;
            new.write(bytes)?;
            placed.close(new, self.fresh)?;
        }
        Ok(())
    }
}

impl Placed {
    fn create(&self, fresh: &FreshFolder) -> Result<NewFile, Error> {
        fresh.create_with(&self.below, &self.path, self.file.mode)
    }

    fn close(&self, new: NewFile, fresh: &FreshFolder) -> Result<(), Error> {
        if new.len() != self.file.content.len {
            return Err(Error::failed(format!(
                "the file {:?} of the result has {} bytes instead of {}",
                self.path,
                new.len(),
                self.file.content.len
            )));
        }
        if let Some(time) = self.file.modified {
            new.set_modified(UNIX_EPOCH + time)?;
        }
        fresh.close(new)
    }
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
