//! The ancestors of a head, across merges and new chains. specs/protocol/history.md §2.

use crate::format::commit::{Change, Entry};
use pocketmesh_types::{Hash, UnixTime, rental::Head};
use std::collections::HashSet;

/// The hidden entry that names ancestors which `previous` does not lead to.
pub const PATH: &str = "\0ml";
/// The most ancestors in one entry: 256 KiB, and nearly two years of hourly backups.
const RECORDED_MAX: usize = 16_384;

/// Commits, each by the first 8 bytes of its hash. Only the owner of the words makes commits, so
/// nobody searches for collisions.
#[derive(Debug, Default)]
pub struct Lineage {
    /// The oldest first.
    order: Vec<u64>,
    members: HashSet<u64>,
}

impl Lineage {
    pub fn contains(&self, commit: Hash) -> bool {
        self.members.contains(&commit.to_u64())
    }

    pub fn insert(&mut self, commit: Hash) {
        self.add(commit.to_u64());
    }

    fn add(&mut self, id: u64) {
        if self.members.insert(id) {
            self.order.push(id);
        }
    }

    pub fn extend(&mut self, other: &Self) {
        other.order.iter().for_each(|&id| self.add(id));
    }

    /// Whether `other` lies before all recorded ancestors of `head`, whose lineage this is. Each
    /// serial has a commit, so a lineage that is shorter than the serial has lost its beginning.
    pub fn has_forgotten(&self, head: Head, other: Head, theirs: &Self) -> bool {
        other.serial <= head.serial.saturating_sub(self.order.len() as u64)
            && self.members.is_disjoint(&theirs.members)
    }

    pub(super) fn read(&mut self, entry: &Entry) {
        let bytes = hex::decode(&entry.etag).unwrap_or_default();
        for &id in bytes.as_chunks().0 {
            self.add(u64::from_be_bytes(id));
        }
    }

    /// The change that records the commits which `known` lacks. `None` if it lacks none.
    pub fn record(&self, known: &Self) -> Option<Change> {
        let new = Vec::from_iter(self.order.iter().filter(|id| !known.members.contains(id)));
        let newest = new.rchunks(RECORDED_MAX).next()?;
        let bytes = Vec::from_iter(newest.iter().flat_map(|id| id.to_be_bytes()));
        Some(Change {
            path: PATH.into(),
            at: UnixTime(0),
            entry: Some(Entry {
                etag: hex::encode(bytes),
                ..Entry::default()
            }),
        })
    }
}
