//! Inputs on this side of the daemon: found, checked, and then streamed to it.

pub mod checks;
pub mod packs;
pub mod pattern;
pub mod remote;
mod segments;
pub(crate) mod small;
pub(crate) mod unreadable;

use crate::staged::unstaged;
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use pocketmesh_api::blob::{CHUNK_BYTES, PUT_BLOB};
use pocketmesh_api::{ATTACHED_BYTES_MAX, Attached, Blob, Chunks, Client, Failure, Refusal};
use pocketmesh_cli::{outcome::Error, system::whole_file, ui::transfer};
use pocketmesh_inputs::walk::{Links, Walk};
use pocketmesh_text::Limit;
use pocketmesh_types::BlobId;
use pocketmesh_types::limits::SOURCES_PER_JOB_MAX;
use std::fs::Metadata;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
use tokio::io::{AsyncRead, AsyncReadExt};
use unreadable::cannot_read;

/// The room for each name in the request for a job with the most sources.
const NAME_BYTES_MAX: usize = 80;

/// One input for the tasks' standard input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// Standard input of this command.
    Stdin,
    File(PathBuf),
    /// A blob that the daemon or another peer has.
    Blob(BlobId),
}

/// Finds the inputs given with `-i SRC`: `-` is standard input, a folder stands for the files
/// of its [`Walk`], a pattern for all matching files, and a blob's id for that blob.
pub fn inputs(paths: &[PathBuf]) -> Result<Vec<Source>, Error> {
    let mut sources = Vec::new();
    for path in paths {
        find(path, &mut sources)?;
    }
    Ok(sources)
}

fn find(path: &Path, sources: &mut Vec<Source>) -> Result<(), Error> {
    let shown = path.display();
    if path.as_os_str() == "-" {
        if sources.contains(&Source::Stdin) {
            return Err(Error::usage(
                "standard input (`-`) can be read only once: remove the second `-`",
            ));
        }
        sources.push(Source::Stdin);
        return Ok(());
    }
    let before = sources.len();
    match (std::fs::metadata(path), path.to_str()) {
        (Ok(metadata), _) if metadata.is_dir() => {
            walk(path, sources)?;
            if sources.len() == before {
                return Err(empty_folder(path));
            }
        }
        (Ok(_), _) => file(path, sources)?,
        (Err(_), Some(text)) if text.parse::<BlobId>().is_ok() => {
            sources.extend(text.parse().map(Source::Blob))
        }
        (Err(_), Some(text)) if pattern::is_pattern(text) => {
            for path in pattern::files(text)? {
                file(&path, sources)?;
            }
            if sources.len() == before {
                return Err(Error::usage(format!(
                    "no file matches the pattern {shown}: check it with `ls`"
                )));
            }
        }
        (Err(error), _) => return Err(cannot_read(path, &error)),
    }
    Ok(())
}

/// Fails if `path` is a URL. People who know other tools may expect that it is fetched.
pub fn require_local(path: &Path) -> Result<(), Error> {
    let text = path.to_string_lossy();
    let is_url = text.split_once("://").is_some_and(|(scheme, _)| {
        !scheme.is_empty() && scheme.chars().all(|c| c.is_ascii_alphanumeric())
    });
    if !is_url || path.exists() {
        return Ok(());
    }
    Err(Error::usage(format!(
        "{text} is a URL, and nothing is fetched from the web here: download the file first, and \
         name that"
    )))
}

/// Adds the files in a folder and its subfolders, sorted by name.
fn walk(folder: &Path, sources: &mut Vec<Source>) -> Result<(), Error> {
    for entry in Walk::new(folder, Links::Keep) {
        let entry = entry.map_err(|error| cannot_read(&error.path, &error.cause))?;
        if entry.file_type().is_file() {
            file(entry.path(), sources)?;
        } else if entry.path_is_symlink() {
            linked(entry.path(), sources)?;
        }
    }
    Ok(())
}

