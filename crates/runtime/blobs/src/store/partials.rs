//! The part of the store for blobs that are only partly fetched.

use super::{
    Durability, GetError, PutError, Store,
    catalogue::{Entry, quota_cost},
    partial::Partial,
};
use pocketmesh_types::BlobId;
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    os::unix::fs::FileExt,
    sync::{Arc, MutexGuard, PoisonError},
};

/// Unfinished blobs that are kept. Each has three open files.
const PARTIALS_MAX: usize = 32;

/// Unfinished blobs by hash, each with a counter that orders them by last use.
pub type Partials = BTreeMap<BlobId, (Arc<Partial>, u64)>;

impl Store {
    /// The unfinished blob `id` of `len` bytes, created if necessary. Space for the whole blob is
    /// reserved at once.
    pub(crate) fn partial(&self, id: BlobId, len: u64) -> Result<Arc<Partial>, PutError> {
        let mut partials = self.partials();
        let now = partials.values().map(|&(_, used)| used).max().unwrap_or(0) + 1;
        match partials.get_mut(&id) {
            Some((partial, used)) if partial.len() == len => {
                *used = now;
                return Ok(Arc::clone(partial));
            }
            Some((partial, _)) if is_busy(partial) => {
                return Err(
                    io::Error::other("it is already being fetched with another length").into(),
                );
            }
            Some(_) => self.drop_partial(&mut partials, id)?,
            None => {}
        }
        if partials.len() >= PARTIALS_MAX {
            self.discard_idle(&mut partials)?;
        }
        self.reserve_with(&mut partials, quota_cost(len))?;
        let created = Partial::create(&self.0.files.partial_path(id), id, len);
        let partial = Arc::new(created.inspect_err(|_| {
            self.catalogue().release(quota_cost(len));
            // Report the first error, not that of the cleanup.
            let _ = self.0.files.remove_partial(id);
        })?);
        partials.insert(id, (Arc::clone(&partial), now));
        Ok(partial)
    }

    /// The unfinished blob `id`, if there is one.
    pub(crate) fn existing_partial(&self, id: BlobId) -> Option<Arc<Partial>> {
        self.partials()
            .get(&id)
            .map(|(partial, _)| Arc::clone(partial))
    }

    /// The hash, length and available bytes of each unfinished blob.
    pub(super) fn unfinished(&self) -> Vec<(BlobId, u64, u64)> {
        self.partials()
            .iter()
            .map(|(id, (partial, _))| (*id, partial.len(), partial.held_bytes()))
            .collect()
    }

    /// The available bytes of a blob and its length, or `None` if there is nothing of it.
    pub fn held(&self, id: BlobId) -> Option<(u64, u64)> {
        match self.len(id) {
            Some(len) => Some((len, len)),
            None => self
                .existing_partial(id)
                .map(|partial| (partial.held_bytes(), partial.len())),
        }
    }

