//! Why a backup of the data folder fails.

use pocketmesh_home::KeyError;
use pocketmesh_store::journal;
use std::io;
use std::path::{Path, PathBuf};

/// Why there is no backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(
        "failed to copy {path}: {error}; check the permissions, and the free space for the copy",
        path = .0.display(),
        error = .1
    )]
    Io(PathBuf, #[source] io::Error),
    #[error("{0}; keep your earlier backups, and see `pocketmesh ledger audit`")]
    Journal(#[from] journal::OpenError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("the backup was stopped")]
    Stopped,
}

pub(super) fn at(path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    move |error| BackupError::Io(path.into(), error)
}
