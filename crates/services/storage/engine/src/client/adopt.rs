//! Takes checked papers into a locker's state, and never discards a head that is no ancestor.
//!
//! The writer merges such a head at once. Another device with the words remembers it, and shows its
//! files. A custodian without them follows the greatest head, and the keepers hold the other.

use super::{
    State,
    chain::{self, Chain, Step},
    history::{HISTORY, History},
    merge::{Merge, Merged},
};
use crate::{
    format::{
        commit::Commit,
        keys::Keys,
        papers::{PAPERS, Papers},
    },
    locker::index::lineage::Lineage,
};
use parking_lot::Mutex;
use pocketmesh_io::Folder;
use pocketmesh_types::{
    Hash, PeerId,
    rental::{Head, Outline},
};
use pocketmesh_wire::Signed;
use std::{collections::HashSet, io, sync::Arc};

/// One change of the papers. Its caller holds the turn. All calls block.
pub struct Adoption {
    pub me: PeerId,
    pub folder: Folder,
    pub keys: Option<Arc<Keys>>,
    pub state: Arc<Mutex<State>>,
}

impl Adoption {
    /// Returns the new outline, if the papers have changed.
    pub fn run(&self, shown: &Papers) -> io::Result<Option<Outline>> {
        let before = self.state.lock().papers.clone();
        let known = self.state.lock().head;
        let mut history = self.state.lock().history.clone();
        let mut papers = before.merged(shown);
        let mut steps = self.steps(known, papers.head())?;
        let mut merged = None;
        if let Some(found) = &steps {
            let is_displaced = found.first().is_some_and(|step| step.begins_chain);
            let is_unknown = !self.state.lock().knows(shown.head());
            let mut others = history.branches.clone();
            others.extend(before.head.clone().filter(|_| is_displaced));
            others.extend(shown.head.clone().filter(|_| is_unknown));
            others.retain(|head| Some(head.body) != papers.head());
            merged = self.merge(&mut papers, others, &mut history)?;
        } else {
            papers.head.clone_from(&before.head);
        }
        if merged.is_some() {
            // From the start, because the index may show an earlier merge that nobody has signed.
            steps = self.steps(None, papers.head())?;
        }
        self.save(&papers, &history)?;

        let is_new_chain = steps.iter().flatten().any(|step| step.begins_chain);
        let mut state = self.state.lock();
        state.papers = papers;
        state.history = history;
        if let Some(steps) = steps.filter(|steps| !steps.is_empty()) {
            state.apply(steps, merged);
        }
        let outline = (state.papers != before).then(|| state.outline());
        if is_new_chain && state.history.branches.is_empty() {
            let chain = state.commits.iter().map(|&(hash, _)| hash).collect();
            drop(state);
            self.remove_commits_except(&chain);
        }
        Ok(outline)
    }

    fn steps(&self, known: Option<Head>, head: Option<Head>) -> io::Result<Option<Vec<Step>>> {
        chain::steps(&self.folder, self.keys.as_deref(), known, head)
    }

    /// Merges `others` into the head of `papers`. Returns what the index needs beside that head.
    fn merge(
        &self,
        papers: &mut Papers,
        others: Vec<Signed<Head>>,
        history: &mut History,
    ) -> io::Result<Option<Merged>> {
        let keys = self.keys.as_deref().filter(|_| !others.is_empty());
        let Some((keys, head)) = keys.zip(papers.head()) else {
            return Ok(None);
        };
        let Some(main) = Chain::read(&self.folder, keys, head)? else {
            return Ok(None);
        };
        let mut merge = Merge::new(main);
        let earlier = std::mem::take(&mut history.branches);
        for other in others {
            if merge.contains(other.body.commit) {
                continue;
            }
            match Chain::read(&self.folder, keys, other.body)? {
                Some(branch) => history.branches.extend(merge.add(&branch).then_some(other)),
                // This disk has lost a commit. The keepers' copy must not pass for an ancestor.
                None => self.state.lock().index.lineage = Lineage::default(),
            }
        }
        let now = self.state.lock().index.clock.confirmed();
        let signs = papers.deed.body.writer == self.me && !history.branches.is_empty();
        if signs {
            let state = self.state.lock();
            let pending = state.index.pending.iter().rev();
            merge.renew_conflicts(now, &pending.map(|it| (it.path.clone(), it.at)).collect());
        }
        let mut merged = merge.finish(papers.sets());
        if history.branches.iter().any(|head| !earlier.contains(head)) {
            tracing::warn!(conflicts = ?merged.conflicts, "merged two histories of the storage");
            history.on_merged(now, &merged.conflicts);
        }
        if signs {
            let packs = std::mem::take(&mut merged.packs);
            let changes = std::mem::take(&mut merged.changes);
            let head = Head {
                term: papers.deed.body.term,
                serial: merged.serial,
                commit: Commit::write(
                    &self.folder,
                    &keys.content,
                    Some(head.commit),
                    &packs,
                    &changes,
                )?,
            };
            papers.head = Some(Signed::new(head, &keys.signing));
            history.branches.clear();
        }
        Ok(Some(merged))
    }

    /// Saves what has changed. Whenever this device dies, one of the two files covers each head.
    fn save(&self, papers: &Papers, history: &History) -> io::Result<()> {
        let has_changed = self.state.lock().history != *history;
        if has_changed && !history.branches.is_empty() {
            self.folder.save(HISTORY, history)?;
        }
        if self.state.lock().papers != *papers {
            self.folder.save(PAPERS, papers)?;
        }
        if has_changed && history.branches.is_empty() {
            self.folder.save(HISTORY, history)?;
        }
        Ok(())
    }

    fn remove_commits_except(&self, chain: &HashSet<Hash>) {
        for hash in self.folder.list::<Hash>().unwrap_or_default() {
            if !chain.contains(&hash) {
                // The next start tries again.
                let _ = self.folder.remove(hash);
            }
        }
    }
}
