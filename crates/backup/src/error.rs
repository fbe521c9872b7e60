//! Why files were not moved.

use pocketmesh_api::ClientError;
use std::io;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The person has to change the command.
    #[error("{0}")]
    Usage(String),
    /// It concerns one file, and the others may still work.
    #[error("{0}")]
    File(String),
    #[error("the disk is full: free some space")]
    DiskFull,
    #[error(transparent)]
    Daemon(#[from] ClientError),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull => Self::DiskFull,
            _ => Self::File(error.to_string()),
        }
    }
}
