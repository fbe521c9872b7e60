//! The index of the store: lengths, order of use, pins and space. Lives in memory and never touches
//! the disk.

use super::{Durability, PutError, Usage};
use crate::tree;
use pocketmesh_types::{BlobId, Hash};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::{Duration, Instant, SystemTime},
};

/// The least space that a blob takes on disk. Counting it makes the quota bound the number of
/// blobs, too.
const BLOCK_BYTES: u64 = 4 << 10;

/// The latest discarded blobs stay up to this length, and the last one always: the next job may
/// have the same input. *Guess*: far less than the system keeps in memory before it writes.
const DISCARDED_BYTES_MAX: u64 = 8 << 20;

/// What the store knows about a blob.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    pub len: u64,
    /// Whether the contents were verified since the store was opened.
    pub checked: bool,
    /// The modification time of the file for which `checked` holds.
    pub modified: Option<SystemTime>,
    /// Whether the contents and the name have been synced.
    pub durable: bool,
    /// When its last use was written to the notes, in seconds since the epoch; 0 for never.
    pub use_noted: u64,
}

impl Entry {
    pub fn satisfies(&self, durability: Durability) -> bool {
        self.checked && (self.durable || durability == Durability::Refetchable)
    }
}

/// All blobs, their pins, and the space that they take.
#[derive(Debug)]
pub struct Catalogue {
    quota_bytes: u64,
    /// Space taken by blobs and by those being written.
    used_bytes: u64,
    /// The part of it that can be evicted.
    evictable_bytes: u64,
    blobs: BTreeMap<BlobId, Indexed>,
    /// Evictable blobs, the least recently used first.
    by_use: BTreeMap<u64, BlobId>,
    uses: u64,
    owners: BTreeMap<BlobId, BTreeSet<Hash>>,
    pinned: BTreeMap<Hash, BTreeSet<BlobId>>,
    /// The number of holds on each blob that has any.
    holds: BTreeMap<BlobId, u32>,
    /// Discarded blobs with their costs, the oldest first.
    discarded: VecDeque<(BlobId, u64)>,
    /// How long a blob is [spared](Self::spare).
    grace: Duration,
}

#[derive(Debug)]
struct Indexed {
    entry: Entry,
    last_use: u64,
    demand: Demand,
    spared_until: Option<Instant>,
}

/// How often a blob was put or fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Demand {
    Once,
    /// Once, by somebody who no longer needs it.
    Discarded,
    /// More than once. Then nobody can speak for all who need it.
    Repeated,
}

/// The space that a blob of `len` bytes counts for, including its tree if that is stored.
pub fn quota_cost(len: u64) -> u64 {
    let blocks = |bytes: u64| bytes.div_ceil(BLOCK_BYTES);
    let tree = if has_tree(len) {
        blocks(tree::outboard_bytes(len))
    } else {
        0
    };
    blocks(len)
        .max(1)
        .saturating_add(tree)
        .saturating_mul(BLOCK_BYTES)
}

/// Whether the tree of a blob of `len` bytes is stored. For a single part, computing the tree is
/// faster than reading it.
pub fn has_tree(len: u64) -> bool {
    len > tree::PART_BYTES
}

impl Catalogue {
    pub fn new(quota_bytes: u64) -> Self {
        Self {
            quota_bytes,
            used_bytes: 0,
            evictable_bytes: 0,
            blobs: BTreeMap::new(),
            by_use: BTreeMap::new(),
            uses: 0,
            owners: BTreeMap::new(),
            pinned: BTreeMap::new(),
            holds: BTreeMap::new(),
            discarded: VecDeque::new(),
            grace: Duration::ZERO,
        }
    }

    pub fn get(&self, id: BlobId) -> Option<Entry> {
        self.blobs.get(&id).map(|indexed| indexed.entry)
    }

    /// Counts a use of a blob.
    pub fn touch(&mut self, id: BlobId) -> Option<Entry> {
        let last_use = self.count_use();
        let indexed = self.blobs.get_mut(&id)?;
        if self.by_use.remove(&indexed.last_use).is_some() {
            self.by_use.insert(last_use, id);
        }
        indexed.last_use = last_use;
        Some(indexed.entry)
    }

    /// Counts a use by somebody who would have put or fetched the blob if it were not here.
    pub fn reuse(&mut self, id: BlobId) -> Option<Entry> {
        self.blobs.get_mut(&id)?.demand = Demand::Repeated;
        self.touch(id)
    }

    pub fn set_grace(&mut self, grace: Duration) {
        self.grace = grace;
    }

