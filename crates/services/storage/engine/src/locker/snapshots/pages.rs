//! The pages of all snapshots.
//!
//! No change removes a page: it is in use while a present snapshot names it. So a history that
//! deletes one snapshot can be merged with a history that adds another with the same pages.

use crate::format::{
    commit::{Change, Entry, Extent},
    page::PageId,
};
use pocketmesh_types::UnixTime;
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

/// The path of a page is this and its id.
const PREFIX: &str = "\0t";
/// A page has no versions. A further change only says where its bytes are now.
const AT: UnixTime = UnixTime(0);

fn path_of(id: PageId) -> String {
    format!("{PREFIX}{}", hex::encode(id))
}

/// `None` unless the path is that of a page.
pub fn id_of(path: &str) -> Option<PageId> {
    hex::decode(path.strip_prefix(PREFIX)?)
        .ok()?
        .try_into()
        .ok()
}

/// The pages of a snapshot's entry, in their order.
pub fn named_by(snapshot: &Entry) -> impl Iterator<Item = PageId> {
    let lists = snapshot.inline.iter();
    lists.flat_map(|ids| ids.0.as_chunks().0).copied()
}

pub fn change(id: PageId, page: &Entry) -> Change {
    Change {
        path: path_of(id),
        at: AT,
        entry: Some(page.clone()),
    }
}

/// A page and the snapshots that name it may arrive in any order.
#[derive(Debug)]
pub struct Slot {
    path: String,
    pub page: Option<Arc<Entry>>,
    pub users: u32,
}

impl Slot {
    fn used(&self) -> Option<&Arc<Entry>> {
        self.page.as_ref().filter(|_| self.users > 0)
    }

    /// The bytes that it keeps from being dropped.
    pub fn extents(&self) -> &[Extent] {
        self.used().map_or(&[], |page| &page.extents)
    }
}

#[derive(Debug, Default)]
pub struct Pages(BTreeMap<PageId, Slot>);

impl Pages {
    pub fn slot(&mut self, id: PageId) -> &mut Slot {
        self.0.entry(id).or_insert_with(|| Slot {
            path: path_of(id),
            page: None,
            users: 0,
        })
    }

    /// A page that is in use.
    pub fn get(&self, id: PageId) -> Option<&Arc<Entry>> {
        self.0.get(&id)?.used()
    }

    /// The same for one that only pruned snapshots may name.
    pub fn known(&self, id: PageId) -> Option<&Arc<Entry>> {
        self.0.get(&id)?.page.as_ref()
    }

    /// Those of some pages that are not in use, as the path, the time and the entry of a change.
    pub fn unused(&self, ids: BTreeSet<PageId>) -> impl Iterator<Item = (&str, UnixTime, &Entry)> {
        let slots = ids.into_iter().filter_map(|id| self.0.get(&id));
        slots
            .filter(|slot| slot.users == 0)
            .filter_map(|slot| Some((&*slot.path, AT, &**slot.page.as_ref()?)))
    }

    /// All that are in use, as the path, the time and the entry of a change.
    pub fn used(&self) -> impl Iterator<Item = (&str, UnixTime, &Entry)> {
        let slots = self.0.values();
        slots.filter_map(|slot| Some((&*slot.path, AT, &**slot.used()?)))
    }

    /// Those that pass a test.
    pub fn such(&self, passes: impl Fn(&Entry) -> bool) -> HashSet<PageId> {
        let slots = self.0.iter();
        slots
            .filter_map(|(&id, slot)| passes(slot.page.as_ref()?).then_some(id))
            .collect()
    }
}
