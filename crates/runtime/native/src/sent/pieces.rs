//! The pieces of files that tasks have fetched on demand. They only save a transfer, so they are
//! not synced, no start relies on an earlier one, and a failure to keep one is no error.
//!
//! Each version of a file is one file here, with holes for the missing pieces. Once it has none, it
//! can join a [`Layer`].

use super::{layer::Layer, source::Listed};
use crate::files::{self, BLOCK_BYTES};
use parking_lot::Mutex;
use pocketmesh_types::Hash;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Linking a smaller file for every task would cost more than it saves those that read it. *Guess*.
const LINKED_BYTES_MIN: u64 = 4 << 20;
const LINKED_FILES_MAX: usize = 64;

pub struct Pieces {
    folder: PathBuf,
    kept: Mutex<Kept>,
    /// Each layer has a clone.
    layers: Arc<()>,
}

#[derive(Default)]
struct Kept {
    files: BTreeMap<Hash, Partial>,
    /// Their keys, the oldest first.
    order: VecDeque<Hash>,
    /// Those that may join a layer, the latest first.
    whole: VecDeque<Whole>,
    bytes: u64,
}

#[derive(Default)]
struct Partial {
    /// Where its pieces begin.
    offsets: BTreeSet<u64>,
    bytes: u64,
    /// Each layer that links to it has a clone. Removing it would free nothing meanwhile.
    links: Arc<()>,
}

struct Whole {
    key: Hash,
    place: String,
    version: Hash,
}

impl Pieces {
    pub fn new(folder: PathBuf) -> Self {
        // What stays is never read, and goes with the cache.
        let _ = files::remove(&folder);
        Self {
            folder,
            kept: Mutex::default(),
            layers: Arc::default(),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.kept.lock().bytes
    }

    pub fn layers_in_use(&self) -> usize {
        Arc::strong_count(&self.layers) - 1
    }

    /// Bytes of the piece that begins at `offset`, without its first `skipped` ones.
    pub fn read(&self, key: Hash, offset: u64, skipped: u64, len: usize) -> Option<Vec<u8>> {
        let kept = self.kept.lock();
        kept.files.get(&key)?.offsets.get(&offset)?;
        // Later, the name could be that of a new file, which has a hole there.
        let file = File::open(self.place_of(key)).ok()?;
        drop(kept);
        let mut bytes = vec![0; len];
        file.read_exact_at(&mut bytes, offset + skipped).ok()?;
        Some(bytes)
    }

    /// Adds a piece. The oldest other files go, so that all stay within `limit` bytes.
    pub fn add(&self, key: Hash, file: Listed<'_>, offset: u64, piece: &[u8], limit: u64) {
        let size = (piece.len() as u64).next_multiple_of(BLOCK_BYTES);
        let kept = &mut *self.kept.lock();
        let known = kept.files.get(&key);
        if known.is_some_and(|known| known.offsets.contains(&offset)) {
            return;
        }
        let is_new = known.is_none();
        self.evict(kept, limit.saturating_sub(size), Some(key));
        if kept.bytes + size > limit || self.write(key, is_new, offset, piece).is_err() {
            return;
        }
        if is_new {
            kept.order.push_back(key);
        }
        kept.bytes += size;
        let partial = kept.files.entry(key).or_default();
        partial.offsets.insert(offset);
        partial.bytes += size;
        if partial.bytes >= file.len && file.len >= LINKED_BYTES_MIN && file.version.is_settled {
            kept.whole.retain(|older| older.place != file.place);
            kept.whole.push_front(Whole {
                key,
                place: file.place.into(),
                version: file.version.id,
            });
            kept.whole.truncate(LINKED_FILES_MAX);
        }
    }

    /// A new folder in `parent` with the whole files that a task may read, up to so many bytes.
    /// `None` if there are none.
    pub fn layer(
        &self,
        parent: &Path,
        may_read: impl Fn(&str) -> bool,
        mut bytes: u64,
    ) -> io::Result<Option<Layer>> {
        let kept = self.kept.lock();
        let mut layer = None;
        for whole in kept.whole.iter().filter(|whole| may_read(&whole.place)) {
            let partial = kept.files.get(&whole.key);
            let Some(partial) = partial.filter(|partial| partial.bytes <= bytes) else {
                continue;
            };
            bytes -= partial.bytes;
            let layer = match &mut layer {
                Some(layer) => layer,
                None => layer.insert(Layer::new(parent, Arc::clone(&self.layers))?),
            };
            let file = self.place_of(whole.key);
            layer.link(&whole.place, whole.version, &file, &partial.links)?;
        }
        Ok(layer)
    }

    /// Removes all that is in no layer.
    pub fn clear(&self) {
        self.evict(&mut self.kept.lock(), 0, None);
    }

    /// Removes all.
    pub fn remove(&self) -> io::Result<()> {
        let mut kept = self.kept.lock();
        *kept = Kept::default();
        files::remove(&self.folder)
    }

    /// Removes the oldest files until at most so many bytes are left, or none that may go.
    fn evict(&self, kept: &mut Kept, bytes_max: u64, spared: Option<Hash>) {
        let mut position = 0;
        while kept.bytes > bytes_max
            && let Some(&key) = kept.order.get(position)
        {
            let partial = &kept.files[&key];
            if Some(key) == spared || Arc::strong_count(&partial.links) > 1 {
                position += 1;
                continue;
            }
            let _ = fs::remove_file(self.place_of(key));
            kept.bytes -= partial.bytes;
            kept.files.remove(&key);
            kept.order.remove(position);
            kept.whole.retain(|whole| whole.key != key);
        }
    }

    fn write(&self, key: Hash, is_new: bool, offset: u64, piece: &[u8]) -> io::Result<()> {
        let path = self.place_of(key);
        if !is_new {
            // If it has vanished, a new one would have holes in place of the known pieces.
            let file = File::options().write(true).open(path)?;
            return file.write_all_at(piece, offset);
        }
        // Not the folders above: a cache that has been removed stays so.
        let _ = fs::create_dir(&self.folder);
        let written = File::create_new(&path).and_then(|file| file.write_all_at(piece, offset));
        written.inspect_err(|_| drop(fs::remove_file(&path)))
    }

    fn place_of(&self, key: Hash) -> PathBuf {
        self.folder.join(key.to_string())
    }
}
