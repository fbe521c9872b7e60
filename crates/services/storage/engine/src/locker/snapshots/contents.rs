//! Lists, finds and compares the files of snapshots. It needs neither a keeper nor a lock.

use super::readable;
use crate::{
    Entry, Error, Index, Result,
    format::page::{self, Item, PageId},
};
use std::{cmp::Ordering, collections::HashSet, iter, sync::Arc};

/// The pages of one snapshot, in the order of their paths.
#[derive(Default)]
pub struct Contents(pub(super) Vec<(PageId, Arc<Entry>)>);

/// What two snapshots have for one path, if that differs.
pub struct Difference {
    pub before: Option<Item>,
    pub after: Option<Item>,
}

impl Contents {
    /// The snapshot may be pruned.
    pub fn of(index: &Index, id: &str) -> Result<Self> {
        let find = |page| Some((page, Arc::clone(index.pages.known(page)?)));
        let found: Option<_> = readable(index, id)?.pages().map(find).collect();
        let lost = || Error::Lost(format!("the listing of snapshot {id}"));
        found.map(Self).ok_or_else(lost)
    }

    /// The pages with paths from `start` on.
    fn pages_from(&self, start: &str) -> &[(PageId, Arc<Entry>)] {
        &self.0[self.0.partition_point(|(_, it)| page::end(it) < start)..]
    }

    /// The items from the path `start` on.
    pub fn starting_at(&self, start: String) -> impl Iterator<Item = Item> {
        let pages = self.pages_from(&start).iter();
        let items = pages.flat_map(|(_, it)| page::items(it));
        items.skip_while(move |item| item.row.path < start)
    }

    /// The items of these paths, in the same order. It decodes each page once.
    pub fn find(&self, paths: &[&str]) -> Vec<Option<Item>> {
        let mut sorted = Vec::from_iter(paths.iter().copied().zip(0..));
        sorted.sort_unstable();
        let mut found = vec![None; paths.len()];
        let mut items = Vec::<Item>::new();
        for (path, place) in sorted {
            if items.last().is_none_or(|last| *last.row.path < *path)
                && let Some((_, next)) = self.pages_from(path).first()
            {
                items = page::items(next);
            }
            let at = items.binary_search_by_key(&path, |item| &item.row.path);
            found[place] = at.ok().map(|at| items[at].clone());
        }
        found
    }

    /// The paths after `after` that `later` has otherwise. It skips the pages that both have.
    pub fn compare<'a>(
        &'a self,
        later: &'a Self,
        after: &'a str,
    ) -> impl Iterator<Item = Difference> {
        let mut old = self.without(later, after).peekable();
        let mut new = later.without(self, after).peekable();
        let pairs = iter::from_fn(move || {
            let order = match (old.peek(), new.peek()) {
                (Some(old), Some(new)) => old.row.path.cmp(&new.row.path),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return None,
            };
            Some(Difference {
                before: old.next_if(|_| order.is_le()),
                after: new.next_if(|_| order.is_ge()),
            })
        });
        pairs.filter(|Difference { before, after }| {
            let both = before.as_ref().zip(after.as_ref());
            both.is_none_or(|(before, after)| !before.row.is_like(&after.row))
        })
    }

    fn without<'a>(&'a self, other: &'a Self, after: &'a str) -> impl Iterator<Item = Item> {
        let shared: HashSet<_> = other.0.iter().map(|(id, _)| id).collect();
        let pages = self.pages_from(after).iter();
        pages
            .filter(move |(id, _)| !shared.contains(id))
            .flat_map(|(_, it)| page::items(it))
            .filter(move |item| *item.row.path > *after)
    }
}
