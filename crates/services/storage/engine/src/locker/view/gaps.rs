//! Finds where a view lacks files that their folder had. specs/protocol/backups.md §2.

use super::View;
use crate::locker::{
    index::Query,
    snapshots::{Item, folders_of, layer::Layer},
};
use std::{collections::BTreeSet, ptr};

/// Why a path that does not show may exist all the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Gap {
    #[error(
        "the last backup could not read {path} ({why}): back the folder up again, if need be with \
         --exclude"
    )]
    Unread { path: String, why: String },
    #[error(
        "the first backup of /{0} has not finished: let it finish, or remove its files with \
         `pocketmesh storage rm -r`"
    )]
    Unfinished(String),
}

impl View<'_> {
    /// The gap at a path or above it.
    pub fn gap_at(&self, path: &str) -> Option<Gap> {
        let Some(last) = self.last_layer(path) else {
            return self.unfinished(path);
        };
        if last.record.unread == 0 {
            return None;
        }
        let lineage = folders_of(path).chain([path]);
        let mut items = lineage.filter_map(|path| last.item(&self.decoder, path));
        items.find_map(|item| self.unread(last, item))
    }

    /// The gap in one page of a listing. `end` is its last name, if more pages follow.
    pub fn gap_in(&self, query: Query<'_>, end: Option<&str>) -> Option<Gap> {
        let prefix = query.prefix;
        // The listing of an inner folder reports its own gaps.
        let is_listed = |path: &str| {
            query.delimiter != Some("/") || !path[prefix.len()..].trim_suffix('/').contains('/')
        };
        let is_in_page = |path: &str| path.starts_with(prefix) && end.is_none_or(|end| path <= end);
        let unfinished = || {
            let tops = self.staged.iter().filter(|_| query.delimiter != Some("/"));
            let mut inner = tops.filter(|top| top.starts_with(prefix));
            inner.find_map(|top| self.unfinished(top))
        };
        let unread = || {
            self.incomplete_layers().find_map(|layer| {
                let items = layer.items_from(&self.decoder, prefix.max(query.after));
                let page = items.take_while(|item| is_in_page(&item.row.path));
                let mut listed = page.filter(|item| is_listed(&item.row.path));
                listed.find_map(|item| self.unread(layer, item))
            })
        };
        self.gap_at(prefix).or_else(unfinished).or_else(unread)
    }

    /// The last snapshot of each folder, if its run could not read everything.
    fn incomplete_layers(&self) -> impl Iterator<Item = &Layer<'_>> {
        let mut tops = BTreeSet::new();
        let layers = self.layers.iter().filter(|layer| self.was_made(layer));
        let lasts = layers.filter(move |layer| tops.insert(layer.record.source.path.clone()));
        lasts.filter(|layer| layer.record.unread > 0)
    }

    /// The gap that a row is, unless something later has taken its place.
    fn unread(&self, layer: &Layer<'_>, Item { row, .. }: Item) -> Option<Gap> {
        let why = row.problem?;
        let path = row.path;
        let order = layer.record.order;
        let is_last = self
            .last_layer(&path)
            .is_some_and(|last| ptr::eq(last.record, layer.record));
        let is_stored_later = self.index.present_since(&path, self.at) > Some(order);
        let is_removed = folders_of(&path).any(|folder| self.is_removed(folder, order));
        (is_last && !is_stored_later && !is_removed).then_some(Gap::Unread { path, why })
    }

    /// The gap if a path is in a folder that shows the files of a first backup.
    fn unfinished(&self, path: &str) -> Option<Gap> {
        // A backup into the top of the storage leaves the other folders there as they are.
        let mut folders = folders_of(path).enumerate();
        let (_, top) = folders.find(|&(depth, folder)| {
            let is_top = self.staged.contains(&folder) || (depth == 0 && self.staged.contains(&""));
            is_top && self.waiting_in(folder).is_some()
        })?;
        Some(Gap::Unfinished(top.into()))
    }
}
