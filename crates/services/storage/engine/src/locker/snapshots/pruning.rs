//! Removes the snapshots that no rule keeps, and brings them back. specs/protocol/backups.md §4.

use super::{
    GONE, HOLDS, KEPT, Keep, PRUNED, Pins, RECORDS, Record, Snapshot, catalog, keep::select, mark,
    pages, readable, removal,
};
use crate::{Change, Entry, Error, Index, Locker, Result, Retention};
use pocketmesh_types::UnixTime;
use std::{collections::BTreeSet, sync::Arc};

/// The changes that prune a series when `newest` is added to it.
pub(super) fn thin_out(
    index: &Index,
    pins: &Pins,
    series: &[Snapshot],
    newest: &Record,
) -> Vec<Change> {
    let now = index.clock.confirmed();
    let horizon = Retention::of(index).map_or(UnixTime(0), |it| it.horizon(now));
    let listed = Vec::from_iter(series.iter().filter(|it| it.is_listed()));
    let records = Vec::from_iter(listed.iter().map(|it| &it.record).chain([newest]));
    let choices = newest.former.iter().map(|it| it.0).chain([newest.keep]);
    let mut kept = BTreeSet::from_iter(choices.flat_map(|keep| select(keep, &records, horizon)));
    kept.extend(last_of_each_device(&records));
    let mut changes = Vec::new();
    for (at, snapshot) in listed.into_iter().enumerate() {
        let id = &snapshot.id;
        // The packs of a pending one must still be sent: a head will name it before its removal.
        if kept.contains(&at) || snapshot.hold.is_some() || snapshot.is_kept || snapshot.is_pending
        {
            continue;
        }
        if pins.has(id) {
            tracing::info!(id, "a snapshot is not pruned, because it is being restored");
            continue;
        }
        tracing::debug!(id, keep = %newest.keep, "pruning a snapshot");
        changes.extend(removal(index, RECORDS, id));
        changes.push(index.mark(format!("{PRUNED}{id}")));
    }
    changes
}

/// A device that was lost may have had files that its successor never got.
fn last_of_each_device(records: &[&Record]) -> BTreeSet<usize> {
    let mut seen = BTreeSet::new();
    let mut seen_complete = BTreeSet::new();
    let newest_first = records.iter().enumerate().rev();
    let last = newest_first.filter(|(_, it)| {
        let is_last_complete = it.is_complete() && seen_complete.insert(it.source.device);
        seen.insert(it.source.device) || is_last_complete
    });
    last.map(|(at, _)| at).collect()
}

/// The changes that remove the marks without an effect: those on snapshots that can no longer be
/// read, and those on paths in `top` that no snapshot is older than.
pub(super) fn sweep(index: &Index, top: &str) -> Vec<Change> {
    if Retention::of(index).is_err() {
        return Vec::new();
    }
    let horizon = Retention::complete_since(index);
    let overlaps =
        |it: &Record| it.source.path.starts_with(top) || top.starts_with(&it.source.path);
    let shown = catalog::known(index, horizon, |it| it.is_in_view() && overlaps(it));
    let oldest = shown.map(|it| it.record.order).min();
    let gone = format!("{GONE}{top}");
    let mut changes = Vec::new();
    for (prefix, limit) in [
        (PRUNED, horizon),
        (&gone, oldest.unwrap_or(UnixTime(u64::MAX))),
    ] {
        let marks = index.under(prefix).map(|it| it.path);
        let stale = marks.filter(|it| index.marked(it, None) < Some(limit));
        changes.extend(stale.map(|it| index.change(it, None)));
    }
    changes
}

/// The changes that list a pruned snapshot again. There are none for a listed one.
pub(super) fn revival(index: &Index, id: &str) -> Result<Vec<Change>> {
    let known = readable(index, id)?;
    let mut changes = Vec::new();
    if known.pruned.is_none() {
        return Ok(changes);
    }
    // A history that is merged later takes only the pages that come with a snapshot.
    for page in known.pages().filter(|&it| index.pages.get(it).is_none()) {
        let lost = || Error::Lost(format!("the listing of snapshot {id}"));
        changes.push(pages::change(
            page,
            index.pages.known(page).ok_or_else(lost)?,
        ));
    }
    changes.extend(removal(index, PRUNED, id));
    changes.push(index.change(format!("{RECORDS}{id}"), Some(Entry::clone(known.entry))));
    Ok(changes)
}

/// Amends the changes that `main` takes from `branch`, so that neither history's pruning ends a
/// snapshot which the other has held or kept.
pub fn spare_protected(main: &Index, branch: &Index, changes: &mut Vec<Change>) {
    for (index, other) in [(main, branch), (branch, main)] {
        for known in catalog::known(index, UnixTime(u64::MAX), |_| true) {
            let id = known.id;
            let is_marked = |prefix: &&str| {
                index
                    .present_since(&format!("{prefix}{id}"), None)
                    .is_some()
            };
            let record = format!("{RECORDS}{id}");
            if ![HOLDS, KEPT].iter().any(is_marked) || other.present_since(&record, None).is_some()
            {
                continue;
            }
            changes.retain(|it| it.path != record && it.path.strip_prefix(PRUNED) != Some(id));
            if main.present_since(&record, None).is_none() {
                changes.extend(removal(main, PRUNED, id));
                let at = main
                    .last_change(&record)
                    .map_or(known.record.time, |it| UnixTime(it.at.0 + 1));
                let theirs = branch.last_change(&record);
                changes.extend(theirs.map(|it| Change {
                    at: at.max(it.at),
                    ..it
                }));
            }
        }
    }
}

/// Exempts snapshots from retention, and brings pruned ones back.
pub async fn keep_forever(locker: &Arc<Locker>, ids: BTreeSet<String>) -> Result<()> {
    let decide = move |index: &Index| {
        let mut changes = Vec::new();
        for id in &ids {
            changes.extend(revival(index, id)?);
            changes.push(mark(index, KEPT, id, String::new()));
        }
        Ok(changes)
    };
    locker.change(None, decide).await.map(drop)
}

/// Prunes a series as its next run would, for a run that finds no room. The newest snapshot stays.
/// Returns the ids.
pub async fn prune(locker: &Arc<Locker>, series: String, keep: Keep) -> Result<Vec<String>> {
    let this = Arc::clone(locker);
    let decide = move |index: &Index| {
        let mut series = Snapshot::series(index, &series);
        series.retain(Snapshot::is_listed);
        let Some(last) = series.last().map(|it| it.record.clone()) else {
            return Ok(Vec::new());
        };
        for at in last_of_each_device(&Vec::from_iter(series.iter().map(|it| &it.record))) {
            series[at].is_kept = true;
        }
        let next = Record {
            time: index.clock.now(),
            keep,
            former: Vec::new(),
            ..last
        };
        Ok::<_, Error>(thin_out(index, &this.pins, &series, &next))
    };
    let changes = locker.change(None, decide).await?;
    let ids = changes.iter().filter_map(|it| it.path.strip_prefix(PRUNED));
    Ok(ids.map(String::from).collect())
}
