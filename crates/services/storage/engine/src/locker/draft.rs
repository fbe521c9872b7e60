//! Bytes on their way into a locker, before they have a path.

use super::{
    Locker,
    chunks::{self, CHUNK_BYTES_MAX, ChunkId, Location},
    index::Index,
    spool::Spool,
};
use crate::{
    Result,
    format::commit::{Change, Entry, Extent},
};
use md5::{Digest, Md5};
use pocketmesh_io::blocking;
use pocketmesh_types::limits;
use std::{mem, sync::Arc};

/// Written bytes that no file uses yet. Only chunks that the locker lacks go to the spool.
///
/// A draft keeps its packs from being dropped, so it must live until an entry has its extents.
pub struct Draft {
    locker: Arc<Locker>,
    /// The bytes after the last whole chunk.
    buffer: Vec<u8>,
    md5: Md5,
    /// Has the extents of the bytes before `buffer`.
    stored: Entry,
    /// Its chunks that no change has listed yet.
    unlisted: Vec<(ChunkId, Extent)>,
    /// Whether the sender still has the bytes if the keepers turn out to have lost them.
    can_send_again: bool,
}

impl Draft {
    pub fn new(locker: &Arc<Locker>) -> Self {
        Self {
            locker: Arc::clone(locker),
            buffer: Vec::new(),
            md5: Md5::new(),
            stored: Entry::default(),
            unlisted: Vec::new(),
            can_send_again: false,
        }
    }

    /// A draft that also relies on chunks whose keepers are silent.
    pub(super) fn of_local_files(locker: &Arc<Locker>) -> Self {
        let mut draft = Self::new(locker);
        draft.can_send_again = true;
        draft
    }

    /// Appends a whole file, and gives `entry` its extents and its ETag. It blocks.
    pub(super) fn add_file(&mut self, entry: Entry, bytes: &[u8]) -> Result<Entry> {
        let earlier = mem::take(&mut self.stored.extents);
        let stored = self.store(chunks::cut(bytes, true));
        let extents = mem::replace(&mut self.stored.extents, earlier);
        self.stored.extents.extend(&extents);
        stored.map(|_| Entry {
            extents,
            etag: hex::encode(Md5::digest(bytes)),
            ..entry
        })
    }

    /// A finished draft of whole chunks of zeros. Only one of them is cut and hashed.
    pub(super) async fn of_zeros(
        locker: &Arc<Locker>,
        len: u64,
        etag: &'static str,
    ) -> Result<(Self, Entry)> {
        locker.wait_for_room().await?;
        let mut draft = Self::of_local_files(locker);
        blocking(move || {
            draft.store([&*vec![0; CHUNK_BYTES_MAX]].into_iter())?;
            draft.sync()?;
            let entry = Entry {
                extents: draft.stored.extents.repeat(len as usize / CHUNK_BYTES_MAX),
                etag: etag.into(),
                ..Entry::default()
            };
            Ok((draft, entry))
        })
        .await
    }

    /// Appends bytes that the locker has.
    pub(super) fn hold(&mut self, index: &mut Index, extents: &[Extent]) {
        index.hold(extents);
        extents.iter().for_each(|&extent| self.stored.push(extent));
    }

    /// Makes its whole chunks durable. It blocks.
    pub(super) fn sync(&self) -> Result<()> {
        let files = self.locker.spool.lock().files(&self.stored.extents)?;
        files.iter().try_for_each(|it| self.locker.sync_file(it))
    }

    /// Appends bytes. It waits while the backlog for the keepers is too large.
    pub async fn write(mut self, bytes: &[u8]) -> Result<Self> {
        let is_full = self.buffer.len() + bytes.len() >= CHUNK_BYTES_MAX;
        if self.buffer.is_empty() || is_full {
            self.locker.wait_for_room().await?;
        }
        self.buffer.extend_from_slice(bytes);
        if !is_full {
            return Ok(self);
        }
        blocking(move || {
            let mut buffer = mem::take(&mut self.buffer);
            let taken = self.store(chunks::cut(&buffer, false))?;
            self.md5.update(&buffer[..taken]);
            buffer.drain(..taken);
            self.buffer = buffer;
            Ok(self)
        })
        .await
    }

    /// Appends a new copy of one chunk, for a compaction.
    pub(super) async fn rewrite(mut self, chunk: Vec<u8>) -> Result<Self> {
        self.locker.wait_for_room().await?;
        blocking(move || {
            let locker = Arc::clone(&self.locker);
            let id = locker.keys.content.chunk_id(&chunk);
            self.append(&mut locker.spool.lock(), id, &chunk)?;
            Ok(self)
        })
        .await
    }