    /// Somebody is about to pin or hold this blob. Until then, only a new blob evicts it.
    pub fn spare(&mut self, id: BlobId) {
        if let Some(indexed) = self.blobs.get_mut(&id) {
            indexed.spared_until = Some(Instant::now() + self.grace);
        }
    }

    /// The one who put or fetched a blob no longer needs it. Removes blobs that were discarded
    /// before and that nobody has asked for since, and returns them.
    pub fn discard(&mut self, id: BlobId) -> Vec<BlobId> {
        if let Some(indexed) = self.blobs.get_mut(&id)
            && indexed.demand == Demand::Once
        {
            indexed.demand = Demand::Discarded;
            self.discarded
                .push_back((id, quota_cost(indexed.entry.len)));
        }
        let mut bytes: u64 = self.discarded.iter().map(|(_, cost)| cost).sum();
        let mut removed = Vec::new();
        while bytes > DISCARDED_BYTES_MAX
            && self.discarded.len() > 1
            && let Some((oldest, cost)) = self.discarded.pop_front()
        {
            bytes -= cost;
            let demand = self.blobs.get(&oldest).map(|indexed| indexed.demand);
            if demand == Some(Demand::Discarded) && !self.is_needed(oldest) {
                self.remove(oldest);
                removed.push(oldest);
            }
        }
        removed
    }

    /// Adds or replaces a blob. A reservation for it must have been released.
    pub fn insert(&mut self, id: BlobId, entry: Entry) {
        let demand = if self.remove(id) {
            Demand::Repeated
        } else {
            Demand::Once
        };
        let last_use = self.count_use();
        self.used_bytes = self.used_bytes.saturating_add(quota_cost(entry.len));
        self.blobs.insert(
            id,
            Indexed {
                entry,
                last_use,
                demand,
                spared_until: None,
            },
        );
        self.make_evictable(id);
    }

    /// Removes a blob, but not its pins. Returns whether it was here.
    pub fn remove(&mut self, id: BlobId) -> bool {
        self.make_unevictable(id);
        let Some(indexed) = self.blobs.remove(&id) else {
            return false;
        };
        self.used_bytes = self
            .used_bytes
            .saturating_sub(quota_cost(indexed.entry.len));
        true
    }

    pub fn mark_checked(&mut self, id: BlobId, modified: Option<SystemTime>) {
        if let Some(indexed) = self.blobs.get_mut(&id) {
            indexed.entry.checked = true;
            indexed.entry.modified = modified;
        }
    }

    pub fn mark_use_noted(&mut self, id: BlobId, at: u64) -> Option<Entry> {
        let indexed = self.blobs.get_mut(&id)?;
        indexed.entry.use_noted = at;
        Some(indexed.entry)
    }

    pub fn mark_durable(&mut self, id: BlobId) {
        if let Some(indexed) = self.blobs.get_mut(&id) {
            indexed.entry.durable = true;
        }
    }

    /// Reserves `bytes`, and returns the blobs to delete for that. If the bytes cannot fit, nothing
    /// is evicted.
    pub fn reserve(&mut self, bytes: u64) -> Result<Vec<BlobId>, PutError> {
        let pinned_bytes = self.used_bytes.saturating_sub(self.evictable_bytes);
        if pinned_bytes.saturating_add(bytes) > self.quota_bytes {
            return Err(PutError::QuotaExceeded {
                needed_bytes: bytes,
                quota_bytes: self.quota_bytes,
                pinned_bytes,
            });
        }
        self.used_bytes = self.used_bytes.saturating_add(bytes);
        Ok(self.evict_to_quota())
    }

    pub fn set_quota(&mut self, quota_bytes: u64) {
        self.quota_bytes = quota_bytes;
    }

    /// Whether `bytes` more would exceed the quota without evictions.
    pub fn would_exceed(&self, bytes: u64) -> bool {
        self.used_bytes.saturating_add(bytes) > self.quota_bytes
    }

    /// Counts space that is in use already.
    pub fn take(&mut self, bytes: u64) {
        self.used_bytes = self.used_bytes.saturating_add(bytes);
    }

    /// Releases reserved space.
    pub fn release(&mut self, bytes: u64) {
        self.used_bytes = self.used_bytes.saturating_sub(bytes);
    }

    /// Removes the least recently used blobs until the quota is met, and returns them.
    fn evict_to_quota(&mut self) -> Vec<BlobId> {
        let mut evicted = Vec::new();
        while self.used_bytes > self.quota_bytes {
            let Some((_, id)) = self.by_use.first_key_value() else {
                break;
            };
            let id = *id;
            self.remove(id);
            evicted.push(id);
        }
        evicted
    }

