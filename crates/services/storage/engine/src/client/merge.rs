//! Joins histories that have diverged. specs/protocol/history.md §3.
//!
//! A merge only adds: the result has every version and every pack of either history.

use super::chain::Chain;
use crate::{
    format::{
        commit::{Change, Extent},
        pack::{Pack, PackId},
    },
    locker::index::{
        HIDDEN,
        lineage::{self, Lineage},
        version::is_same,
    },
    locker::snapshots::{pages, spare_protected},
};
use pocketmesh_types::{
    Hash, UnixTime,
    rental::{HOUR, Set},
};
use std::collections::{BTreeMap, BTreeSet};

/// The greatest head's chain, and what other heads add to it.
pub struct Merge {
    main: Chain,
    serial: u64,
    changes: Vec<Change>,
    /// The packs that only one side has named, so that some keepers never got them.
    packs: BTreeSet<PackId>,
    /// For each file that both sides have changed, the versions that are no longer present.
    conflicts: BTreeMap<String, Vec<Change>>,
}

/// The content of a merge's commit.
pub struct Merged {
    pub serial: u64,
    pub packs: Vec<Pack>,
    pub changes: Vec<Change>,
    pub conflicts: Vec<String>,
    pub lineage: Lineage,
}

impl Merge {
    pub fn new(main: Chain) -> Self {
        Self {
            serial: main.head.serial + 1,
            main,
            changes: Vec::new(),
            packs: BTreeSet::new(),
            conflicts: BTreeMap::new(),
        }
    }

    pub fn contains(&self, commit: Hash) -> bool {
        self.main.index.lineage.contains(commit)
    }

    /// Takes what only `branch` has. Returns whether it had any such version or pack.
    pub fn add(&mut self, branch: &Chain) -> bool {
        // A very old ancestor would bring back the files that were removed since.
        let lineage = &mut self.main.index.lineage;
        if lineage.has_forgotten(self.main.head, branch.head, &branch.index.lineage) {
            lineage.extend(&branch.index.lineage);
            return false;
        }
        let changes = self.missing(branch);
        let versions = changes
            .iter()
            .filter(|it| branch.index.last_change(&it.path).is_some());
        let paths: BTreeSet<_> = versions.map(|change| change.path.clone()).collect();
        // A file's first packs are committed before its version, which may still be in a spool.
        let named = branch.beyond(&self.main).flat_map(|step| &step.packs);
        let mut packs = Vec::from_iter(named.map(|pack| pack.id));
        packs.retain(|id| !self.main.packs.contains_key(id));
        if paths.is_empty() && packs.is_empty() {
            self.main.index.lineage.extend(&branch.index.lineage);
            return false;
        }
        let rivals = Vec::from_iter(paths.iter().filter_map(|path| self.rivals(branch, path)));
        let entries = changes.iter().flat_map(|change| &change.entry);
        packs.extend(
            entries
                .flat_map(|entry| &entry.extents)
                .map(|&Extent(id, ..)| id),
        );
        self.take_packs(branch, &packs);
        self.serial = self.serial.max(branch.head.serial + 1);
        let ancestors = branch.index.lineage.record(&self.main.index.lineage);
        for change in changes.into_iter().chain(ancestors) {
            self.push(change);
        }
        rivals.into_iter().for_each(|pair| self.resolve(pair));
        true
    }

    fn push(&mut self, change: Change) {
        self.main.index.apply(change.clone());
        self.changes.push(change);
    }

    /// The changes of `branch` that the result lacks so far.
    fn missing(&self, branch: &Chain) -> Vec<Change> {
        let index = &self.main.index;
        // Retries and compaction repeat a version, and the last one counts.
        let mut seen = BTreeSet::new();
        let all = Vec::from_iter(branch.beyond(&self.main).flat_map(|step| &step.changes));
        let unique = all
            .into_iter()
            .rev()
            .filter(|&it| seen.insert((&it.path, it.at)));
        let mut changes: Vec<_> = unique.cloned().collect();
        // A date follows its version.
        changes.sort_by_key(|change| (change.path.starts_with(HIDDEN), change.at));
        index.make_way(&mut changes);
        changes.retain(|it| it.path != lineage::PATH && index.version(&it.path, it.at).is_none());
        changes.retain(|it| pages::id_of(&it.path).is_none());
        spare_protected(index, &branch.index, &mut changes);
        changes.extend(self.missing_pages(branch, &changes));
        changes
    }

