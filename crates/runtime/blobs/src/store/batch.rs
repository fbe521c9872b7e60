//! Stores many small blobs with one sync. specs/protocol/blobs.md §2.

use super::{GetError, Hold, PutError, Store};
use pocketmesh_types::BlobId;
use std::io;

/// So many blobs are synced one by one, which does not wait for the writes of other programs.
/// *Guess*.
const SYNCED_APART_MAX: usize = 8;

impl Store {
    /// Like [`put_durable`](Self::put_durable) for each of `contents`. After a failure, some of them
    /// may be here as refetchable blobs.
    pub fn put_all_durable(&self, contents: &[&[u8]]) -> Result<Vec<BlobId>, PutError> {
        let file_system = self.0.files.file_system();
        // The later blobs must not evict the earlier ones.
        let hold = Hold::new(self);
        let mut ids = Vec::new();
        for bytes in contents {
            let id = BlobId::of(bytes);
            hold.add(id);
            // An intact file stays, because a record may rely on it and the new one is not synced.
            if self.reuse(id).is_none() || !self.is_intact(id)? {
                self.put(bytes)?;
            }
            self.spare(id);
            ids.push(id);
        }
        let unsynced = Vec::from_iter(ids.iter().copied().filter(|&id| !self.is_durable(id)));
        match file_system.filter(|_| unsynced.len() > SYNCED_APART_MAX) {
            Some(file_system) => {
                file_system.sync()?;
                for id in unsynced {
                    self.catalogue().mark_durable(id);
                    self.note(id);
                }
            }
            None => {
                for id in unsynced {
                    self.sync(id).map_err(io::Error::from)?;
                }
            }
        }
        Ok(ids)
    }

    /// A damaged blob is moved aside.
    fn is_intact(&self, id: BlobId) -> io::Result<bool> {
        match self.verify(id) {
            Err(GetError::Io(error)) => Err(error),
            verified => Ok(verified.is_ok()),
        }
    }
}
