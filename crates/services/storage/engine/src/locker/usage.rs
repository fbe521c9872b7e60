//! Counts the files of a locker, without listing its snapshots.

use super::{
    index::Index,
    snapshots::{Record, catalog, staging},
    view::View,
};
use pocketmesh_types::UnixTime;
use std::collections::BTreeMap;

/// Some files and links.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    pub files: u64,
    pub bytes: u64,
}

impl Amount {
    pub(crate) fn add(&mut self, files: u64, bytes: u64) {
        self.files += files;
        self.bytes += bytes;
    }
}

/// What a locker holds now.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    /// The last snapshot of each backup, and the files beside these.
    pub all: Amount,
    /// The files that stay until the owner removes them, whatever becomes of snapshots.
    pub stored: Amount,
}

impl Usage {
    pub fn of(index: &Index) -> Self {
        let mut usage = Self::default();
        let mut newest = BTreeMap::<&str, &Record>::new();
        for known in catalog::known(index, UnixTime(u64::MAX), |it| it.is_in_view()) {
            let last = newest
                .entry(&known.record.source.path)
                .or_insert(known.record);
            if last.order < known.record.order {
                *last = known.record;
            }
        }
        for record in newest.values() {
            usage.all.add(record.files, record.bytes);
        }
        let view = View::new(index, "", None);
        for (path, len) in index.sizes() {
            let staged = staging::split(path).map(|(top, rest)| [top, rest].concat());
            if staged.is_none() {
                usage.stored.add(1, len);
            }
            let path = staged.as_deref().unwrap_or(path);
            if !newest.values().any(|it| view.has_row(it, path)) {
                usage.all.add(1, len);
            }
        }
        usage
    }
}
