//! Excerpts: ranges of stored blobs that can be read and served under their own hashes, without a
//! copy. specs/protocol/blobs.md §2.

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
    time::{Duration, Instant, SystemTime},
};

/// Beyond this much memory, excerpts without a pin are forgotten. It suffices for 1 GiB in large
/// excerpts, or for 16,000 small ones.
const MEMORY_BYTES_MAX: usize = 4 << 20;
/// The memory for each source of an excerpt. *Guess*.
const ENTRY_BYTES: usize = 256;
/// How many old excerpts each new one may look at to make room. All of them may be pinned.
const EVICTION_TRIES: usize = 8;

/// For this long after bytes were hashed, we assume that they are read from the kernel's cache,
/// where a failing disk cannot change them. *Guess*.
const FRESH_FOR: Duration = Duration::from_secs(10);

/// Where an excerpt starts in a source, and when it was found there.
#[derive(Debug, Clone, Copy)]
struct Place {
    start: u64,
    hashed: Instant,
    /// When the file of the source had last been changed.
    modified: Option<SystemTime>,
}

impl Place {
    /// Whether the bytes need not be hashed again, if their file was last changed at `modified`.
    fn is_fresh(&self, modified: Option<SystemTime>, now: Instant) -> bool {
        modified.is_some() && modified == self.modified && now < self.hashed + FRESH_FOR
    }
}

/// An excerpt in one source.
#[derive(Debug)]
pub(super) struct Excerpt {
    source: BlobId,
    place: Place,
    pub(super) len: u64,
    tree: Arc<[u8]>,
}

#[derive(Debug)]
struct Entry {
    /// Where the bytes are in each source. Any one of the sources may be removed.
    places: BTreeMap<BlobId, Place>,
    len: u64,
    tree: Arc<[u8]>,
}

impl Entry {
    fn memory_bytes(&self) -> usize {
        self.places.len() * ENTRY_BYTES + self.tree.len()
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
                places: BTreeMap::new(),
                len: excerpt.len,
                tree: excerpt.tree,
            }
        });
        if entry.places.insert(excerpt.source, excerpt.place).is_none() {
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
        let place = Place {
            start,
            hashed: Instant::now(),
            modified: self.0.files.modified(source),
        };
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
            place,
            len,
            tree,
        };
        self.excerpts().insert(id, excerpt, |id| self.is_pinned(id));
        Ok(id)
    }

    /// Whether `id` was made an [excerpt](Self::excerpt) of `source` so recently that hashing it
    /// again would show nothing new.
    pub fn has_fresh_excerpt(&self, id: BlobId, source: BlobId) -> bool {
        let entry = |excerpts: &Excerpts| excerpts.by_id.get(&id)?.places.get(&source).copied();
        let place = entry(&self.excerpts());
        place.is_some_and(|place| place.is_fresh(self.0.files.modified(source), Instant::now()))
    }

    /// Opens a blob or an excerpt. The limit of the reader is its length.
    pub fn reader(&self, id: BlobId) -> Result<Take<File>, GetError> {
        match self.find_excerpt(id) {
            Some(excerpt) => self.open_range(excerpt.source, excerpt.place.start, excerpt.len),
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
        let (&source, &place) = entry.places.iter().find(|(id, _)| self.contains(**id))?;
        Some(Excerpt {
            source,
            place,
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
        let Excerpt { place, len, .. } = *excerpt;
        let is_fresh = place.is_fresh(file.metadata()?.modified().ok(), Instant::now());
        let data = Shifted {
            file,
            by: place.start,
        };
        let mut encoded = self.buffers().take(tree::encoded_bytes(len, groups));
        let read = tree::encode_unverified(len, groups, data, &excerpt.tree[..], &mut encoded);
        if read.is_ok() && (is_fresh || tree::check(id, len, groups, &encoded, &mut ()).is_ok()) {
            Ok(encoded)
        } else {
            Err(GetError::Missing(id))
        }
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

    fn place() -> Place {
        Place {
            start: 0,
            hashed: Instant::now(),
            modified: Some(SystemTime::UNIX_EPOCH),
        }
    }

    #[test]
    fn a_hash_is_fresh_until_it_is_old_or_its_file_changes() {
        let place = place();
        assert!(place.is_fresh(place.modified, place.hashed + FRESH_FOR / 2));
        assert!(!place.is_fresh(place.modified, place.hashed + FRESH_FOR));
        assert!(!place.is_fresh(Some(SystemTime::now()), place.hashed));
        let unknown = Place {
            modified: None,
            ..place
        };
        assert!(!unknown.is_fresh(None, place.hashed));
    }

    #[test]
    fn the_oldest_excerpts_without_a_pin_are_forgotten() {
        let id = |number: u8| BlobId::of(&[number]);
        let mut excerpts = Excerpts::default();
        for number in 0..10 {
            let tree = vec![0; MEMORY_BYTES_MAX / 3].into();
            let excerpt = Excerpt {
                source: id(99),
                place: place(),
                len: 0,
                tree,
            };
            excerpts.insert(id(number), excerpt, |other| other == id(1));
        }
        let kept = (0..10).filter(|&number| excerpts.by_id.contains_key(&id(number)));
        assert_eq!(kept.collect::<Vec<_>>(), [1, 8, 9]);
    }
}