    /// Returns the length of the chunks.
    fn store<'a>(&mut self, chunks: impl Iterator<Item = &'a [u8]>) -> Result<usize> {
        let locker = Arc::clone(&self.locker);
        let chunks: Vec<_> = chunks
            .map(|chunk| (locker.keys.content.chunk_id(chunk), chunk))
            .collect();
        let mut spool = locker.spool.lock();
        for &(id, chunk) in &chunks {
            if !self.share(&spool, id) {
                self.append(&mut spool, id, chunk)?;
            }
        }
        Ok(chunks.iter().map(|(_, chunk)| chunk.len()).sum())
    }

    /// Uses the locker's copy of a chunk, if it has one that a new file can rely on.
    fn share(&mut self, spool: &Spool, id: ChunkId) -> bool {
        let tenancy = &self.locker.tenancy;
        let mut state = tenancy.state();
        let Some(Location { extent, is_listed }) = state.index.chunks.get(&id) else {
            return false;
        };
        let Extent(pack, ..) = extent;
        // Keepers may delete a pack that nothing uses before they hear of its new use.
        let is_rented = state
            .packs
            .get(&pack)
            .is_some_and(|it| it.dropped.is_none());
        let will_stay = state.index.live(pack) > 0 || (is_rented && state.index.is_used(pack));
        let is_whole = || spool.has(pack) || tenancy.census.is_confirmed(&state, pack);
        let is_unknown = || {
            let named = state.packs.get(&pack);
            named.is_some_and(|it| tenancy.census.copies(&state, it).lacks_answers())
        };
        if !(will_stay && (is_whole() || (self.can_send_again && is_unknown()))) {
            return false;
        }
        state.index.hold(&[extent]);
        self.stored.push(extent);
        // The draft that wrote the chunk may never finish.
        self.unlisted.extend((!is_listed).then_some((id, extent)));
        true
    }

    fn append(&mut self, spool: &mut Spool, id: ChunkId, chunk: &[u8]) -> Result<()> {
        let tenancy = &self.locker.tenancy;
        let needed = tenancy
            .state()
            .papers
            .sets()
            .last()
            .map_or(1, |set| set.needed);
        let capacity = needed as u64 * limits::SHARD_BYTES_MAX;
        let extent = spool.append(chunk, capacity, &*tenancy.links.host)?;
        self.locker.on_spooled(spool);
        let index = &mut tenancy.state().index;
        index.hold(&[extent]);
        let is_listed = false;
        index.chunks.insert(id, Location { extent, is_listed });
        self.stored.push(extent);
        self.unlisted.push((id, extent));
        Ok(())
    }

    /// Makes the bytes durable, and returns an entry for them.
    pub async fn finish(self) -> Result<(Self, Entry)> {
        let (draft, entry, _) = self.finish_before(Vec::new()).await?;
        Ok((draft, entry))
    }

    /// Finishes a part of a file, and also returns the draft of the next part, which begins with
    /// `ahead`. The last chunk reaches into these bytes. If parts ended chunks, one inserted byte
    /// would change the chunks at the end of every later part.
    pub(super) async fn finish_before(mut self, ahead: Vec<u8>) -> Result<(Self, Entry, Self)> {
        blocking(move || {
            let mut buffer = mem::take(&mut self.buffer);
            self.md5.update(&buffer);
            let own = buffer.len();
            let size = self.stored.size() + own as u64;
            buffer.extend(ahead);
            let mut taken = 0;
            while taken < own {
                taken += self.store(chunks::cut(&buffer[taken..], true).take(1))?;
            }
            self.sync()?;
            let entry = Entry {
                extents: self.stored.slice(0..size),
                etag: hex::encode(self.md5.clone().finalize()),
                ..Entry::default()
            };

            let mut next = Self::new(&self.locker);
            next.can_send_again = self.can_send_again;
            next.stored.extents = self.stored.slice(size..u64::MAX);
            self.locker.tenancy.state().index.hold(&next.stored.extents);
            next.md5.update(&buffer[own..taken]);
            next.buffer = buffer[taken..].to_vec();
            Ok((self, entry, next))
        })
        .await
    }

    /// The changes that let later drafts find the chunks of this finished one.
    pub(super) fn lists(&self) -> Vec<Change> {
        chunks::lists(self.unlisted.iter().copied())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.locker
            .tenancy
            .state()
            .index
            .release(&self.stored.extents);
    }
}
