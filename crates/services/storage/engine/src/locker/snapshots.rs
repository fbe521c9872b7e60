//! Snapshots: what one folder held in one run of a backup.
//! specs/protocol/backups.md §3.
//!
//! A snapshot is a hidden entry that names *pages*. A page lists some consecutive files, and its
//! extents are their bytes. So compaction, merges and exports treat it like any file.

pub(crate) mod catalog;
mod changes;
mod contents;
mod holds;
mod keep;
pub(crate) mod layer;
pub(crate) mod pages;
mod pins;
mod pruning;
mod recording;
pub mod staging;

pub use crate::format::{
    keep::Keep,
    page::{Attributes, Item, Row},
    record::{Changes, Record, Source},
};
pub use changes::{LOG_SUFFIXES, folders_of};
pub use contents::{Contents, Difference};
pub(crate) use pins::Pins;
pub use pins::{pin, unpin};
pub(crate) use pruning::spare_protected;
pub use pruning::{keep_forever, prune};
pub use recording::{Recording, Run};

use super::{Locker, index::Index, retention::Retention};
use crate::{
    Error, Result,
    format::commit::{Change, Entry, Extent},
};
use catalog::Known;
use pocketmesh_types::UnixTime;
use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

/// The path of a snapshot is this and its id.
const RECORDS: &str = "\0s";
/// An entry with this and an id holds that snapshot. Its `etag` has the reason.
const HOLDS: &str = "\0h";
/// The same for one that the owner wants to keep.
const KEPT: &str = "\0k";
/// The same for one that retention has removed.
const PRUNED: &str = "\0d";
/// An entry with this and a path hides what earlier backups have found there.
pub(crate) const GONE: &str = "\0g";
/// A file that was uploaded `aside` waits for the next snapshot, with this in front of its path.
pub const ASIDE: &str = "\0x";

/// A snapshot in the index.
#[derive(Debug, Clone)]
pub struct Snapshot {
    pub id: String,
    pub record: Record,
    /// Why retention must not delete it before the owner has answered.
    pub hold: Option<String>,
    /// Whether it has not reached the keepers yet.
    pub is_pending: bool,
    /// Whether the owner has exempted it from retention.
    pub is_kept: bool,
    /// When retention has removed it.
    pub pruned: Option<UnixTime>,
}

impl Snapshot {
    /// The listed ones. Series are sorted by source, and each has its oldest first.
    pub fn all(index: &Index) -> Vec<Self> {
        Self::since(index, UnixTime(u64::MAX))
    }

    /// The same with the pruned ones that can still be read.
    pub fn with_pruned(index: &Index) -> Vec<Self> {
        Self::since(index, Retention::complete_since(index))
    }

    fn since(index: &Index, since: UnixTime) -> Vec<Self> {
        let pending = index.pending.iter().map(|change| &*change.path);
        let pending: HashSet<_> = pending.filter_map(|it| it.strip_prefix(RECORDS)).collect();
        let mut series = BTreeMap::<String, Vec<Self>>::new();
        for Known {
            id, record, pruned, ..
        } in catalog::known(index, since, |_| true)
        {
            let marker = |prefix| index.get_stored(&format!("{prefix}{id}"), None);
            series.entry(record.series.clone()).or_default().push(Self {
                id: id.into(),
                record: record.clone(),
                hold: marker(HOLDS).map(|file| file.entry.etag),
                is_pending: pruned.is_none() && pending.contains(id),
                is_kept: marker(KEPT).is_some(),
                pruned,
            });
        }
        let mut series = Vec::from_iter(series.into_values());
        for one in &mut series {
            one.sort_by_key(|it| it.record.rank());
        }
        series.sort_by(|one, other| one[0].record.source.cmp(&other[0].record.source));
        series.concat()
    }

    /// The series of the last run of exactly this source, or else a new one.
    pub fn series_of(index: &Index, source: &Source) -> String {
        let runs = catalog::known(index, UnixTime(u64::MAX), |it| it.source == *source);
        let last = runs.max_by_key(|it| it.record.order);
        last.map_or_else(|| source.series(), |it| it.record.series.clone())
    }

    /// Those of one series, also pruned ones, the oldest first.
    fn series(index: &Index, series: &str) -> Vec<Self> {
        let mut all = Self::with_pruned(index);
        all.retain(|it| it.record.series == series);
        all
    }

    /// The one with which the next run of a series is compared.
    pub fn previous(index: &Index, series: &str) -> Option<(Self, Contents)> {
        let listed = Self::series(index, series)
            .into_iter()
            .filter(Self::is_listed);
        listed
            .rev()
            .find_map(|it| Contents::of(index, &it.id).ok().map(|found| (it, found)))
    }

    fn is_listed(&self) -> bool {
        self.pruned.is_none()
    }
}

/// Whether a hidden path is that of a snapshot, or of a mark on one.
pub(super) fn is_record(path: &str) -> bool {
    [RECORDS, HOLDS, KEPT, PRUNED]
        .iter()
        .any(|it| path.starts_with(it))
}

pub(super) fn is_held(index: &Index, id: &str) -> bool {
    index.present_since(&format!("{HOLDS}{id}"), None).is_some()
}

/// A listed snapshot, or one that was pruned lately.
fn readable<'a>(index: &'a Index, id: &str) -> Result<Known<'a>> {
    catalog::find(index, id, Retention::complete_since(index)).ok_or_else(|| {
        Error::Invalid(format!(
            "there is no snapshot {}: `pocketmesh storage snapshots` lists them",
            id.escape_debug()
        ))
    })
}

fn mark(index: &Index, prefix: &str, id: &str, etag: String) -> Change {
    let entry = Entry {
        etag,
        ..Entry::default()
    };
    index.change(format!("{prefix}{id}"), Some(entry))
}

fn removal(index: &Index, prefix: &str, id: &str) -> Option<Change> {
    let path = format!("{prefix}{id}");
    index.present_since(&path, None)?;
    Some(index.change(path, None))
}

async fn remove(
    locker: &Arc<Locker>,
    prefixes: &'static [&'static str],
    ids: Vec<String>,
) -> Result<()> {
    let decide = move |index: &Index| {
        let mut changes = Vec::new();
        for id in &ids {
            readable(index, id)?;
            changes.extend(prefixes.iter().filter_map(|it| removal(index, it, id)));
        }
        Ok(changes)
    };
    locker.change(None, decide).await.map(drop)
}

/// Deletes snapshots, be they held, kept or pruned.
pub async fn forget(locker: &Arc<Locker>, ids: Vec<String>) -> Result<()> {
    remove(locker, &[RECORDS, HOLDS, KEPT, PRUNED], ids).await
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
    catalog::known(&state.index, UnixTime(0), |_| true)
        .filter(|it| !it.pages().all(|id| whole.contains(&id)))
        .map(|it| it.id.to_owned())
        .collect()
}
