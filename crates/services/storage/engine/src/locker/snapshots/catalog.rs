//! The decoded records of an index, and which of them are listed or pruned.
//!
//! Retention does not delete a snapshot at once. It marks it as *pruned*, and the snapshot stays
//! readable for as long as a replaced file does.

use super::{PRUNED, RECORDS, Record, pages};
use crate::{Entry, Index, format::page::PageId};
use pocketmesh_types::UnixTime;
use std::collections::BTreeMap;

/// Every record that the chain has had, by its id.
#[derive(Debug, Default)]
pub struct Catalog {
    records: BTreeMap<String, Record>,
    /// The greatest [`Record::order`].
    latest: UnixTime,
}

/// A snapshot that can be read.
pub struct Known<'a> {
    pub id: &'a str,
    pub record: &'a Record,
    pub entry: &'a Entry,
    /// When retention has pruned it.
    pub pruned: Option<UnixTime>,
}

impl Known<'_> {
    pub fn pages(&self) -> impl Iterator<Item = PageId> {
        pages::named_by(self.entry)
    }
}

impl Catalog {
    /// Takes the entry of a path, and returns its record if it has one.
    pub fn learn(&mut self, path: &str, entry: &Entry) -> Option<&Record> {
        let id = path.strip_prefix(RECORDS)?;
        let record = Record::decode(entry)?;
        self.latest = self.latest.max(record.order);
        Some(self.records.entry(id.into()).or_insert(record))
    }

    pub fn latest(&self) -> UnixTime {
        self.latest
    }

    /// Whether the view of any snapshot may have this path.
    pub fn covers(&self, path: &str) -> bool {
        let mut records = self.records.values();
        records.any(|it| it.is_in_view() && path.starts_with(&it.source.path))
    }
}

/// The listed snapshots, and those that were pruned after `since`.
pub fn known(
    index: &Index,
    since: UnixTime,
    is_meant: impl Fn(&Record) -> bool,
) -> impl Iterator<Item = Known<'_>> {
    let meant = index.catalog.records.iter();
    let meant = meant.filter(move |(_, record)| is_meant(record));
    meant.filter_map(move |(id, _)| find(index, id, since))
}

/// One of these.
pub fn find<'a>(index: &'a Index, id: &str, since: UnixTime) -> Option<Known<'a>> {
    let (id, record) = index.catalog.records.get_key_value(id)?;
    let (entry, is_listed) = index.last_entry(&format!("{RECORDS}{id}"))?;
    let pruned = if is_listed {
        None
    } else {
        let marked = index.marked(&format!("{PRUNED}{id}"), None);
        Some(marked.filter(|&at| at > since)?)
    };
    Some(Known {
        id,
        record,
        entry,
        pruned,
    })
}

/// Whether a hidden path is that of a snapshot which was pruned after `since`.
pub fn is_pruned(index: &Index, path: &str, since: UnixTime) -> bool {
    let found = path
        .strip_prefix(RECORDS)
        .and_then(|id| find(index, id, since));
    found.is_some_and(|it| it.pruned.is_some())
}

/// The pages that only such snapshots name.
pub fn pruned_pages(
    index: &Index,
    since: UnixTime,
) -> impl Iterator<Item = (&str, UnixTime, &Entry)> {
    let pruned = known(index, since, |_| true).filter(|it| it.pruned.is_some());
    let ids = pruned.flat_map(|it| pages::named_by(it.entry));
    index.pages.unused(ids.collect())
}