    /// Like that, but keeps spared blobs, and stops once at most `used_max` bytes are used.
    pub fn evict_unspared(&mut self, used_max: u64) -> Vec<BlobId> {
        let now = Instant::now();
        let mut used = self.used_bytes;
        let mut evicted = Vec::new();
        for id in self.by_use.values() {
            let indexed = &self.blobs[id];
            if used <= used_max {
                break;
            } else if indexed.spared_until.is_none_or(|until| until <= now) {
                used = used.saturating_sub(quota_cost(indexed.entry.len));
                evicted.push(*id);
            }
        }
        for id in &evicted {
            self.remove(*id);
        }
        evicted
    }

    pub fn pin(&mut self, id: BlobId, owner: Hash) {
        self.make_unevictable(id);
        self.owners.entry(id).or_default().insert(owner);
        self.pinned.entry(owner).or_default().insert(id);
    }

    pub fn unpin(&mut self, id: BlobId, owner: Hash) {
        if let Some(ids) = self.pinned.get_mut(&owner) {
            ids.remove(&id);
            if ids.is_empty() {
                self.pinned.remove(&owner);
            }
        }
        self.remove_owner(id, owner);
    }

    pub fn unpin_all(&mut self, owner: Hash) {
        for id in self.pinned.remove(&owner).unwrap_or_default() {
            self.remove_owner(id, owner);
        }
    }

    pub fn hold(&mut self, id: BlobId) {
        self.make_unevictable(id);
        *self.holds.entry(id).or_default() += 1;
    }

    pub fn release_hold(&mut self, id: BlobId) {
        if let Some(others @ 1..) = self.holds.remove(&id).map(|holds| holds - 1) {
            self.holds.insert(id, others);
        }
        self.make_evictable(id);
    }

    /// Whether a blob is pinned or held.
    pub fn is_needed(&self, id: BlobId) -> bool {
        self.is_pinned(id) || self.holds.contains_key(&id)
    }

    pub fn is_pinned(&self, id: BlobId) -> bool {
        self.owners.contains_key(&id)
    }

    pub fn is_pinned_by(&self, id: BlobId, owner: Hash) -> bool {
        self.owners
            .get(&id)
            .is_some_and(|owners| owners.contains(&owner))
    }

