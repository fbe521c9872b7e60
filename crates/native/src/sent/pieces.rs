//! The pieces of files that tasks have fetched on demand. They only save a transfer, so they are
//! not synced, no start relies on an earlier one, and a failure to keep one is no error.

use crate::files::{self, BLOCK_BYTES};
use parking_lot::Mutex;
use pocketmesh_types::Hash;
use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::PathBuf,
};

pub struct Pieces {
    folder: PathBuf,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    keys: BTreeSet<Hash>,
    /// The same with their sizes, the oldest first.
    order: VecDeque<(Hash, u64)>,
    bytes: u64,
}

impl Pieces {
    pub fn new(folder: PathBuf) -> Self {
        // What stays is never read, and goes with the next `clear`.
        let _ = files::remove(&folder);
        Self {
            folder,
            kept: Mutex::default(),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.kept.lock().bytes
    }

    pub fn read(&self, key: Hash, offset: u64, len: usize) -> Option<Vec<u8>> {
        self.kept.lock().keys.get(&key)?;
        let mut bytes = vec![0; len];
        let file = File::open(self.place_of(key)).ok()?;
        file.read_exact_at(&mut bytes, offset).ok()?;
        Some(bytes)
    }

    /// Adds a piece. The oldest ones go, so that all stay within `limit` bytes.
    pub fn add(&self, key: Hash, piece: &[u8], limit: u64) {
        let size = (piece.len() as u64).next_multiple_of(BLOCK_BYTES);
        let mut kept = self.kept.lock();
        if size > limit || kept.keys.contains(&key) {
            return;
        }
        while kept.bytes + size > limit
            && let Some((oldest, size)) = kept.order.pop_front()
        {
            let _ = fs::remove_file(self.place_of(oldest));
            kept.keys.remove(&oldest);
            kept.bytes -= size;
        }
        // Not the folders above: a cache that has been removed stays so.
        let _ = fs::create_dir(&self.folder);
        if fs::write(self.place_of(key), piece).is_ok() {
            kept.keys.insert(key);
            kept.order.push_back((key, size));
            kept.bytes += size;
        } else {
            let _ = fs::remove_file(self.place_of(key));
        }
    }

    pub fn clear(&self) -> io::Result<()> {
        let mut kept = self.kept.lock();
        *kept = Kept::default();
        files::remove(&self.folder)
    }

    fn place_of(&self, key: Hash) -> PathBuf {
        self.folder.join(key.to_string())
    }
}
