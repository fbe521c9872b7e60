//! Decides which snapshot shows for a path. specs/protocol/backups.md §2.

use super::{Candidate, View, file_of};
use crate::locker::{
    index::{File, Index},
    snapshots::{self, layer::Layer},
};
use std::collections::BTreeSet;

/// Whether a file has other contents than a row, and was modified later. An object of S3 has only
/// the time at which it was stored.
pub fn is_newer(file: &File, row: &File) -> bool {
    let stored = ((file.stored.0 / 1000) as i64, 0);
    let modified = file.entry.modified.unwrap_or(stored);
    file.entry.etag != row.entry.etag && row.entry.modified.is_some_and(|time| time < modified)
}

/// The last snapshot of each former device of a folder, if the present device may lack its files:
/// its first run has held that snapshot, or has not known of it. `layers` has the newest first.
pub fn rivals(index: &Index, layers: &[Layer<'_>]) -> Vec<usize> {
    let mut met = BTreeSet::new();
    let mut rivals = Vec::new();
    for (at, layer) in layers.iter().enumerate().filter(|it| !it.1.is_pruned) {
        let record = layer.record;
        if !met.insert((&record.source.path, record.source.device)) {
            continue;
        }
        let later = layers[..at].iter().map(|it| it.record);
        let mut later = later.filter(|it| it.source.path == record.source.path);
        let is_succeeded = later.clone().next().is_some();
        // A run that knows a snapshot continues its series, with a greater number.
        let is_unknown = later.any(|it| it.series != record.series || it.number <= record.number);
        if is_succeeded && (is_unknown || snapshots::is_held(index, layer.id)) {
            rivals.push(at);
        }
    }
    rivals
}

impl<'a> View<'a> {
    /// The snapshots whose folders have the place of a path, the newest first.
    pub(super) fn covering(&self, path: &str) -> impl Iterator<Item = &Layer<'a>> {
        let layers = self.layers.iter();
        layers.filter(move |it| self.was_made(it) && it.record.covers(path))
    }

    /// The last of these. One that has left a folder out does not replace that folder's own backup.
    pub(super) fn last_layer(&self, path: &str) -> Option<&Layer<'a>> {
        self.covering(path).reduce(|last, earlier| {
            let top = &earlier.record.source.path;
            let is_left_out = top.len() > last.record.source.path.len()
                && last.item(&self.decoder, path).is_none()
                && !last.has_inside(&self.decoder, top);
            if is_left_out { earlier } else { last }
        })
    }

    /// What the last snapshot has at a path, unless a former device had something newer.
    pub(super) fn last_version(&self, path: &str) -> Option<Candidate> {
        let last = self.last_layer(path)?;
        let source = &last.record.source;
        let mut file = self.row(last, path).map(|item| file_of(last, item));
        for &at in &self.rivals {
            let rival = &self.layers[at];
            let theirs = &rival.record.source;
            if theirs.path != source.path || theirs.device == source.device {
                continue;
            }
            let Some(item) = self.row(rival, path) else {
                continue;
            };
            let version = file_of(rival, item);
            let is_missed = match &file {
                Some(file) => is_newer(&version, file),
                // If a later run has seen the file, the owner has deleted it since.
                None => !self.layers[..at]
                    .iter()
                    .any(|it| self.row(it, path).is_some()),
            };
            if is_missed && !self.is_removed(path, rival.record.order) {
                file = Some(version);
            }
        }
        let order = last.record.order;
        file.map(|file| Candidate { order, file })
    }
}
