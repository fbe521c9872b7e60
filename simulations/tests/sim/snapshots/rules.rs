//! Retention and holds, as specs/protocol/backups.md §4 and §5 state them.

use super::{copy::PlainCopy, model::Ids, programs::DATABASE};
use jiff::{Timestamp, tz::TimeZone};
use pocketmesh_storage_api::snapshot::Snapshot;
use pocketmesh_types::UnixTime;
use std::{collections::BTreeMap, path::Path, time::Duration};

const OBJECTS: &str = "code/.git/objects";
pub const WEEK: Duration = Duration::from_secs(7 * 24 * 3600);
pub const DEFAULT_KEEP: &str = "last=10,hourly=24,daily=14,weekly=8,monthly=12";

/// The snapshots that one `--keep` promises. `series` ends with the newest.
pub fn promised(keep: &str, series: &[&Snapshot]) -> Ids {
    let now = series[series.len() - 1].time;
    let mut complete = series.to_vec();
    complete.retain(|it| it.files > 0 && it.unread == 0);
    let mut kept = Vec::new();
    for some in [series, &complete] {
        let last_of_device =
            |one: &&Snapshot| some.iter().rfind(|it| it.device == one.device).copied();
        kept.extend(some.iter().filter_map(last_of_device));
        kept.extend(keep.split(',').flat_map(|rule| kept_by(rule, some, now)));
    }
    kept.into_iter().map(|it| it.id.clone()).collect()
}

fn kept_by<'a>(rule: &str, series: &[&'a Snapshot], now: UnixTime) -> Vec<&'a Snapshot> {
    if rule == "retention" {
        let recent = series.windows(2).filter(|pair| pair[1].time + WEEK >= now);
        return recent.map(|pair| pair[0]).collect();
    }
    let (unit, count) = rule.split_once('=').unwrap();
    let count = count.parse().unwrap();
    let periods = series.chunk_by(|one, next| period(unit, one) == period(unit, next));
    let mut kept = Vec::from_iter(periods.rev().take(count).map(|it| it[it.len() - 1]));
    if kept.len() < count {
        kept.extend(series.first());
    }
    kept
}

fn period(unit: &str, snapshot: &Snapshot) -> String {
    let format = match unit {
        "last" => return snapshot.id.clone(),
        "hourly" => "%F %H",
        "daily" => "%F",
        "weekly" => "%G %V",
        "monthly" => "%Y %m",
        _ => "%Y",
    };
    let time = Timestamp::from_millisecond(snapshot.time.0 as i64).unwrap();
    time.to_zoned_datetime(TimeZone::UTC)
        .strftime(format)
        .to_string()
}

/// Whether a run must hold the snapshot before it. `None` if that depends on the borders of chunks,
/// or on single folders. No folder here has 1,000 files or 1 MiB.
pub fn holds(old: &PlainCopy, new: &PlainCopy, is_handover: bool) -> Option<bool> {
    let arrived = Vec::from_iter(
        new.files()
            .filter(|&(path, bytes)| old.file(path) != Some(bytes)),
    );
    let is_repacked = arrived
        .iter()
        .any(|it| it.0.starts_with(OBJECTS) && it.0.extension().is_some_and(|it| it == "pack"));
    let lost = old.files().filter(|&(path, bytes)| {
        if is_repacked && path.starts_with(OBJECTS) && new.file(path).is_none() {
            return false;
        }
        new.file(path) != Some(bytes) && !is_log(path) && !arrived.iter().any(|it| it.1 == bytes)
    });
    let (mut replaced, vanished): (BTreeMap<_, _>, _) =
        lost.partition(|it| new.file(it.0).is_some());
    // A valid database is no loss, but only a run that sends it has checked it.
    replaced.remove(Path::new(DATABASE));
    let has_database = old.file(Path::new(DATABASE)).is_some();
    // The other name of a hard link changes with it, and so may count as its new place.
    let mut contents = vanished.values().chain(replaced.values());
    if contents.any(|lost| old.is_linked(lost)) {
        return None;
    }
    let files = old.files().count();
    let bytes: usize = old.files().map(|it| it.1.len()).sum();
    let vanished_bytes: usize = vanished.values().map(|it| it.len()).sum();
    let is_much = 4 * vanished.len() >= files || 4 * vanished_bytes >= bytes.max(1);
    // In a snapshot, the database has the pages of its log too.
    if has_database && is_much && vanished.len() >= 3 && 4 * vanished.len() < files {
        return None;
    }
    let mut folders = vanished.keys().flat_map(|it| it.ancestors().skip(1));
    if (vanished.len() >= 3 && is_much)
        || (replaced.len() >= 10 && 4 * replaced.len() >= files)
        || (is_handover && !vanished.is_empty())
        || folders.any(|it| is_hollow(new, it))
    {
        return Some(true);
    }
    // Some of them may be older versions.
    if is_handover && !replaced.is_empty() {
        return None;
    }
    let replaced = replaced.len() + usize::from(has_database);
    let are_all = files >= 3 && replaced == files;
    (replaced < 10 && !are_all && replaced + vanished.len() < 20).then_some(false)
}

fn is_log(path: &Path) -> bool {
    let path = path.to_string_lossy();
    path.ends_with("-wal") || path.ends_with("-shm")
}

fn is_hollow(copy: &PlainCopy, folder: &Path) -> bool {
    let is_hidden = folder
        .iter()
        .any(|it| it.as_encoded_bytes().starts_with(b"."));
    let is_bare = copy.is_empty_folder(folder) || copy.unread.contains(folder);
    copy.file(folder).is_some() || (is_bare && !is_hidden)
}
