//! Keeps blobs in the store while they pass from one owner to the next.

use super::Store;
use pocketmesh_types::{BlobId, Hash};
use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// Protects blobs from eviction and collection until it is dropped.
///
/// Unlike a pin, it cannot outlast the work that needs it, and does not say that a blob is this
/// device's own.
#[derive(Debug)]
pub struct Hold {
    store: Store,
    blobs: Mutex<BTreeSet<BlobId>>,
}

impl Hold {
    /// A hold on no blob yet.
    pub fn new(store: &Store) -> Self {
        Self {
            store: store.clone(),
            blobs: Mutex::default(),
        }
    }

    /// Holds a blob, which need not be here yet.
    pub fn add(&self, id: BlobId) {
        let mut blobs = self.blobs();
        if blobs.insert(id) {
            self.store.catalogue().hold(id);
        }
    }

    pub fn contains(&self, id: BlobId) -> bool {
        self.blobs().contains(&id)
    }

    /// Releases the blobs for which `is_needed` is false.
    pub fn retain(&self, is_needed: impl Fn(BlobId) -> bool) {
        for id in self.blobs().extract_if(.., |&id| !is_needed(id)) {
            self.store.catalogue().release_hold(id);
        }
    }

    /// Pins all of its blobs for `owner`.
    pub fn pin_for(&self, owner: Hash) {
        for &id in self.blobs().iter() {
            self.store.pin(id, owner);
        }
    }

    fn blobs(&self) -> MutexGuard<'_, BTreeSet<BlobId>> {
        self.blobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.retain(|_| false);
    }
}
