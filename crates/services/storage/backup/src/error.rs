//! Why files were not moved.

use pocketmesh_api::ClientError;
use pocketmesh_inputs::patterns::PatternError;
use std::{io, path::PathBuf};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Usage(#[from] Usage),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot read {}: {cause}", place.display())]
    Source { place: PathBuf, cause: io::Error },
    #[error("the disk is full: free some space")]
    DiskFull,
    #[error(transparent)]
    Daemon(#[from] ClientError),
}

/// The person has to change the command.
#[derive(Debug, thiserror::Error)]
pub enum Usage {
    #[error("{0} is not a valid path: leave out `.`, `..` and doubled slashes")]
    InvalidPath(String),
    #[error("{} is a peer's data, or neither a file nor a folder: name another", .0.display())]
    InvalidSource(PathBuf),
    #[error("{0} is another file here: put each by itself, or write storage:{0}")]
    SecondFile(String),
    #[error("{0} is a stored file: name another path")]
    StoredFile(String),
    #[error("the folder is empty: mount its disk, or use `storage rm -r`")]
    EmptySource,
    #[error(transparent)]
    Pattern(PatternError),
    #[error(
        "snapshot {id} has no {path}: `pocketmesh storage ls -r --snapshot {id}` shows what it has"
    )]
    NotInSnapshot { path: String, id: String },
    #[error(
        "nothing {} stored as {path}: `pocketmesh storage ls --versions` shows the times for --at, \
         and `pocketmesh storage snapshots` the runs of backups",
        if *.is_past { "was at that time" } else { "is" }
    )]
    NotStored { path: String, is_past: bool },
}

/// It concerns one file, and the others may still work. The report names its stored path.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error(transparent)]
    Io(io::Error),
    /// With the words of the daemon.
    #[error("{0}")]
    Download(String),
    #[error("{} exists and differs; name another target, or replace files with --force", .0.display())]
    Differs(PathBuf),
    #[error(
        "it was written twice, and does not read back with its stored checksum; check the \
         target's disk, or name another target"
    )]
    Corrupted,
    #[error("it would corrupt any other state of its database")]
    ForeignLog,
    #[error("the file system refuses this name ({0}); fetch it by itself, to another target")]
    RefusedName(#[source] io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull => Self::DiskFull,
            _ => FileError::Io(error).into(),
        }
    }
}