    /// The blobs that an owner has pinned. Some of them may not be here.
    pub fn pinned_by(&self, owner: &Hash) -> impl Iterator<Item = BlobId> + '_ {
        self.pinned.get(owner).into_iter().flatten().copied()
    }

    /// All blobs, ordered by hash.
    pub fn all(&self) -> impl Iterator<Item = (BlobId, Entry)> {
        self.blobs.iter().map(|(id, indexed)| (*id, indexed.entry))
    }

    pub fn usage(&self) -> Usage {
        Usage {
            blobs: self.blobs.len(),
            used_bytes: self.used_bytes,
            pinned_bytes: self.used_bytes.saturating_sub(self.evictable_bytes),
            quota_bytes: self.quota_bytes,
        }
    }

    fn remove_owner(&mut self, id: BlobId, owner: Hash) {
        let Some(owners) = self.owners.get_mut(&id) else {
            return;
        };
        owners.remove(&owner);
        if owners.is_empty() {
            self.owners.remove(&id);
            self.make_evictable(id);
        }
    }

    /// Does nothing to a blob that is still needed.
    fn make_evictable(&mut self, id: BlobId) {
        let Some(indexed) = self.blobs.get(&id).filter(|_| !self.is_needed(id)) else {
            return;
        };
        if self.by_use.insert(indexed.last_use, id).is_none() {
            self.evictable_bytes = self
                .evictable_bytes
                .saturating_add(quota_cost(indexed.entry.len));
        }
    }

    fn make_unevictable(&mut self, id: BlobId) {
        let Some(indexed) = self.blobs.get_mut(&id) else {
            return;
        };
        indexed.spared_until = None;
        if self.by_use.remove(&indexed.last_use).is_some() {
            self.evictable_bytes = self
                .evictable_bytes
                .saturating_sub(quota_cost(indexed.entry.len));
        }
    }

    fn count_use(&mut self) -> u64 {
        self.uses += 1;
        self.uses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u8) -> BlobId {
        BlobId::of(&[number])
    }

    fn entry(len: u64, durable: bool) -> Entry {
        Entry {
            len,
            checked: true,
            modified: None,
            durable,
            use_noted: 0,
        }
    }

    fn catalogue(blocks: u64, blobs: u8) -> Catalogue {
        let mut catalogue = Catalogue::new(blocks * BLOCK_BYTES);
        for number in 0..blobs {
            catalogue.insert(id(number), entry(1, false));
        }
        catalogue
    }

    #[test]
    fn the_least_recently_used_blob_is_evicted_first() {
        let mut catalogue = catalogue(3, 3);
        catalogue.touch(id(0));
        assert_eq!(catalogue.reserve(BLOCK_BYTES).unwrap(), [id(1)]);
        assert_eq!(catalogue.reserve(BLOCK_BYTES).unwrap(), [id(2)]);
        assert_eq!(catalogue.reserve(BLOCK_BYTES).unwrap(), [id(0)]);
    }

    #[test]
    fn a_blob_stays_pinned_until_its_last_owner_unpins_it() {
        let mut catalogue = catalogue(2, 2);
        let one = Hash::of(b"one");
        let two = Hash::of(b"two");
        catalogue.pin(id(0), one);
        catalogue.pin(id(0), two);
        catalogue.pin(id(0), two);
        assert_eq!(catalogue.reserve(BLOCK_BYTES).unwrap(), [id(1)]);
        catalogue.unpin(id(0), one);
        assert!(catalogue.reserve(BLOCK_BYTES).is_err());
        catalogue.unpin_all(two);
        assert_eq!(catalogue.reserve(BLOCK_BYTES).unwrap(), [id(0)]);
    }

    #[test]
    fn a_blob_stays_until_its_last_hold_and_its_last_pin_are_gone() {
        let mut catalogue = catalogue(2, 0);
        catalogue.hold(id(0));
        catalogue.hold(id(0));
        catalogue.insert(id(0), entry(1, false));
        assert!(!catalogue.is_pinned(id(0)));
        catalogue.pin(id(0), Hash::of(b"job"));
        catalogue.release_hold(id(0));
        catalogue.unpin_all(Hash::of(b"job"));
        assert_eq!(catalogue.evict_unspared(0), []);
        catalogue.release_hold(id(0));
        assert_eq!(catalogue.evict_unspared(0), [id(0)]);
    }

    #[test]
    fn a_spared_blob_yields_only_to_a_new_one_until_it_has_had_an_owner() {
        let mut catalogue = catalogue(3, 3);
        catalogue.set_grace(Duration::from_secs(3_600));
        catalogue.spare(id(0));
        catalogue.spare(id(1));
        assert_eq!(catalogue.evict_unspared(0), [id(2)]);
        catalogue.pin(id(1), Hash::of(b"job"));
        catalogue.unpin_all(Hash::of(b"job"));
        assert_eq!(catalogue.evict_unspared(0), [id(1)]);
        assert_eq!(catalogue.reserve(3 * BLOCK_BYTES).unwrap(), [id(0)]);
    }

    #[test]
    fn a_blob_that_cannot_fit_evicts_nothing() {
        let mut catalogue = catalogue(3, 3);
        catalogue.pin(id(0), Hash::of(b"job"));
        assert!(catalogue.reserve(3 * BLOCK_BYTES).is_err());
        assert_eq!(catalogue.usage().blobs, 3);
        assert_eq!(catalogue.reserve(2 * BLOCK_BYTES).unwrap().len(), 2);
    }

    #[test]
    fn a_blob_can_be_pinned_before_it_is_stored() {
        let mut catalogue = catalogue(2, 0);
        catalogue.pin(id(0), Hash::of(b"job"));
        catalogue.insert(id(0), entry(1, false));
        assert!(catalogue.reserve(2 * BLOCK_BYTES).is_err());
        catalogue.unpin(id(0), Hash::of(b"job"));
        assert_eq!(catalogue.reserve(2 * BLOCK_BYTES).unwrap(), [id(0)]);
    }

    #[test]
    fn the_used_space_stays_correct_under_any_operations() {
        let mut catalogue = catalogue(100, 10);
        for number in 0..10 {
            catalogue.pin(id(number), Hash::of(&[number % 3]));
            catalogue.insert(id(number), entry(5000, true));
            catalogue.touch(id(number));
        }
        assert_eq!(catalogue.usage().pinned_bytes, 20 * BLOCK_BYTES);
        (0..3).for_each(|owner| catalogue.unpin_all(Hash::of(&[owner])));
        assert_eq!(catalogue.usage().pinned_bytes, 0);
        (0..10).for_each(|number| assert!(catalogue.remove(id(number))));
        let usage = catalogue.usage();
        assert_eq!((usage.blobs, usage.used_bytes), (0, 0));
        assert_eq!(
            (usage.pinned_bytes, usage.quota_bytes),
            (0, 100 * BLOCK_BYTES)
        );
        assert!(catalogue.by_use.is_empty() && catalogue.owners.is_empty());
        assert!(catalogue.pinned.is_empty());
    }
}