/// The error for a folder that stands for no file.
pub fn empty_folder(folder: &Path) -> Error {
    Error::usage(format!(
        "there is no file in the folder {}: name another input, or write {} if its files are hidden",
        folder.display(),
        folder.join(".").display()
    ))
}

/// Adds the file at the end of a link. A linked folder may contain the link, so a person has to
/// name it.
fn linked(link: &Path, sources: &mut Vec<Source>) -> Result<(), Error> {
    let target = std::fs::metadata(link).map_err(|error| cannot_read(link, &error))?;
    if target.is_dir() {
        return Err(Error::usage(format!(
            "{} is a symbolic link to a folder: name that folder with an -i of its own, and the \
             files beside the link with theirs",
            link.display()
        )));
    }
    file(link, sources)
}

fn file(path: &Path, sources: &mut Vec<Source>) -> Result<(), Error> {
    if sources.len() == SOURCES_PER_JOB_MAX {
        return Err(Error::usage(format!(
            "the input has more than {SOURCES_PER_JOB_MAX} files: combine some of them"
        )));
    }
    let source = Source::File(path.into());
    let found = std::fs::metadata(path).map_err(|error| cannot_read(path, &error))?;
    if !found.file_type().is_fifo() {
        std::fs::File::open(path).map_err(|error| cannot_read(path, &error))?;
    } else if sources.contains(&source) {
        // Opening a pipe takes its content from the upload, so it is not tried here.
        return Err(Error::usage(format!(
            "the pipe {} can be read only once: save it to a file first",
            path.display()
        )));
    }
    sources.push(source);
    Ok(())
}

/// The length of a file in bytes. `None` if only reading it tells: that holds for pipes, devices,
/// and the files of `/proc` and `/sys`, whose stated length is not that of their content.
pub fn known_len(path: &Path, metadata: &Metadata) -> Option<u64> {
    let is_of_kernel = |real: PathBuf| real.starts_with("/proc") || real.starts_with("/sys");
    // The kernel's files take no space. Resolving the path of each file would cost more than
    // reading a small one.
    let is_known = metadata.is_file()
        && (metadata.blocks() > 0 || !path.canonicalize().is_ok_and(is_of_kernel));
    is_known.then_some(metadata.len())
}

/// Whether the whole names of these sources fit into the request for a job.
pub fn names_fit(sources: &[Source]) -> bool {
    let bytes: usize = sources.iter().map(|source| source.shown().len()).sum();
    bytes <= NAME_BYTES_MAX * SOURCES_PER_JOB_MAX
}

/// Keeps only the end of a name, so that any number of them fits.
pub fn shorten(name: &mut String) {
    name.drain(..name.ceil_char_boundary(name.len().saturating_sub(NAME_BYTES_MAX)));
}

/// Fails if all sources are known to be empty.
pub fn check_not_empty(sources: &[Source]) -> Result<(), Error> {
    if !sources.is_empty() && sources.iter().all(|source| source.len() == Some(0)) {
        Err(empty())
    } else {
        Ok(())
    }
}

/// The error for a blob in a command that asks no daemon.
pub fn needs_daemon(blob: BlobId) -> Error {
    Error::usage(format!(
        "blob {blob} cannot be read without a daemon: name a file"
    ))
}

/// The error for an empty input.
pub fn empty() -> Error {
    Error::usage(Failure::from(Refusal::EmptyInput))
}

impl Source {
    /// The source as the person wrote it.
    pub fn shown(&self) -> String {
        match self {
            Self::Stdin => "-".into(),
            Self::File(path) => unstaged(path)
                .as_ref()
                .unwrap_or(path)
                .display()
                .to_string(),
            Self::Blob(blob) => blob.to_string(),
        }
    }

    /// Whether the daemon or another peer has the source already.
    pub fn is_blob(&self) -> bool {
        matches!(self, Self::Blob(_))
    }

