//! Counts what a run has changed, and decides whether that looks like an accident or an attack.
//! specs/protocol/backups.md §5.

mod inventory;

pub use inventory::folders_of;
#[cfg(test)]
mod tests;

use super::{Changes, Contents, Difference, Item, Snapshot};
use crate::{Amount, Extent, locker::compact::union};
use inventory::{Inventory, is_hidden};
use pocketmesh_types::{Hash, size::Size, text::count};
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
/// Half of any folder is much from so many files on. People delete whole folders more often.
const FOLDER_FILES_MIN: u64 = 20;
const WHOLE_FOLDER_FILES_MIN: u64 = 100;
/// One file in this many of a folder may be the start of an attack.
const SUSPICIOUS_SHARE: u64 = 50;
/// A database removes and rewrites these files by itself.
pub const LOG_SUFFIXES: [&str; 3] = ["-wal", "-journal", "-shm"];

impl Changes {
    /// Counts a file whose contents are gone.
    fn add_loss(&mut self, before: &Item, after: Option<&Item>) {
        if let Some(after) = after {
            self.replaced += 1;
            self.replaced_bytes += unshared(&before.extents, &after.extents);
        } else {
            self.vanished += 1;
            self.vanished_bytes += before.row.len;
        }
    }

    fn lost(&self) -> u64 {
        self.replaced + self.vanished
    }
}

/// Two snapshots, compared.
#[derive(Default)]
pub struct Comparison {
    pub changes: Changes,
    /// The same without caches.
    judged: Changes,
    /// The files among these whose new contents have an earlier time.
    outdated: u64,
    /// What the earlier one had outside of caches.
    before: Amount,
    /// Says which folder has lost all its files, as if its disk were missing.
    hollow_folder: Option<String>,
    /// Says which folder has lost most of its files.
    ruined_folder: Option<String>,
    /// Whether any folder has lost more than a person changes in one run.
    pub is_suspicious: bool,
}

/// The files of `old` whose contents `new` has under no name, each with what is in its place.
fn losses<'a>(old: &'a Contents, new: &'a Contents) -> impl Iterator<Item = (Item, Option<Item>)> {
    let file = |item: Option<Item>| item.filter(|it| it.row.is_file());
    let content = |item: &Item| Hash::of(item.row.etag.as_bytes()).to_u64();
    let arrived = old.compare(new, "").filter_map(|it| file(it.after));
    let arrived: HashSet<_> = arrived.map(|item| content(&item)).collect();
    old.compare(new, "")
        .filter_map(move |Difference { before, after }| {
            let before =
                file(before).filter(|it| !arrived.contains(&content(it)) && !is_log(it))?;
            Some((before, file(after)))
        })
}

impl Comparison {
    /// `top` is how their paths begin. The `valid` databases have changed, and lost nothing.
    pub fn new(old: &Contents, new: &Contents, top: &str, valid: &HashSet<String>) -> Self {
        let mut this = Self::default();
        let is_file = |item: &Option<Item>| item.as_ref().is_some_and(|it| it.row.is_file());
        let mut repacked = Vec::new();
        for Difference { before, after } in old.compare(new, "") {
            if !is_file(&before) && is_file(&after) {
                this.changes.added += 1;
                repacked.extend(after.and_then(|it| objects_of_pack(&it.row.path)));
            }
        }
        let mut inventory = None;
        let mut folders = BTreeMap::<String, Changes>::new();
        for (before, after) in losses(old, new) {
            // Its bytes do not count: as a habit, they would excuse its later encryption.
            if after.is_some() && valid.contains(&before.row.path) {
                this.changes.replaced += 1;
                continue;
            }
            this.changes.add_loss(&before, after.as_ref());
            let inventory = inventory.get_or_insert_with(|| Inventory::of(old, top));
            let is_packed =
                after.is_none() && repacked.iter().any(|it| before.row.path.starts_with(it));
            if is_packed || inventory.is_cache(&before.row.path) {
                continue;
            }
            this.judged.add_loss(&before, after.as_ref());
            let is_older = |it: &Item| it.row.modified < before.row.modified;
            this.outdated += u64::from(after.as_ref().is_some_and(is_older));
            for folder in folders_of(&before.row.path) {
                let losses = folders.entry(folder.into()).or_default();
                losses.vanished += u64::from(after.is_none());
                losses.replaced += u64::from(after.is_some());
            }
        }
        if let Some(inventory) = inventory {
            this.before = inventory.all();
            this.judge_folders(new, top, &inventory, &folders);
        }
        this
    }

