//! Gives an error of `pocketmesh-backup` its exit code.

use pocketmesh_backup::Error as BackupError;
use pocketmesh_cli::outcome::Error;

pub fn failure(error: BackupError) -> Error {
    match error {
        BackupError::Daemon(error) => error.into(),
        BackupError::Usage(_) => Error::usage(error),
        _ => Error::failed(error),
    }
}
