//! Takes back the changes that wait in the spool.
//!
//! The spool only grows, so further changes give each path what the keepers have for it.

use super::{
    Locker,
    index::{HIDDEN, Index},
    snapshots::{self, GONE, pages, staging::STAGED},
};
use crate::{
    Error, Result,
    format::{
        commit::{Change, Commit, Entry, Extent},
        pack::PackId,
    },
};
use pocketmesh_io::blocking;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::SeqCst},
};

/// The latest change in the chain for some paths.
type Committed = BTreeMap<String, Option<Change>>;

/// Compaction moves the bytes of a file, and there is nothing to take back.
fn without_extents(entry: Entry) -> Entry {
    Entry {
        extents: Vec::new(),
        ..entry
    }
}

fn extents(change: &Change) -> &[Extent] {
    change.entry.as_ref().map_or(&[], |entry| &entry.extents)
}

fn is_of_file(path: &str) -> bool {
    !path.starts_with(HIDDEN) || path.starts_with(STAGED) || path.starts_with(GONE)
}

/// Of the hidden entries, these are what backups have sent and recorded, and the parts of uploads.
/// Pages go with their snapshots.
fn is_reverted(change: &Change) -> bool {
    let path = &change.path;
    let is_upload = !extents(change).is_empty() && pages::id_of(path).is_none();
    is_of_file(path) || snapshots::is_record(path) || is_upload
}

/// The packs that only new versions use. Compaction moves safe versions, whose packs must be sent.
fn new_packs(waiting: &[Change], committed: &Committed) -> Vec<PackId> {
    let mut new = BTreeSet::new();
    let mut moved = BTreeSet::new();
    for change in waiting {
        let is_new = committed[&change.path]
            .as_ref()
            .is_none_or(|it| it.at < change.at);
        let packs = if is_new { &mut new } else { &mut moved };
        packs.extend(extents(change).iter().map(|&Extent(pack, ..)| pack));
    }
    new.difference(&moved).copied().collect()
}

impl Locker {
    /// Reverts all changes that no head has yet, and sends none of their bytes any more. Returns the
    /// number of their paths.
    pub async fn cancel(self: &Arc<Self>) -> Result<usize> {
        let _turn = self.tenancy.turn().await;
        let mut waiting = self.view(|index| Vec::from(index.pending.clone()))?;
        waiting.retain(is_reverted);
        let this = Arc::clone(self);
        let paths = waiting.iter().map(|it| it.path.clone()).collect();
        let committed = blocking(move || this.committed(paths)).await?;
        let packs = new_packs(&waiting, &committed);
        let is_sent = |it: &&Change| it.path.starts_with(STAGED) && it.entry.is_some();
        let sent = BTreeSet::from_iter(waiting.iter().filter(is_sent).map(|it| &it.path)).len();
        let revert = move |index: &Index| {
            let mut changes = Vec::new();
            for (path, change) in committed {
                let entry = change.and_then(|change| change.entry);
                let present = index
                    .get_stored(&path, None)
                    .map(|it| without_extents(it.entry));
                if present != entry.clone().map(without_extents) {
                    changes.push(index.change(path, entry));
                }
            }
            Ok::<_, Error>(changes)
        };
        if !waiting.is_empty() {
            self.cancellations.fetch_add(1, SeqCst);
        }
        let changes = self.change(None, revert).await?;
        self.cancelled.send_modify(|all| all.extend(packs));
        self.hurry();
        let paths = changes.iter().map(|it| it.path.trim_prefix(GONE));
        let visible = BTreeSet::from_iter(paths.filter(|it| !it.starts_with(HIDDEN)));
        Ok(visible.len() + sent)
    }

    /// How often changes were taken back. If it has risen, an empty spool does not prove them safe.
    pub fn cancellations(&self) -> u64 {
        self.cancellations.load(SeqCst)
    }

    /// Reads all commits. It adds the files that wait for a snapshot at the keepers, because one in
    /// the spool may have dropped them here.
    pub(super) fn committed(&self, paths: Vec<String>) -> Result<Committed> {
        let mut latest: Committed = paths.into_iter().map(|path| (path, None)).collect();
        let mut backups = Index::default();
        let commits = self.tenancy.state().commits.clone();
        for (hash, _) in commits {
            let (mut commit, _) = Commit::read(&self.tenancy.folder, hash)?
                .ok_or_else(|| Error::Disk("a commit is gone".into()))?;
            for change in commit.open(&self.keys.content)? {
                if change.path.starts_with(STAGED) || snapshots::is_record(&change.path) {
                    backups.apply(change.clone());
                }
                if let Some(known) = latest.get_mut(&change.path)
                    && !change.path.starts_with(STAGED)
                    && known.as_ref().is_none_or(|known| known.at <= change.at)
                {
                    *known = Some(change);
                }
            }
        }
        for file in backups.under(STAGED) {
            latest.insert(file.path.clone(), backups.last_change(&file.path));
        }
        Ok(latest)
    }
}
