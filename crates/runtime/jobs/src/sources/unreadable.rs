//! The messages for an input that cannot be read.

use pocketmesh_cli::outcome::Error;
use std::io;
use std::path::Path;

pub(crate) fn cannot_read(path: &Path, error: &io::Error) -> Error {
    Error::unreadable("the input", path, error)
}

pub(crate) fn changed(path: &Path) -> Error {
    Error::failed(format!(
        "{} changed while it was being read: try again",
        path.display()
    ))
}
