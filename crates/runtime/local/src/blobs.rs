//! What a single task reads. It is all in memory, so nothing enters the blob store.

use bytes::Bytes;
use pocketmesh_api::Builtin;
use pocketmesh_sandbox::Blob;
use pocketmesh_types::{BlobId, Output};
use std::{collections::BTreeMap, io};

/// The task's program and files, by their hashes.
#[derive(Default)]
pub struct Blobs(BTreeMap<BlobId, Bytes>);

impl Blobs {
    /// Adds a blob, and returns its hash and length.
    pub fn keep(&mut self, bytes: Vec<u8>) -> Output {
        let content = Output::of(&bytes);
        self.0.insert(content.id, bytes.into());
        content
    }

    /// The blob with this hash.
    pub fn find(&self, id: BlobId) -> Option<&[u8]> {
        self.0.get(&id).map(|bytes| &bytes[..])
    }

    /// Opens a blob or a built-in program for an executor.
    pub fn open(&self, id: BlobId) -> io::Result<Blob> {
        self.0
            .get(&id)
            .map(|bytes| Blob::new(bytes.len() as u64, io::Cursor::new(bytes.clone())))
            .or_else(|| Builtin::with_id(id).map(|builtin| builtin.to_vec().into()))
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}
