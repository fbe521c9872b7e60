//! Excerpts: ranges of stored blobs that can be read and served under their own hashes, without a
//! copy. specs/blobs.md §2.

use super::{CHUNK_BYTES, GetError, Store};
use crate::{
    buffers::Buffer,
    tree::{self, Builder},
};
use bao_tree::io::sync::ReadAt;
use pocketmesh_types::BlobId;
use std::{
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Take},
    ops::Range,
    sync::{Arc, MutexGuard, PoisonError},
};

/// Beyond this much memory, excerpts without a pin are forgotten. It suffices for 1 GiB in large
/// excerpts, or for 16,000 small ones.
const MEMORY_BYTES_MAX: usize = 4 << 20;
/// The memory for each source of an excerpt. *Guess*.
const ENTRY_BYTES: usize = 256;
/// How many old excerpts each new one may look at to make room. All of them may be pinned.
const EVICTION_TRIES: usize = 8;

/// An excerpt in one source.
#[derive(Debug)]
pub(super) struct Excerpt {
    source: BlobId,
    start: u64,
    pub(super) len: u64,
    tree: Arc<[u8]>,
}

#[derive(Debug)]
struct Entry {
    /// Where the bytes start in each source. Any one of the sources may be removed.
    starts: BTreeMap<BlobId, u64>,
    len: u64,
    tree: Arc<[u8]>,
}

impl Entry {
    fn memory_bytes(&self) -> usize {
        self.starts.len() * ENTRY_BYTES + self.tree.len()
    }
}

#[derive(Debug, Default)]
pub(super) struct Excerpts {
    by_id: BTreeMap<BlobId, Entry>,
    /// The next to be forgotten comes first.
    order: VecDeque<BlobId>,
    memory_bytes: usize,
}

impl Excerpts {
    fn insert(&mut self, id: BlobId, excerpt: Excerpt, is_pinned: impl Fn(BlobId) -> bool) {
        for _ in 0..EVICTION_TRIES {
            let is_full = self.memory_bytes > MEMORY_BYTES_MAX;
            let Some(oldest) = self.order.pop_front_if(|_| is_full) else {
                break;
            };
            if is_pinned(oldest) {
                self.order.push_back(oldest);
            } else if let Some(entry) = self.by_id.remove(&oldest) {
                self.memory_bytes -= entry.memory_bytes();
            }
        }
        let entry = self.by_id.entry(id).or_insert_with(|| {
            self.order.push_back(id);
            self.memory_bytes += excerpt.tree.len();
            Entry {
                starts: BTreeMap::new(),
                len: excerpt.len,
                tree: excerpt.tree,
            }
        });
        if entry.starts.insert(excerpt.source, excerpt.start).is_none() {
            self.memory_bytes += ENTRY_BYTES;
        }
    }
}

impl Store {
    /// Hashes `len` bytes of `source`, and makes them available under the returned hash: to other
    /// peers, to [`get`](Self::get) and to [`reader`](Self::reader).
    ///
    /// An excerpt lasts while both it and its source are pinned, but never beyond a restart. So the
    /// store does not [contain](Self::contains) it, and a put or a fetch of the same bytes makes a
    /// blob of them.
    pub fn excerpt(&self, source: BlobId, start: u64, len: u64) -> Result<BlobId, GetError> {
        let mut bytes = BufReader::with_capacity(CHUNK_BYTES, self.open_range(source, start, len)?);
        let mut builder = Builder::new();
        while let count @ 1.. = bytes.fill_buf()?.len() {
            builder.update(bytes.buffer());
            bytes.consume(count);
        }
        let id = builder.finish();
        let tree = builder.take_pairs().into();
        let excerpt = Excerpt {
            source,
            start,
            len,
            tree,
        };
        self.excerpts().insert(id, excerpt, |id| self.is_pinned(id));
        Ok(id)
    }

    /// Opens a blob or an excerpt. The limit of the reader is its length.
    pub fn reader(&self, id: BlobId) -> Result<Take<File>, GetError> {
        match self.find_excerpt(id) {
            Some(excerpt) => self.open_range(excerpt.source, excerpt.start, excerpt.len),
            None => self.open_file(id).map(|(file, len)| file.take(len)),
        }
    }

    /// Opens `len` bytes of a blob. Fails if they go beyond its end.
    pub fn open_range(&self, id: BlobId, start: u64, len: u64) -> Result<Take<File>, GetError> {
        let (mut file, whole) = self.open_file(id)?;
        if start.saturating_add(len) > whole {
            return Err(GetError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        file.seek(SeekFrom::Start(start))?;
        Ok(file.take(len))
    }

    /// The excerpt with this hash, unless there is a blob with it too.
    pub(super) fn find_excerpt(&self, id: BlobId) -> Option<Excerpt> {
        let excerpts = self.excerpts();
        let entry = excerpts.by_id.get(&id).filter(|_| !self.contains(id))?;
        let (&source, &start) = entry.starts.iter().find(|(id, _)| self.contains(**id))?;
        Some(Excerpt {
            source,
            start,
            len: entry.len,
            tree: Arc::clone(&entry.tree),
        })
    }

    /// Encodes groups of an excerpt. They count as missing if the disk has changed them.
    pub(super) fn encode_excerpt(
        &self,
        id: BlobId,
        excerpt: &Excerpt,
        groups: &Range<u32>,
    ) -> Result<Buffer, GetError> {
        let (file, _) = self.open_file(excerpt.source)?;
        let data = Shifted {
            file,
            by: excerpt.start,
        };
        let mut encoded = self
            .buffers()
            .take(tree::encoded_bytes(excerpt.len, groups));
        tree::encode(
            id,
            excerpt.len,
            groups,
            data,
            &excerpt.tree[..],
            &mut encoded,
        )
        .map_err(|_| GetError::Missing(id))?;
        Ok(encoded)
    }

    fn excerpts(&self) -> MutexGuard<'_, Excerpts> {
        self.0
            .excerpts
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// A file without its first bytes.
struct Shifted {
    file: File,
    by: u64,
}

impl ReadAt for Shifted {
    fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(self.by + at, into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_excerpts_without_a_pin_are_forgotten() {
        let id = |number: u8| BlobId::of(&[number]);
        let mut excerpts = Excerpts::default();
        for number in 0..10 {
            let tree = vec![0; MEMORY_BYTES_MAX / 3].into();
            let excerpt = Excerpt {
                source: id(99),
                start: 0,
                len: 0,
                tree,
            };
            excerpts.insert(id(number), excerpt, |other| other == id(1));
        }
        let kept = (0..10).filter(|&number| excerpts.by_id.contains_key(&id(number)));
        assert_eq!(kept.collect::<Vec<_>>(), [1, 8, 9]);
    }
}