    /// Reads a range of a blob. For an unfinished blob the range must have been fetched and
    /// verified. The result is held in memory, so read at most a part at a time.
    pub fn read_range(&self, id: BlobId, bytes: Range<u64>) -> Result<Vec<u8>, GetError> {
        if !self.contains(id)
            && let Some(partial) = self.existing_partial(id)
        {
            return partial.read(bytes)?.ok_or(GetError::Missing(id));
        }
        let (file, len) = self.open_file(id)?;
        if bytes.start > bytes.end || bytes.end > len {
            return Err(GetError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        let mut read = vec![0; usize::try_from(bytes.end - bytes.start).map_err(io::Error::other)?];
        file.read_exact_at(&mut read, bytes.start)?;
        Ok(read)
    }

    /// Makes a completely fetched blob visible.
    pub(crate) fn finish(
        &self,
        partial: &Arc<Partial>,
        durability: Durability,
    ) -> Result<(), PutError> {
        let id = partial.id();
        let len = partial.len();
        if !partial.is_whole() {
            return Err(io::Error::other("the blob is not complete").into());
        }
        if durability == Durability::Durable {
            // The data must be on disk before the file gets its final name.
            partial.sync()?;
        }
        let mut partials = self.partials();
        if !partials
            .get(&id)
            .is_some_and(|(known, _)| Arc::ptr_eq(known, partial))
        {
            // Another fetch finished the blob first, or it was removed.
            return if self.reuse(id).is_some() {
                Ok(())
            } else {
                Err(PutError::Removed(id))
            };
        }
        let mut catalogue = self.catalogue();
        if let Err(error) = self
            .0
            .files
            .admit_partial(id, super::catalogue::has_tree(len))
        {
            drop(catalogue);
            self.drop_partial(&mut partials, id)?;
            return Err(error.into());
        }
        partials.remove(&id);
        catalogue.release(quota_cost(len));
        catalogue.insert(
            id,
            Entry {
                len,
                checked: true,
                modified: self.0.files.modified(id),
                durable: false,
                use_noted: 0,
            },
        );
        drop((catalogue, partials));
        if durability == Durability::Durable {
            self.make_durable(id)?;
        }
        Ok(())
    }

    /// The space that a new blob may take: all that is not in use or pinned.
    pub fn room(&self) -> u64 {
        let partials = self.partials();
        let blobs = partials.values().map(|(partial, _)| partial);
        let idle = blobs.filter(|partial| self.is_idle(partial));
        let idle_bytes: u64 = idle.map(|partial| quota_cost(partial.len())).sum();
        let usage = self.usage();
        let needed_bytes = usage.pinned_bytes.saturating_sub(idle_bytes);
        usage.quota_bytes.saturating_sub(needed_bytes)
    }

    /// Reserves `bytes`. Remains of old fetches are removed before any complete blob.
    pub(super) fn reserve(&self, bytes: u64) -> Result<(), PutError> {
        if bytes == 0 {
            return Ok(());
        }
        self.reserve_with(&mut self.partials(), bytes)
    }

    fn reserve_with(&self, partials: &mut Partials, bytes: u64) -> Result<(), PutError> {
        while self.catalogue().would_exceed(bytes) && self.discard_idle(partials)? {}
        let mut catalogue = self.catalogue();
        let evicted = catalogue.reserve(bytes)?;
        let removed = evicted.into_iter().try_for_each(|id| self.remove_file(id));
        removed.inspect_err(|_| catalogue.release(bytes))?;
        Ok(())
    }

    /// Changes the quota. Evicts the least recently used unpinned blobs until it is met. Blocks.
    pub fn set_quota(&self, quota_bytes: u64) -> io::Result<()> {
        let mut partials = self.partials();
        self.catalogue().set_quota(quota_bytes);
        while self.catalogue().would_exceed(0) && self.discard_idle(&mut partials)? {}
        let mut catalogue = self.catalogue();
        catalogue
            .evict_unspared(quota_bytes)
            .into_iter()
            .try_for_each(|id| self.remove_file(id))
    }

    /// Opens the unfinished blobs of an earlier run, the newest first, as long as the quota
    /// permits.
    pub(super) fn load_partials(&self) -> io::Result<()> {
        let mut partials = self.partials();
        let quota_bytes = self.usage().quota_bytes;
        for (age, id) in (0_u64..).zip(self.0.files.list_partial()?) {
            let opened = Partial::open(&self.0.files.partial_path(id), id, quota_bytes);
            let fits = |len| !self.catalogue().would_exceed(quota_cost(len));
            match opened {
                Ok(Some(partial))
                    if partials.len() < PARTIALS_MAX
                        && !self.contains(id)
                        && fits(partial.len()) =>
                {
                    self.catalogue().take(quota_cost(partial.len()));
                    partials.insert(id, (Arc::new(partial), u64::MAX / 2 - age));
                }
                _ => self.0.files.remove_partial(id)?,
            }
        }
        Ok(())
    }

    /// Removes an unfinished blob. A running fetch of it fails. Returns whether there was one.
    pub(super) fn discard_partial(&self, id: BlobId) -> io::Result<bool> {
        let mut partials = self.partials();
        let known = partials.contains_key(&id);
        if known {
            self.drop_partial(&mut partials, id)?;
        }
        Ok(known)
    }

    /// Called when a fetch ended early. Releases the space of the blob if nothing of it has arrived
    /// and nobody else is fetching it.
    pub(crate) fn end_fetch(&self, partial: &Arc<Partial>) -> io::Result<()> {
        let mut partials = self.partials();
        let is_known = partials
            .get(&partial.id())
            .is_some_and(|(known, _)| Arc::ptr_eq(known, partial));
        // One reference is in the map, one belongs to the caller.
        if is_known && Arc::strong_count(partial) == 2 && partial.held_bytes() == 0 {
            self.drop_partial(&mut partials, partial.id())?;
        }
        Ok(())
    }

    /// Removes all unfinished blobs that are neither in use nor pinned. Returns their number.
    pub(super) fn discard_all_idle(&self) -> io::Result<u64> {
        let mut partials = self.partials();
        let mut count = 0;
        while self.discard_idle(&mut partials)? {
            count += 1;
        }
        Ok(count)
    }

    /// Removes the oldest unfinished blob that is neither in use nor pinned. Returns whether there
    /// was one.
    fn discard_idle(&self, partials: &mut Partials) -> io::Result<bool> {
        let idle = partials
            .iter()
            .filter(|(_, (partial, _))| self.is_idle(partial));
        let Some(id) = idle.min_by_key(|(_, (_, used))| *used).map(|(id, _)| *id) else {
            return Ok(false);
        };
        self.drop_partial(partials, id)?;
        Ok(true)
    }

    fn is_idle(&self, partial: &Arc<Partial>) -> bool {
        !is_busy(partial) && !self.catalogue().is_pinned(partial.id())
    }

    fn drop_partial(&self, partials: &mut Partials, id: BlobId) -> io::Result<()> {
        if let Some((partial, _)) = partials.remove(&id) {
            partial.mark_removed();
            self.catalogue().release(quota_cost(partial.len()));
        }
        self.0.files.remove_partial(id)
    }

    fn partials(&self) -> MutexGuard<'_, Partials> {
        // No method can panic halfway through a change of the map.
        self.0
            .partials
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a fetch or an answer to another peer uses it.
fn is_busy(partial: &Arc<Partial>) -> bool {
    Arc::strong_count(partial) > 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    const QUOTA_BYTES: u64 = 1 << 20;

    #[test]
    fn there_is_room_where_nothing_is_pinned_or_being_fetched() {
        let home = tempfile::tempdir().unwrap();
        let store = Store::open(home.path(), QUOTA_BYTES).unwrap();
        let may_go = store.put(b"may go").unwrap();
        let fetching = store.partial(BlobId::of(b"one"), 500_000).unwrap();
        let left = QUOTA_BYTES - quota_cost(500_000);
        assert_eq!(store.room(), left);
        store.pin(may_go, Hash::of(b"job"));
        assert_eq!(store.room(), left - quota_cost(6));
        drop(fetching);
        assert_eq!(store.room(), QUOTA_BYTES - quota_cost(6));
        store.partial(BlobId::of(b"two"), 900_000).unwrap();
    }
}
