//! Reads the folder of a store that is not open, such as a backup, and changes nothing in it.

use super::files::Files;
use pocketmesh_types::BlobId;
use std::{
    io,
    path::{Path, PathBuf},
};

/// A folder of blobs, for reading.
#[derive(Debug)]
pub struct Inspection(Files);

impl Inspection {
    pub fn of(folder: &Path) -> Self {
        Self(Files::at(folder))
    }

    /// The blobs that have a file.
    pub fn stored(&self) -> io::Result<Vec<BlobId>> {
        Ok(self.0.list()?.iter().map(|found| found.id).collect())
    }

    /// The blobs that the user keeps, with or without a file.
    pub fn kept(&self) -> io::Result<Vec<BlobId>> {
        self.0.list_kept()
    }

    /// Where the file of a blob belongs.
    pub fn path(&self, id: BlobId) -> PathBuf {
        self.0.path(id)
    }

    /// Whether that file matches its hash.
    pub fn is_intact(&self, id: BlobId) -> io::Result<bool> {
        let mut hasher = blake3::Hasher::new();
        hasher.update_reader(self.0.open_blob(id)?)?;
        Ok(hasher.finalize().as_bytes() == id.as_bytes())
    }
}
