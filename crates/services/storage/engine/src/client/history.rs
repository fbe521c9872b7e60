//! What a device remembers of other histories than its head's, and tells its owner.

use pocketmesh_io::Folder;
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{GRACE_MIN, Head, RETENTION, Set},
};
use pocketmesh_wire::Signed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The name of the file that holds a [`History`].
pub const HISTORY: &str = "history";
/// The most conflicts that are remembered by name. The log has all.
const CONFLICTS_MAX: usize = 1000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Heads that the writer has yet to merge. This device shows their files meanwhile.
    pub(crate) branches: Vec<Signed<Head>>,
    /// When this device has last merged two histories.
    pub merged: Option<UnixTime>,
    /// Files that both of them had changed.
    pub conflicts: BTreeSet<String>,
    /// Present until a restore has heard a quorum.
    pub unheard: Option<Unheard>,
}

/// The keepers that may know a newer head than a restore has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unheard {
    pub keepers: BTreeSet<PeerId>,
    /// The number of them that a quorum still lacks.
    pub needed: usize,
    since: UnixTime,
}

impl History {
    /// Whether this device shows files that the keepers' head does not name yet.
    pub fn awaits_merge(&self) -> bool {
        !self.branches.is_empty()
    }

    /// A damaged file counts as absent: the keepers show its heads again.
    pub(crate) fn load(folder: &Folder, locker: LockerId) -> Self {
        let mut history: Self = folder.load(HISTORY).ok().flatten().unwrap_or_default();
        history.branches.retain(|head| head.is_of(locker));
        history
    }

    /// Forgets the notices that nobody can act on any more.
    pub(crate) fn expire(&mut self, now: UnixTime) {
        if self.merged.take_if(|at| *at + RETENTION < now).is_some() {
            self.conflicts.clear();
        }
        self.unheard.take_if(|it| it.since + GRACE_MIN < now);
    }

    pub(crate) fn on_merged(&mut self, now: UnixTime, conflicts: &[String]) {
        self.expire(now);
        self.merged = Some(now);
        let room = CONFLICTS_MAX.saturating_sub(self.conflicts.len());
        self.conflicts.extend(conflicts.iter().take(room).cloned());
    }

    /// A restore has heard these peers. The doubt of an earlier restore stays.
    pub(crate) fn on_restored(&mut self, now: UnixTime, set: &Set, heard: &[PeerId]) {
        self.expire(now);
        self.unheard.get_or_insert_with(|| Unheard {
            keepers: set.keepers().collect(),
            needed: set.quorum(),
            since: now,
        });
        heard.iter().for_each(|&keeper| self.on_heard(keeper));
    }

    pub(crate) fn on_heard(&mut self, keeper: PeerId) {
        if let Some(unheard) = &mut self.unheard
            && unheard.keepers.remove(&keeper)
        {
            unheard.needed = unheard.needed.saturating_sub(1);
        }
        self.unheard.take_if(|it| it.needed == 0);
    }
}
