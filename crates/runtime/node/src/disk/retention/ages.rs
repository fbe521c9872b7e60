//! Counts how long the daemon has kept something, in the time that it has run.
//!
//! The wall clock is never read: nobody can tell a wrong clock from a long pause. The count is in
//! the index. If that is lost, or the daemon is killed, things only stay longer.

use super::Item;
use pocketmesh_store::index::{Tree, UseError};
use pocketmesh_types::Instant;
use pocketmesh_wire::cbor;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The most that counts between two looks, which are some 15 s apart. So not even a jump of the
/// monotonic clock, as after a pause of a virtual machine, expires anything.
const STEP_MAX: Duration = Duration::from_secs(60);
/// How often the running time is saved. Each time wakes the disk of an idle phone.
const SAVE_EVERY: Duration = Duration::from_secs(600);
/// The key of the running time. No item has it.
const CLOCK: &[u8] = b"";

/// The ages of all items that are kept.
#[derive(Debug)]
pub struct Ages {
    tree: Tree,
    /// The running time of all daemons of this folder.
    clock: Instant,
    saved: Instant,
    /// The time of the last look, on the clock of this daemon.
    looked: Instant,
    /// The running time at which each item was first seen.
    since: BTreeMap<Item, Instant>,
    /// The earliest of these times.
    earliest: Option<Instant>,
    /// The revision of the jobs, and the documents, from which the items were last listed.
    listed: Option<(u64, Vec<String>)>,
}

impl Ages {
    /// The name of the tree in the index.
    pub const TREE: &str = "ages";

    /// Reads the ages that earlier runs have counted.
    pub fn open(tree: Tree) -> Self {
        let time = |bytes: Vec<u8>| Some(Instant(u64::from_le_bytes(bytes.try_into().ok()?)));
        let clock = tree.get(CLOCK).ok().flatten().and_then(time);
        let clock = clock.unwrap_or_default();
        let since = (tree.scan_prefix(b"").flatten())
            .filter_map(|(key, value)| Some((cbor::decode(&key, key.len()).ok()?, time(value)?)))
            .collect();
        Self {
            tree,
            clock,
            saved: clock,
            looked: Instant::default(),
            since,
            earliest: None,
            listed: None,
        }
    }

    /// Lets time pass. `jobs` lists those that are kept now, and is called only if their
    /// `revision` or the `documents` have changed. The age of a new item is zero.
    pub fn look(
        &mut self,
        now: Instant,
        revision: u64,
        documents: Vec<String>,
        jobs: impl FnOnce() -> BTreeSet<Item>,
    ) {
        self.clock = self.clock + now.since(self.looked).min(STEP_MAX);
        self.looked = now;
        let listed = (revision, documents);
        if self.listed.as_ref() != Some(&listed) {
            let mut items = jobs();
            items.extend(listed.1.iter().cloned().map(Item::Document));
            self.keep_only(items);
            self.listed = Some(listed);
        }
        if !self.since.is_empty() && self.clock.since(self.saved) >= SAVE_EVERY {
            self.save();
        }
    }

    fn keep_only(&mut self, items: BTreeSet<Item>) {
        for (gone, _) in self.since.extract_if(.., |item, _| !items.contains(item)) {
            self.tree.remove(&cbor::encode(&gone)).unwrap_or_else(log);
        }
        for item in items {
            if !self.since.contains_key(&item) {
                self.write(&cbor::encode(&item));
                self.since.insert(item, self.clock);
            }
        }
        self.earliest = self.since.values().min().copied();
    }

    /// The age of the oldest item at the last look.
    pub fn oldest(&self) -> Duration {
        (self.earliest).map_or(Duration::ZERO, |since| self.clock.since(since))
    }

    /// The items from `first` on, in their order, with their ages at the last look.
    pub fn starting_at(&self, first: Item) -> impl Iterator<Item = (&Item, Duration)> {
        let items = self.since.range(first..);
        items.map(|(item, &since)| (item, self.clock.since(since)))
    }

    /// Saves the running time.
    pub fn save(&mut self) {
        self.saved = self.clock;
        self.write(CLOCK);
    }

    fn write(&self, key: &[u8]) {
        let time = self.clock.0.to_le_bytes();
        self.tree.put(key, &time).unwrap_or_else(log);
    }
}

fn log(error: UseError) {
    tracing::debug!(%error, "failed to save the age of a result");
}
