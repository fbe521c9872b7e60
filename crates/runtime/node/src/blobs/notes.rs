//! Keeps the blob store's notes in sled. They may be lost: the store writes them again as blobs are
//! used.

use pocketmesh_blobs::store::Notes;
use pocketmesh_store::index::{Tree, UseError};
use std::fmt;

/// The name of their tree in the index.
pub const TREE: &str = "blobs";

/// The blob store's notes, kept in a tree of the index.
pub struct IndexNotes(pub Tree);

impl fmt::Debug for IndexNotes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IndexNotes")
    }
}

impl Notes for IndexNotes {
    fn all(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.0.scan_prefix(b"").map_while(Result::ok).collect()
    }

    fn set(&self, key: &[u8], value: &[u8]) {
        log_failure(self.0.put(key, value));
    }

    fn unset(&self, key: &[u8]) {
        log_failure(self.0.remove(key));
    }
}

fn log_failure(result: Result<(), UseError>) {
    if let Err(error) = result {
        tracing::debug!(%error, "failed to save a note about a blob");
    }
}