    fn judge_folders(
        &mut self,
        new: &Contents,
        top: &str,
        inventory: &Inventory,
        folders: &BTreeMap<String, Changes>,
    ) {
        for (folder, losses) in folders {
            // With more, the owner is alerted anyway.
            if self.hollow_folder.is_none()
                && losses.vanished > 0
                && self.judged.vanished < MANY_FILES
            {
                self.hollow_folder = hollow(new, top, folder, losses.vanished);
            }
            let (lost, had) = (losses.lost(), inventory.files_in(folder));
            // Programs rewrite their hidden folders all the time.
            if !folder.starts_with(top) || is_hidden(top, folder) {
                continue;
            }
            self.is_suspicious |= lost >= VANISHED_FILES_MIN && SUSPICIOUS_SHARE * lost >= had;
            if self.ruined_folder.is_none()
                && lost >= FOLDER_FILES_MIN
                && 2 * lost >= had
                && (lost >= WHOLE_FOLDER_FILES_MIN || new.find(&[folder])[0].is_some())
            {
                self.ruined_folder = Some(format!(
                    "{lost} of {had} files in {folder} vanished or got other contents"
                ));
            }
        }
    }

    /// Whether no more is lost than in a little ordinary work.
    pub fn is_harmless(&self) -> bool {
        !self.is_suspicious && self.alarm(&[]).is_none()
    }

    /// The reason for a hold if the later snapshot is the first of another device.
    pub fn lacking(&self) -> Option<String> {
        let how = match (self.judged.vanished, self.outdated) {
            (0, 0) => return None,
            (0, files) => format!("with older versions of {}", count(files, "file")),
            (files, _) => format!("without {}", count(files, "file")),
        };
        Some(format!("another device continued the backup {how}"))
    }

    /// Why the earlier snapshot must be held, if it must.
    pub fn alarm(&self, series: &[Snapshot]) -> Option<String> {
        let (changes, before) = (self.judged, self.before);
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
            return Some(self.hollow_folder.clone().unwrap_or_else(usual));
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
        self.hollow_folder.clone().or(self.ruined_folder.clone())
    }
}

/// The folder of a git repository's objects, if a path is one of its packs. `git gc` moves the
/// other files in there into a new pack.
fn objects_of_pack(path: &str) -> Option<String> {
    let (repository, _) = path.strip_suffix(".pack")?.rsplit_once("objects/pack/")?;
    Some(format!("{repository}objects/"))
}

fn is_log(item: &Item) -> bool {
    LOG_SUFFIXES.iter().any(|it| item.row.path.ends_with(it))
}

fn unshared(old: &[Extent], new: &[Extent]) -> u64 {
    let len = |extents| -> u64 { union(extents).iter().map(|it| u64::from(it.2)).sum() };
    len([old, new].concat()) - len(new.to_vec())
}

fn hollow(new: &Contents, top: &str, prefix: &str, vanished: u64) -> Option<String> {
    let folder = &prefix[..prefix.len() - 1];
    let files = count(vanished, "file");
    if new.find(&[folder])[0].is_some() {
        return Some(format!(
            "the folder {folder} with {files} became a file, or a link whose target is not stored"
        ));
    }
    // Programs empty their hidden folders all the time.
    if is_hidden(top, prefix) {
        return None;
    }
    let items = new.starting_at(prefix.into()).take(2);
    let inside = Vec::from_iter(items.filter(|it| it.row.path.starts_with(prefix)));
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
