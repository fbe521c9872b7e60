//! Reads blobs without the store, for code that must be unable to add any.

use pocketmesh_blobs::store::Inspection;
use pocketmesh_types::BlobId;
use std::fs;

/// The blobs of a data folder, whether its daemon runs or not.
#[derive(Debug)]
pub struct BlobReader(pub(crate) Inspection);

impl BlobReader {
    /// `None` if the blob is missing or damaged. It blocks.
    pub fn read(&self, id: BlobId) -> Option<Vec<u8>> {
        let bytes = fs::read(self.0.path(id)).ok()?;
        (BlobId::of(&bytes) == id).then_some(bytes)
    }
}
