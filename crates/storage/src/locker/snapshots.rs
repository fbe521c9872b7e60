//! Snapshots: what one folder of one device held in one run of a backup.
//! specs/protocol/backups.md §3.
//!
//! A snapshot is a hidden entry that names *pages*. A page lists some consecutive files, and its
//! extents are their bytes. So compaction, merges and exports treat it like any file.

mod changes;
mod contents;
mod keep;
mod page;
pub(crate) mod pages;
mod recording;

pub use changes::{Changes, LOG_SUFFIXES};
pub use contents::{Contents, Difference};
pub use keep::Keep;
pub use page::{Item, Row};
pub use recording::Recording;

use super::{
    Locker,
    index::{File, Index},
};
use crate::{
    Error, Result,
    format::commit::{Change, Entry, Extent},
};
use pages::PageId;
use pocketmesh_types::{Bytes, Hash, PeerId, UnixTime};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize};
use std::{collections::HashSet, sync::Arc};

/// The path of a snapshot is this and its id.
const RECORDS: &str = "\0s";
/// An entry with this and an id holds that snapshot. Its `etag` has the reason.
const HOLDS: &str = "\0h";
/// A file whose path has this in front waits for a snapshot, and replaces no stored file.
pub const ASIDE: &str = "\0x";
const ID_BYTES: usize = 6;

/// What a series of snapshots shows. Retention treats each series by itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Source {
    pub device: PeerId,
    /// The absolute path on that device.
    pub place: String,
    /// How the paths of its files begin.
    pub path: String,
}

/// The unchangeable facts of a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    pub source: Source,
    /// Orders the snapshots of a source, whatever its clock does.
    pub number: u64,
    pub time: UnixTime,
    /// The seconds by which the device's zone was ahead of UTC.
    pub utc_offset: i32,
    pub keep: Keep,
    /// Earlier choices, each with the time until which it applies too.
    pub former: Vec<(Keep, UnixTime)>,
    pub files: u64,
    pub bytes: u64,
    /// The paths that the run could not read.
    pub unread: u64,
    /// Since the snapshot before.
    pub changes: Changes,
}

impl Record {
    /// An empty folder may be a missing disk.
    fn is_complete(&self) -> bool {
        self.unread == 0 && self.files > 0
    }

    /// The id of a snapshot with these pages, and its entry.
    fn encode(&self, pages: &[PageId]) -> (String, Entry) {
        let record = cbor::encode(self);
        let Hash(mut id) = Hash::of(&[&record, pages.as_flattened()].concat());
        // An id that begins with a letter passes neither for a number nor for an age such as `3d`.
        id[0] |= 0xc0;
        let entry = Entry {
            etag: hex::encode(record),
            inline: Some(Box::new(Bytes(pages.concat()))),
            ..Entry::default()
        };
        (hex::encode(&id[..ID_BYTES]), entry)
    }
}

/// A snapshot in the index.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub id: String,
    pub record: Record,
    /// Why retention must not delete it before the owner has answered.
    pub hold: Option<String>,
    /// Whether it has not reached the keepers yet.
    pub is_pending: bool,
}

impl Snapshot {
    /// Sorted by source, and then the oldest first.
    pub fn all(index: &Index) -> Vec<Self> {
        let pending = index.pending.iter().map(|change| &change.path);
        let pending: HashSet<_> = pending.filter(|it| it.starts_with(RECORDS)).collect();
        let decode = |File { path, entry, .. }| {
            let id = &path[RECORDS.len()..];
            let hold = index.get(&format!("{HOLDS}{id}"), None);
            Some(Self {
                record: cbor::decode(&hex::decode(entry.etag).ok()?, usize::MAX).ok()?,
                hold: hold.map(|file| file.entry.etag),
                is_pending: pending.contains(&path),
                id: id.into(),
            })
        };
        let mut all = Vec::from_iter(index.under(RECORDS).filter_map(decode));
        all.sort_by_cached_key(|Self { record, .. }| {
            (record.source.clone(), record.number, record.time)
        });
        all
    }

    /// Those of one source, the oldest first.
    pub fn series(index: &Index, source: &Source) -> Vec<Self> {
        let mut all = Self::all(index);
        all.retain(|it| it.record.source == *source);
        all
    }

    /// The one with which the next run of a source is compared.
    pub fn previous(index: &Index, source: &Source) -> Option<(Self, Contents)> {
        Self::series(index, source)
            .into_iter()
            .rev()
            .find_map(|it| Contents::of(index, &it.id).ok().map(|found| (it, found)))
    }
}

/// Whether a hidden path is that of a snapshot or of its hold.
pub(super) fn is_record(path: &str) -> bool {
    path.starts_with(RECORDS) || path.starts_with(HOLDS)
}

fn entry_of(index: &Index, id: &str) -> Result<Entry> {
    let file = index.get(&format!("{RECORDS}{id}"), None);
    file.map(|file| file.entry).ok_or_else(|| {
        Error::Invalid(format!(
            "there is no snapshot {}: `pocketmesh storage snapshots` lists them",
            id.escape_debug()
        ))
    })
}

fn removal(index: &Index, prefix: &str, id: &str) -> Option<Change> {
    let file = index.get(&format!("{prefix}{id}"), None)?;
    Some(index.change(file.path, None))
}

async fn remove(
    locker: &Arc<Locker>,
    prefixes: &'static [&'static str],
    ids: Vec<String>,
) -> Result<()> {
    let decide = move |index: &Index| {
        let mut changes = Vec::new();
        for id in &ids {
            entry_of(index, id)?;
            changes.extend(prefixes.iter().filter_map(|it| removal(index, it, id)));
        }
        Ok(changes)
    };
    locker.change(None, decide).await.map(drop)
}

/// Deletes snapshots, held or not.
pub async fn forget(locker: &Arc<Locker>, ids: Vec<String>) -> Result<()> {
    remove(locker, &[RECORDS, HOLDS], ids).await
}

/// Leaves held snapshots to retention.
pub async fn release(locker: &Arc<Locker>, ids: Vec<String>) -> Result<()> {
    remove(locker, &[HOLDS], ids).await
}

/// The ids of the snapshots of which the keepers have lost something, by their latest answers.
pub fn damaged(locker: &Locker) -> HashSet<String> {
    let lost = locker.tenancy.lost_packs();
    let spool = locker.spool.lock();
    let state = locker.tenancy.state();
    let has = |Extent(pack, ..): &Extent| {
        (state.packs.contains_key(pack) && !lost.contains(pack)) || spool.has(*pack)
    };
    let whole = state.index.pages.such(|page| page.extents.iter().all(has));
    let records = state.index.under(RECORDS);
    records
        .filter(|it| !pages::named_by(&it.entry).all(|id| whole.contains(&id)))
        .map(|it| it.path[RECORDS.len()..].to_owned())
        .collect()
}
