//! Short blobs without a file, whose owners keep them durable elsewhere. specs/protocol/blobs.md §2.
//!
//! They can be read like any other blob. But the store does not [contain](Store::contains) them, so
//! they never take the place of a put or a fetch, and nobody comes to rely on them by accident.

use super::{GetError, PutError, Store};
use pocketmesh_types::{BlobId, Hash};
use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    fs::File,
    io,
    os::unix::fs::FileExt,
    sync::{Arc, MutexGuard, PoisonError},
};

/// The longest blob that a put leaves in memory: one block of a disk.
const MEMORY_BLOB_BYTES_MAX: usize = 4 << 10;
/// A blob that has found no owner after so many further puts gets a file. *Guess*.
const RECENT_MAX: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Memory {
    blobs: BTreeMap<BlobId, Shared>,
    owned: BTreeMap<Hash, Vec<BlobId>>,
    /// The latest puts, the oldest first.
    recent: VecDeque<BlobId>,
}

#[derive(Debug)]
struct Shared {
    bytes: Arc<[u8]>,
    /// How often `owned` and `recent` list the blob.
    mentions: usize,
}

impl Memory {
    fn add(&mut self, id: BlobId, bytes: &[u8]) {
        let shared = self.blobs.entry(id).or_insert_with(|| Shared {
            bytes: bytes.into(),
            mentions: 0,
        });
        shared.mentions += 1;
    }

    fn release(&mut self, id: BlobId) {
        if let Entry::Occupied(mut shared) = self.blobs.entry(id) {
            shared.get_mut().mentions -= 1;
            if shared.get().mentions == 0 {
                shared.remove();
            }
        }
    }
}

impl Store {
    /// Like [`put`](Self::put), but writes no file for a short blob that soon finds an
    /// [owner](Self::keep_in_memory). Such a blob ends with the process, unless it is
    /// [synced](Self::sync).
    pub fn put_in_memory(&self, bytes: &[u8]) -> Result<BlobId, PutError> {
        if bytes.len() > MEMORY_BLOB_BYTES_MAX {
            return self.put(bytes);
        }
        let id = BlobId::of(bytes);
        if self.contains(id) {
            // The caller may rely on that file, so it must be sound.
            return self.put(bytes);
        }
        let mut memory = self.memory();
        memory.add(id, bytes);
        memory.recent.push_back(id);
        let is_full = memory.recent.len() > RECENT_MAX;
        let oldest = memory.recent.pop_front_if(|_| is_full);
        drop(memory);
        oldest.map_or(Ok(()), |oldest| self.retire(oldest))?;
        Ok(id)
    }

    /// Ends the time in memory that a put has granted. Its caller may still be on the way.
    fn retire(&self, id: BlobId) -> Result<(), PutError> {
        let mut memory = self.memory();
        let last = memory.blobs.get(&id).filter(|shared| shared.mentions == 1);
        let Some(bytes) = last.map(|shared| Arc::clone(&shared.bytes)) else {
            memory.release(id);
            return Ok(());
        };
        drop(memory);
        let written = self.put(&bytes);
        self.memory().release(id);
        written.map(drop)
    }

    /// Keeps these bytes readable under their hash until [`forget_in_memory`](Self::forget_in_memory).
    /// They do not count towards the quota. Never touches the disk.
    pub fn keep_in_memory(&self, bytes: &[u8], owner: Hash) {
        let id = BlobId::of(bytes);
        let mut memory = self.memory();
        memory.add(id, bytes);
        memory.owned.entry(owner).or_default().push(id);
    }

    /// Gives up all that an owner keeps in memory.
    pub fn forget_in_memory(&self, owner: Hash) {
        let mut memory = self.memory();
        for id in memory.owned.remove(&owner).unwrap_or_default() {
            memory.release(id);
        }
    }

    /// Like [`len`](Self::len), but also for a blob in memory.
    pub fn readable_len(&self, id: BlobId) -> Option<u64> {
        // A blob leaves the memory after it has got its file, so this order misses none.
        let in_memory = self.in_memory(id).map(|bytes| bytes.len() as u64);
        in_memory.or_else(|| self.len(id))
    }

    pub(super) fn in_memory(&self, id: BlobId) -> Option<Arc<[u8]>> {
        let memory = self.memory();
        memory.blobs.get(&id).map(|blob| Arc::clone(&blob.bytes))
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.0.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file without a name that has these bytes, and its length. So readers need no second way.
pub(super) fn as_file(bytes: &[u8]) -> Result<(File, u64), GetError> {
    let file = nameless_file()?;
    file.write_all_at(bytes, 0)?;
    Ok((file, bytes.len() as u64))
}

#[cfg(target_os = "linux")]
fn nameless_file() -> io::Result<File> {
    use rustix::fs::{MemfdFlags, memfd_create};
    Ok(memfd_create("pocketmesh-blob", MemfdFlags::CLOEXEC)?.into())
}

#[cfg(not(target_os = "linux"))]
fn nameless_file() -> io::Result<File> {
    tempfile::tempfile()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Inspection;

    #[test]
    fn a_blob_lasts_as_long_as_its_owners_and_one_without_any_gets_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path(), 1 << 20).unwrap();
        let files = || Inspection::of(folder.path()).stored().unwrap();
        let [first, second] = [Hash::of(b"one"), Hash::of(b"two")];
        let owned = store.put_in_memory(b"owned").unwrap();
        let unowned = store.put_in_memory(b"unowned").unwrap();
        store.keep_in_memory(b"owned", first);
        store.keep_in_memory(b"owned", second);
        assert!(files().is_empty());
        assert!(!store.contains(owned));
        assert_eq!(store.readable_len(owned), Some(5));

        for _ in 0..RECENT_MAX {
            store.put_in_memory(b"a later one").unwrap();
        }
        assert_eq!(files(), [unowned]);
        store.forget_in_memory(first);
        let (file, _) = store.open_file(owned).unwrap();
        assert_eq!(io::read_to_string(file).unwrap(), "owned");
        store.forget_in_memory(second);
        assert_eq!(store.readable_len(owned), None);

        let synced = store.put_in_memory(b"synced").unwrap();
        store.sync(synced).unwrap();
        assert!(store.is_durable(synced));
        assert!(files().contains(&synced));
    }
}
