//! Counts what a run has changed, and decides whether that looks like an accident or an attack.
//! specs/protocol/backups.md §5.

use super::{Contents, Difference, Item, Record, Snapshot};
use crate::{Extent, locker::compact::union};
use pocketmesh_types::{Hash, size::Size, text::count};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};

// All thresholds are guesses.
/// One part in this many is much.
const SHARE: u64 = 4;
/// So many vanished files are much in any folder.
const MANY_FILES: u64 = 1000;
/// Less is ordinary work in any folder.
const VANISHED_FILES_MIN: u64 = 3;
const REPLACED_FILES_MIN: u64 = 10;
const BYTES_MIN: u64 = 1 << 20;
/// A database removes and rewrites these files by itself.
pub const LOG_SUFFIXES: [&str; 3] = ["-wal", "-journal", "-shm"];

/// Files and links, compared with the snapshot before. Content that has only moved is not counted
/// as vanished or replaced.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Changes {
    pub added: u64,
    pub replaced: u64,
    /// The bytes of replaced files that their new versions do not share.
    pub replaced_bytes: u64,
    pub vanished: u64,
    pub vanished_bytes: u64,
}

/// Two consecutive snapshots, compared.
pub struct Comparison {
    pub changes: Changes,
    /// Says which folder has lost all its files, as if its disk were missing.
    hollow_folder: Option<String>,
}

impl Comparison {
    pub fn new(old: &Contents, new: &Contents) -> Self {
        let file = |item: Option<Item>| item.filter(|it| it.row.is_file());
        let content = |item: &Item| Hash::of(item.row.etag.as_bytes()).to_u64();
        let arrived = old.compare(new, "").filter_map(|it| file(it.after));
        let arrived: HashSet<_> = arrived.map(|item| content(&item)).collect();
        let mut changes = Changes::default();
        let mut losses = BTreeMap::<String, u64>::new();
        for Difference { before, after } in old.compare(new, "") {
            match (file(before), file(after)) {
                (None, after) => changes.added += u64::from(after.is_some()),
                (Some(before), _) if arrived.contains(&content(&before)) || is_log(&before) => {}
                (Some(before), Some(after)) => {
                    changes.replaced += 1;
                    changes.replaced_bytes += unshared(before.extents, after.extents);
                }
                (Some(Item { row, .. }), None) => {
                    changes.vanished += 1;
                    changes.vanished_bytes += row.len;
                    for (end, _) in row.path.match_indices('/') {
                        *losses.entry(row.path[..end].into()).or_default() += 1;
                    }
                }
            }
        }
        // With more, the owner is alerted anyway.
        let mut losses = losses.iter().filter(|_| changes.vanished < MANY_FILES);
        Self {
            changes,
            hollow_folder: losses.find_map(|(folder, &files)| hollow(new, folder, files)),
        }
    }

    /// Why the snapshot of `before` must be held, if it must.
    pub fn alarm(self, before: &Record, series: &[Snapshot]) -> Option<String> {
        let changes = self.changes;
        let are_many = |files| SHARE * files >= before.files;
        let is_much = |bytes| SHARE * bytes >= before.bytes.max(1);
        let amount = |files, bytes| {
            let all = count(before.files, "file");
            format!(
                "{files} of {all} ({} of {})",
                Size(bytes),
                Size(before.bytes)
            )
        };

        let (files, bytes) = (changes.vanished, changes.vanished_bytes);
        if files >= MANY_FILES
            || (files >= VANISHED_FILES_MIN && (are_many(files) || is_much(bytes)))
            || (bytes >= BYTES_MIN && is_much(bytes))
        {
            let usual = || format!("{} vanished", amount(files, bytes));
            return Some(self.hollow_folder.unwrap_or_else(usual));
        }

        let (files, bytes) = (changes.replaced, changes.replaced_bytes);
        // A nightly dump replaces most bytes of its folder, and is worth one alert.
        let is_habit = series.iter().any(|Snapshot { record, .. }| {
            record.changes.replaced < REPLACED_FILES_MIN
                && 2 * record.changes.replaced_bytes > bytes
        });
        let are_all = files >= VANISHED_FILES_MIN && files == before.files;
        if (files >= REPLACED_FILES_MIN && (are_many(files) || is_much(bytes)))
            || ((bytes >= BYTES_MIN || are_all) && is_much(bytes) && !is_habit)
        {
            return Some(format!("{} got other contents", amount(files, bytes)));
        }
        self.hollow_folder
    }
}

fn is_log(item: &Item) -> bool {
    LOG_SUFFIXES.iter().any(|it| item.row.path.ends_with(it))
}

fn unshared(old: Vec<Extent>, new: Vec<Extent>) -> u64 {
    let len = |extents| -> u64 { union(extents).iter().map(|it| u64::from(it.2)).sum() };
    len([&old[..], &new].concat()) - len(new)
}

/// `folder` has no slash at its end.
fn hollow(new: &Contents, folder: &str, vanished: u64) -> Option<String> {
    let files = count(vanished, "file");
    if new.find(&[folder])[0].is_some() {
        return Some(format!(
            "the folder {folder} with {files} became a file, or a link whose target is not stored"
        ));
    }
    // Programs empty their hidden folders all the time, and people their trash.
    let mut names = folder.split('/');
    if names.any(|it| it.starts_with('.') || it.eq_ignore_ascii_case("trash")) {
        return None;
    }
    let prefix = format!("{folder}/");
    let items = new.starting_at(prefix.clone()).take(2);
    let inside = Vec::from_iter(items.filter(|it| it.row.path.starts_with(&prefix)));
    match &inside[..] {
        [only] if only.row.path != prefix => None,
        [only] if only.row.problem.is_some() => {
            Some(format!("{folder} had {files} and became unreadable"))
        }
        [_] => Some(format!(
            "{folder} had {files} and became empty, like a mount point without its disk"
        )),
        _ => None,
    }
}
