//! The blobs that are being fetched. Other fetchers may wait for them.

use super::Store;
use pocketmesh_types::{BlobId, Output};
use std::sync::{MutexGuard, PoisonError};

/// Marks a blob as expected, until it is dropped.
pub struct Expected {
    store: Store,
    blob: Output,
}

impl Store {
    pub(crate) fn await_blob(&self, blob: Output) -> Expected {
        self.expected().push(blob);
        Expected {
            store: self.clone(),
            blob,
        }
    }

    /// The length of a blob, if a fetch of it is running.
    pub(super) fn expected_len(&self, id: BlobId) -> Option<u64> {
        self.expected()
            .iter()
            .find(|blob| blob.id == id)
            .map(|blob| blob.len)
    }

    fn expected(&self) -> MutexGuard<'_, Vec<Output>> {
        self.0
            .expected
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Expected {
    fn drop(&mut self) {
        let mut expected = self.store.expected();
        if let Some(at) = expected.iter().position(|blob| *blob == self.blob) {
            expected.swap_remove(at);
        }
    }
}
