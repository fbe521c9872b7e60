//! Reads the commits of a head from this disk. All calls block.

use crate::{
    format::{
        commit::{Change, Commit},
        keys::Keys,
        pack::{Pack, PackId},
    },
    locker::index::Index,
};
use pocketmesh_io::Folder;
use pocketmesh_types::{Hash, rental::Head};
use std::{collections::BTreeMap, io};

/// One commit, decoded.
#[derive(Clone)]
pub struct Step {
    pub hash: Hash,
    pub len: u64,
    /// Its length without compression, if this device has the words.
    pub plain_len: u64,
    pub begins_chain: bool,
    pub packs: Vec<Pack>,
    /// Empty without the words.
    pub changes: Vec<Change>,
}

impl Step {
    pub fn apply(self, packs: &mut BTreeMap<PackId, Pack>, index: &mut Index) {
        packs.extend(self.packs.into_iter().map(|pack| (pack.id, pack)));
        self.changes
            .into_iter()
            .for_each(|change| index.apply(change));
        index.lineage.insert(self.hash);
    }
}

/// The commits that lead from `known`, or from nothing, to `head`; the oldest first. `None` if one
/// is missing.
pub fn steps(
    folder: &Folder,
    keys: Option<&Keys>,
    known: Option<Head>,
    head: Option<Head>,
) -> io::Result<Option<Vec<Step>>> {
    let mut steps = Vec::new();
    let mut next = head.map(|head| head.commit);
    while let Some(hash) = next.filter(|_| next != known.map(|head| head.commit)) {
        let Some((mut commit, len)) = Commit::read(folder, hash)? else {
            return Ok(None);
        };
        next = commit.previous;
        let changes = keys.map_or(Ok(Vec::new()), |keys| commit.open(&keys.content))?;
        steps.push(Step {
            hash,
            len,
            plain_len: len + commit.saved,
            begins_chain: next.is_none(),
            changes,
            packs: commit.packs,
        });
    }
    steps.reverse();
    Ok(Some(steps))
}

/// All that one head says.
pub struct Chain {
    pub head: Head,
    pub steps: Vec<Step>,
    pub packs: BTreeMap<PackId, Pack>,
    pub index: Index,
}

impl Chain {
    pub fn new(head: Head, steps: Vec<Step>) -> Self {
        let mut packs = BTreeMap::new();
        let mut index = Index::default();
        for step in &steps {
            step.clone().apply(&mut packs, &mut index);
        }
        Self {
            head,
            steps,
            packs,
            index,
        }
    }

    /// `None` if a commit is missing.
    pub fn read(folder: &Folder, keys: &Keys, head: Head) -> io::Result<Option<Self>> {
        Ok(steps(folder, Some(keys), None, Some(head))?.map(|steps| Self::new(head, steps)))
    }

    /// Its commits that are no ancestors of `other`.
    pub fn beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Step> {
        self.steps
            .iter()
            .filter(|step| !other.index.lineage.contains(step.hash))
    }
}
