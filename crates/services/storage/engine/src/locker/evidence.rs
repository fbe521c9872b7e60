//! Whether the present files are safe, by what the keepers say now. specs/protocol/storage.md §4.

use super::{Locker, index::HIDDEN, snapshots::staging, view::View};
use crate::{
    Error, Result,
    client::{
        State,
        census::Copies,
        quorum::{Faults, check_quorum},
        survey,
    },
    format::{
        commit::Extent,
        pack::{Pack, PackId},
    },
};
use pocketmesh_types::{UnixTime, rental::Head, text::count};
use std::collections::{BTreeSet, HashSet};

/// The present files with bytes in any of these packs. Of a backup, the last snapshot counts.
fn files_in(state: &State, packs: &HashSet<PackId>) -> Vec<String> {
    if packs.is_empty() {
        return Vec::new();
    }
    let is_meant = |Extent(pack, ..): &Extent| packs.contains(pack);
    let present = state.index.extents_since(UnixTime(u64::MAX));
    let view = View::new(&state.index, "", None);
    let mut paths = BTreeSet::from_iter(view.latest_paths(is_meant));
    for (path, ..) in present.filter(|(.., extents)| extents.iter().any(is_meant)) {
        match staging::split(path) {
            Some((top, rest)) => paths.insert([top, rest].concat()),
            None => !path.starts_with(HIDDEN) && paths.insert(path.into()),
        };
    }
    let files = paths.iter().filter_map(|path| view.get(path));
    files
        .filter(|file| file.entry.extents.iter().any(is_meant))
        .map(|file| file.path)
        .collect()
}

impl Locker {
    /// The present files with bytes that the keepers have lost, by their latest answers.
    pub fn lost_files(&self) -> Vec<String> {
        let lost = self.tenancy.lost_packs();
        files_in(&self.tenancy.state(), &lost)
    }

    /// Asks the keepers, and fails unless a quorum has the current head and each of its files. It says
    /// nothing about the spool. Returns the number of keepers that have the head.
    pub async fn confirm(&self) -> Result<usize> {
        // A survey would bring it to the present.
        if self.is_frozen {
            return Err(Error::ReadOnly);
        }
        let head = self.tenancy.papers().head();
        if head.is_none() {
            return Ok(0);
        }
        let faults = survey::all(&self.tenancy).await;
        self.judge(head, &faults)
    }

    fn judge(&self, head: Option<Head>, faults: &Faults) -> Result<usize> {
        let set = self.last_set().ok_or(Error::NoKeepers)?;
        check_quorum(&set, faults)?;
        let census = &self.tenancy.census;
        let state = self.tenancy.state();
        state.check()?;
        if state.history.awaits_merge() {
            return Err(Error::Unconfirmed("the files of a second history".into()));
        }
        // The keepers were not asked about the packs of heads that have come meanwhile.
        let is_meant = |pack: &&Pack| head.is_some_and(|head| pack.serial <= head.serial);
        let packs = state.packs.values().filter(is_meant);
        let packs = packs.filter(|pack| state.index.live(pack.id) > 0);
        let files = |is_weak: fn(Copies) -> bool| {
            let weak = packs
                .clone()
                .filter(|it| is_weak(census.copies(&state, it)));
            files_in(&state, &weak.map(|pack| pack.id).collect()).len() as u64
        };
        if let lost @ 1.. = files(Copies::is_lost) {
            return Err(Error::Lost(count(lost, "file")));
        }
        if let thin @ 1.. = files(|copies| !copies.is_confirmed()) {
            if files(Copies::lacks_answers) > 0 {
                for set in state.papers.sets() {
                    check_quorum(set, faults)?;
                }
            }
            return Err(Error::Unconfirmed(count(thin, "file")));
        }
        let with_head = set
            .keepers()
            .filter(|&it| census.has_head(it, head))
            .count();
        if with_head < set.quorum() {
            return Err(Error::Unconfirmed("the index".into()));
        }
        Ok(with_head)
    }
}