    /// The file's extension, if it has one.
    pub fn extension(&self) -> Option<&str> {
        match self {
            Self::Stdin | Self::Blob(_) => None,
            Self::File(path) => path.extension()?.to_str(),
        }
    }

    /// The length in bytes. `None` for standard input, blobs, pipes and devices.
    #[expect(clippy::len_without_is_empty, reason = "named as in `fs::Metadata`")]
    pub fn len(&self) -> Option<u64> {
        match self {
            Self::Stdin | Self::Blob(_) => None,
            Self::File(path) => std::fs::metadata(path)
                .ok()
                .and_then(|metadata| known_len(path, &metadata)),
        }
    }

    /// The content, if this is a file that is small enough to go with the job. `None` after an
    /// error too, which the upload will report.
    pub fn attached(&self) -> Option<Attached> {
        let Self::File(path) = self else { return None };
        self.len().filter(|&len| len <= ATTACHED_BYTES_MAX)?;
        // The file may have grown since.
        let bytes = std::fs::read(path).ok()?;
        (bytes.len() as u64 <= ATTACHED_BYTES_MAX).then_some(Attached(bytes))
    }

    /// Fails if the source is known to be larger than `limit`.
    pub fn check_len(&self, limit: Limit) -> Result<(), Error> {
        whole_file::check("the input", self.shown(), self.len().unwrap_or(0), limit)
    }

    /// Uploads the source as one blob, for which `limit` has the words. The daemon reads a regular
    /// file itself.
    pub async fn put(
        &self,
        client: &Client,
        bar: &ProgressBar,
        limit: Limit,
    ) -> Result<Blob, Error> {
        if let Self::File(path) = self
            && let Some(len) = self.len()
        {
            whole_file::check("the input", self.shown(), len, limit)?;
            let file = std::fs::File::open(path).map_err(|error| self.cannot_read(&error))?;
            return Ok(transfer::watch_file(bar, &file, client.put_file(&file)).await?);
        }
        let sent = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&sent);
        let chunks = transfer::watch(bar, self.open().await?).inspect_ok(move |chunk| {
            counter.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        });
        let blob = client.call(PUT_BLOB, chunks.boxed()).await;
        // The daemon stops at the limit, but knows neither the name nor a remedy.
        whole_file::check(
            "the input",
            self.shown(),
            sent.load(Ordering::Relaxed),
            limit,
        )?;
        Ok(blob?)
    }

    /// Opens the source for reading.
    pub async fn open(&self) -> Result<Chunks, Error> {
        match self {
            Self::Stdin => Ok(chunks(stdin().map_err(|error| self.cannot_read(&error))?)),
            Self::File(path) => Ok(chunks(
                tokio::fs::File::open(path)
                    .await
                    .map_err(|error| self.cannot_read(&error))?,
            )),
            Self::Blob(blob) => Err(needs_daemon(*blob)),
        }
    }

    /// The error for a source that cannot be read.
    pub fn cannot_read(&self, error: &io::Error) -> Error {
        match self {
            Self::Stdin => Error::failed(format!("cannot read standard input: {error}")),
            Self::File(path) => cannot_read(path, error),
            Self::Blob(blob) => Error::failed(format!("cannot read the blob {blob}: {error}")),
        }
    }
}

/// Standard input as a file, so that a thread of its own reads it.
fn stdin() -> io::Result<tokio::fs::File> {
    let descriptor = io::stdin().as_fd().try_clone_to_owned()?;
    Ok(tokio::fs::File::from_std(std::fs::File::from(descriptor)))
}

/// Reads everything from `reader`, in chunks.
pub fn chunks(reader: impl AsyncRead + Send + Unpin + 'static) -> Chunks {
    stream::try_unfold(reader, |mut reader| async {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        let read = reader.read_buf(&mut chunk).await?;
        Ok((read > 0).then(|| (chunk.into(), reader)))
    })
    .boxed()
}
