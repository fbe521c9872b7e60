//! One file under `/in`.

use crate::sources::{self, unreadable::changed};
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_text::Limit;
use pocketmesh_types::{BlobId, limits::SHARED_FILE_BYTES_MAX};
use std::path::{Path, PathBuf};

pub(super) const FILE: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a file under /in",
    remedy: "cut it into several files",
};

/// A file, and its place under `/in`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputFile {
    /// Relative to `/in`.
    pub place: String,
    pub path: PathBuf,
    /// Its length in bytes when it was found. `None` for a blob, and for a pipe, which can be read
    /// only once.
    pub len: Option<u64>,
}

impl InputFile {
    /// Reads the file; fails if its length has changed.
    pub fn read(&self) -> Result<Vec<u8>, Error> {
        if let Some(blob) = blob_of(&self.path) {
            return Err(sources::needs_daemon(blob));
        }
        let bytes = whole_file::read("the input", &self.path, FILE)?;
        match self.len {
            Some(expected) if bytes.len() as u64 != expected => Err(changed(&self.path)),
            _ => Ok(bytes),
        }
    }
}

/// The blob that a source names. A file with the same name goes first.
pub(super) fn blob_of(source: &Path) -> Option<BlobId> {
    source.to_str()?.parse().ok().filter(|_| !source.exists())
}