    /// The pages that the snapshots among `changes` need. They may be older than the branch, and
    /// out of use on this side.
    fn missing_pages(&self, branch: &Chain, changes: &[Change]) -> Vec<Change> {
        let named = changes
            .iter()
            .flat_map(|it| branch.index.pages_at(&it.path));
        BTreeSet::from_iter(named)
            .into_iter()
            .filter(|&id| self.main.index.pages.get(id).is_none())
            .filter_map(|id| Some(pages::change(id, branch.index.pages.get(id)?)))
            .collect()
    }

    /// The last changes of a file on both sides, if they differ and neither side knew the other's.
    fn rivals(&self, branch: &Chain, path: &str) -> Option<[Change; 2]> {
        let ours = self.main.index.last_change(path)?;
        let theirs = branch.index.last_change(path)?;
        let knows = |chain: &Chain, change: &Change| {
            let version = chain.index.version(path, change.at);
            version.is_some_and(|it| is_same(it.entry().as_ref(), change.entry.as_ref()))
        };
        let is_settled = path.starts_with(HIDDEN)
            || is_same(ours.entry.as_ref(), theirs.entry.as_ref())
            || knows(branch, &ours)
            || knows(&self.main, &theirs);
        (!is_settled).then_some([ours, theirs])
    }

    fn take_packs(&mut self, branch: &Chain, wanted: &[PackId]) {
        let ours = self.main.beyond(branch).flat_map(|step| &step.packs);
        self.packs.extend(
            ours.map(|pack| pack.id)
                .filter(|id| !branch.packs.contains_key(id)),
        );
        for id in wanted {
            if let Some(pack) = branch.packs.get(id)
                && self
                    .main
                    .packs
                    .get(id)
                    .is_none_or(|ours| ours.dropped.is_some())
            {
                self.main.packs.insert(*id, pack.clone());
                self.packs.insert(*id);
            }
        }
    }

    /// The later of two changes stays present. But nobody removes a version without seeing it.
    fn resolve(&mut self, rivals: [Change; 2]) {
        let path = rivals[0].path.clone();
        let present = self
            .main
            .index
            .get_stored(&path, None)
            .map(|file| file.entry);
        let mut hidden = Vec::from(rivals);
        hidden.retain(|it| it.entry.is_some() && !is_same(it.entry.as_ref(), present.as_ref()));
        if present.is_none()
            && let Some(change) = hidden.pop()
        {
            self.repeat(change, UnixTime(0));
        }
        self.conflicts.entry(path).or_default().extend(hidden);
    }

    /// Makes a version the present one again, at `earliest` or later.
    fn repeat(&mut self, mut change: Change, earliest: UnixTime) {
        let last = self.main.index.last_change(&change.path);
        change.at = earliest.max(UnixTime(last.map_or(0, |last| last.at.0 + 1)));
        self.push(change);
    }

    /// Lets the retention of each conflict's hidden versions begin now, when the owner hears of them.
    /// `pending` has the time of the first change that waits for each path, which must stay later.
    pub fn renew_conflicts(&mut self, now: UnixTime, pending: &BTreeMap<String, UnixTime>) {
        for (path, hidden) in self.conflicts.clone() {
            let end = pending.get(&path).map_or(now, |&at| at.min(now));
            let present = self.main.index.last_change(&path);
            let Some(present) = present.filter(|it| it.at + HOUR < end && !hidden.is_empty())
            else {
                continue;
            };
            let start = UnixTime(end.0 - hidden.len() as u64 - 1);
            for change in hidden.into_iter().chain([present]) {
                self.repeat(change, start);
            }
        }
    }

    /// Ends the merge. Rosters diverge too, so a pack whose set `sets` lacks moves to another.
    pub fn finish(mut self, sets: &[Set]) -> Merged {
        let mut packs = Vec::from_iter(
            self.packs
                .iter()
                .filter_map(|id| self.main.packs.remove(id)),
        );
        for pack in &mut packs {
            // With the merge's serial, a keeper that lacks the pack has not lost it.
            pack.serial = self.serial;
            let needed = pack.needed();
            if sets.get(pack.set).is_none_or(|set| set.needed != needed) {
                let fitting = sets.iter().rposition(|set| set.needed == needed);
                pack.set = fitting.unwrap_or(sets.len().saturating_sub(1));
            }
        }
        Merged {
            serial: self.serial,
            packs,
            changes: self.changes,
            conflicts: self.conflicts.into_keys().collect(),
            lineage: self.main.index.lineage,
        }
    }
}

#[cfg(test)]
mod tests;
