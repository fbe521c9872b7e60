//! Takes back the changes that wait in the spool.
//!
//! The spool only grows, so further changes give each path what the keepers have for it.

use super::{
    Locker,
    index::{HIDDEN, Index},
};
use crate::{
    Error, Result, blocking,
    format::commit::{Change, Commit, Entry, Extent},
};
use std::{collections::BTreeMap, sync::Arc};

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

impl Locker {
    /// Reverts all changes that no head has yet, and sends none of their bytes any more. Returns the
    /// number of their paths.
    pub async fn cancel(self: &Arc<Self>) -> Result<usize> {
        let _turn = self.tenancy.turn().await;
        let mut waiting = self.view(|index| Vec::from(index.pending.clone()))?;
        // Of the hidden entries, only the parts of uploads have bytes.
        waiting.retain(|it| !it.path.starts_with(HIDDEN) || !extents(it).is_empty());
        let packs: Vec<_> = waiting.iter().flat_map(extents).map(|it| it.0).collect();
        let this = Arc::clone(self);
        let committed = blocking(move || this.committed(waiting)).await?;
        let revert = move |index: &Index| {
            let mut changes = Vec::new();
            for (path, change) in committed {
                let entry = change.and_then(|change| change.entry);
                let present = index.get(&path, None).map(|it| without_extents(it.entry));
                if present != entry.clone().map(without_extents) {
                    changes.push(index.change(path, entry));
                }
            }
            Ok::<_, Error>(changes)
        };
        let changes = self.change(None, revert).await?;
        self.cancelled.send_modify(|all| all.extend(packs));
        self.hurry();
        Ok(changes
            .iter()
            .filter(|it| !it.path.starts_with(HIDDEN))
            .count())
    }

    /// The latest change in the chain for each path of these changes. It reads all commits.
    fn committed(&self, changes: Vec<Change>) -> Result<BTreeMap<String, Option<Change>>> {
        let mut latest: BTreeMap<String, Option<Change>> =
            changes.into_iter().map(|it| (it.path, None)).collect();
        let commits = self.tenancy.state().commits.clone();
        for (hash, _) in commits {
            let (mut commit, _) = Commit::read(&self.tenancy.folder, hash)?
                .ok_or_else(|| Error::Disk("a commit is gone".into()))?;
            for change in commit.open(&self.keys.content)? {
                if let Some(known) = latest.get_mut(&change.path)
                    && known.as_ref().is_none_or(|known| known.at <= change.at)
                {
                    *known = Some(change);
                }
            }
        }
        Ok(latest)
    }
}
