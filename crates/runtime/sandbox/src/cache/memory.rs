//! Programs, files or snapshots in memory: the most recently used ones, limited in number and bytes.
//!
//! Each item is loaded only once, even if many tasks ask for it at the same time.

use pocketmesh_types::BlobId;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Something that can be cached. Clones share it.
pub(crate) trait Cacheable: Clone {
    /// How much it counts towards the limit, in bytes.
    fn bytes(&self) -> usize;
}

/// An LRU cache by hash.
pub(crate) struct MemoryCache<T> {
    count_max: usize,
    bytes_max: usize,
    /// Most recently used last. There are a few dozen entries, so a linear search is cheaper than
    /// an index.
    entries: Mutex<Vec<Entry<T>>>,
}

struct Entry<T> {
    id: BlobId,
    bytes: usize,
    slot: Arc<Slot<T>>,
}

/// Locked by the thread that is loading the item. Others that want it wait for the lock.
type Slot<T> = Mutex<Option<T>>;

impl<T: Cacheable> MemoryCache<T> {
    /// Room for `count_max` items of `bytes_max` bytes together. One item always fits.
    pub(crate) fn new(count_max: usize, bytes_max: usize) -> Self {
        Self {
            count_max: count_max.max(1),
            bytes_max,
            entries: Mutex::new(Vec::new()),
        }
    }

    /// The item. Calls `load` if it is not in the cache.
    pub(crate) fn get_or<E>(
        &self,
        id: BlobId,
        load: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let slot = self.slot(id);
        let mut loaded = lock(&slot);
        if let Some(item) = &*loaded {
            return Ok(item.clone());
        }
        let result = load();
        match &result {
            Ok(item) => {
                *loaded = Some(item.clone());
                self.set_size(id, item.bytes());
            }
            Err(_) => self.forget(id, &slot),
        }
        result
    }

    /// The item, if it is in the cache and no other thread is loading it.
    pub(crate) fn get(&self, id: BlobId) -> Option<T> {
        let held = lock(&self.entries).iter().any(|entry| entry.id == id);
        let slot = held.then(|| self.slot(id))?;
        let loaded = slot.try_lock().ok()?;
        loaded.clone()
    }

    /// Removes an item from the cache. Existing clones stay valid.
    pub(crate) fn remove(&self, id: BlobId) {
        lock(&self.entries).retain(|entry| entry.id != id);
    }

    /// Removes all items.
    pub(crate) fn clear(&self) {
        lock(&self.entries).clear();
    }

    /// The slot of an item, created if necessary and marked as the most recently used.
    fn slot(&self, id: BlobId) -> Arc<Slot<T>> {
        let mut entries = lock(&self.entries);
        let entry = match entries.iter().position(|entry| entry.id == id) {
            Some(index) => entries.remove(index),
            None => Entry {
                id,
                bytes: 0,
                slot: Arc::default(),
            },
        };
        let slot = Arc::clone(&entry.slot);
        entries.push(entry);
        self.evict(&mut entries);
        slot
    }

    fn set_size(&self, id: BlobId, bytes: usize) {
        let mut entries = lock(&self.entries);
        if let Some(entry) = entries.iter_mut().find(|entry| entry.id == id) {
            entry.bytes = bytes;
        }
        self.evict(&mut entries);
    }

    fn forget(&self, id: BlobId, slot: &Arc<Slot<T>>) {
        lock(&self.entries).retain(|entry| entry.id != id || !Arc::ptr_eq(&entry.slot, slot));
    }

    fn evict(&self, entries: &mut Vec<Entry<T>>) {
        let mut bytes: usize = entries.iter().map(|entry| entry.bytes).sum();
        while entries.len() > 1 && (entries.len() > self.count_max || bytes > self.bytes_max) {
            bytes -= entries.remove(0).bytes;
        }
    }
}

/// A panic while loading leaves an empty slot behind, which is a valid state.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
