//! Compares a tree with the storage: what to send, what to remove, and what looks like a slip.
//! specs/backups.md §1 and §2.

use super::{
    Destination,
    seen::Seen,
    tree::{Source, Tree},
};
use crate::{
    cli::storage::Selection,
    commands::storage::{
        contents::{self, modified},
        paths,
    },
    exit::Error,
    quantity::count,
};
use pocketmesh_api::storage::StoredFile;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
};

/// A removal is large if it takes this many files, or more than a few and half of all. *Guess*.
const MANY_FILES: usize = 1000;
const FEW_FILES: usize = 2;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Length and time. If two files share both, one is probably the other, moved or linked.
type Likeness = (u64, Option<(i64, u32)>);

/// One path to store.
pub struct Item {
    pub source: Source,
    /// The length of the readable file that it replaces.
    pub replaces: Option<u64>,
    /// The place that a stored folder will remember.
    pub origin: Option<String>,
}

/// All that one `put` would change.
#[derive(Default)]
pub struct Plan {
    /// By stored path.
    pub items: BTreeMap<String, Item>,
    /// All stored paths that the source lacks, whether this `put` removes them or not.
    pub gone: BTreeSet<String>,
    /// Files that have become folders, and the reverse. They go even without `--delete`.
    pub displaced: Vec<String>,
    pub deleted: Vec<String>,
    pub unchanged: u64,
    /// Reasons to ask the owner first.
    pub doubts: Vec<String>,
    pub problems: Vec<String>,
    pub notes: Vec<String>,
}

impl Plan {
    /// It blocks, since it reads the files that `seen` does not know.
    pub fn new(
        tree: Tree,
        to: &Destination,
        selection: &Selection,
        seen: &mut Seen,
    ) -> Result<Self, Error> {
        let mut plan = Self::default();
        plan.find_removals(&tree, to, selection.delete)?;
        let stored: HashMap<&str, &StoredFile> =
            to.stored.iter().map(|it| (&*it.path, it)).collect();
        for (path, source) in tree.sources {
            let old = stored.get(&*path).copied().filter(|it| !it.is_lost);
            let former = old.and_then(|it| it.source.as_ref());
            // The top of the storage has no entry, so the folders in it remember their places too.
            let is_top = path == to.top || paths::folders_of(&path).count() == 1;
            let origin = (source.about.is_dir() && (is_top || former.is_some()))
                .then(|| paths::stored(source.place.as_os_str()));
            if let Some((former, origin)) = former.zip(origin.as_ref())
                && former != origin
            {
                plan.doubts.push(format!(
                    "{path} was stored from {former}, and {origin} is another source"
                ));
            }
            if old.is_some_and(|old| {
                old.source == origin && is_same(old, &source, seen, selection.checksum)
            }) {
                plan.unchanged += u64::from(!source.about.is_dir());
                continue;
            }
            let replaces = old.filter(|_| !source.about.is_dir()).map(|it| it.len);
            plan.items.insert(
                path,
                Item {
                    source,
                    replaces,
                    origin,
                },
            );
        }
        plan.problems = tree.problems;
        plan.notes.extend(tree.notes);
        Ok(plan)
    }

    fn find_removals(&mut self, tree: &Tree, to: &Destination, delete: bool) -> Result<(), Error> {
        if is_empty_folder(&to.root) && to.stored.iter().any(|it| it.path != to.top) {
            if delete {
                return Err(Error::usage(
                    "the folder is empty: mount its disk, or use `storage rm -r`",
                ));
            }
            self.doubts.push(unmounted(&to.root));
        }
        // What could not be read may still be there.
        let deletes = delete && tree.problems.is_empty();
        if delete && !deletes {
            self.notes
                .push("--delete is skipped, because some files are left out".into());
        }
        let stored: HashSet<&String> = to.stored.iter().map(|it| &it.path).collect();
        let added = tree
            .sources
            .iter()
            .filter(|(path, _)| !stored.contains(path));
        let moved: HashSet<Likeness> = added.map(|(_, source)| likeness(source)).collect();
        let mut vanished = Vec::new();
        for file in to.stored.iter().filter(|it| tree.lacks(&it.path)) {
            self.gone.insert(file.path.clone());
            if tree.displaces(&file.path) {
                self.displaced.push(file.path.clone());
            } else if deletes {
                self.deleted.push(file.path.clone());
            } else {
                continue;
            }
            if is_file(&file.path) && !moved.contains(&(file.len, file.modified)) {
                vanished.push(file.path.as_str());
            }
        }
        self.doubt_removals(tree, to, &vanished);
        Ok(())
    }

    fn doubt_removals(&mut self, tree: &Tree, to: &Destination, vanished: &[&str]) {
        let folders = BTreeSet::from_iter(vanished.iter().copied().flat_map(paths::folders_of));
        let present = folders
            .into_iter()
            .filter_map(|path| tree.sources.get(path));
        let emptied = present.filter(|it| is_empty_folder(&it.place));
        self.doubts.extend(emptied.map(|it| unmounted(&it.place)));
        let all = to.stored.iter().filter(|it| is_file(&it.path)).count();
        let gone = vanished.len();
        if gone >= MANY_FILES || (gone > FEW_FILES && 2 * gone >= all) {
            let all = count(all as u64, "stored file");
            self.doubts.push(format!(
                "{gone} of {all} are gone from {}",
                to.root.display()
            ));
        }
    }

    /// The length of all that it stores.
    pub fn bytes(&self) -> u64 {
        self.items.values().map(|item| item.source.size()).sum()
    }

    /// The stored paths that it removes.
    pub fn removals(&self) -> impl Iterator<Item = &String> {
        self.displaced.iter().chain(&self.deleted)
    }

    /// A low estimate of the room that it needs beside `stored`: holes, moved files and the earlier
    /// length of a changed file take none.
    pub fn new_bytes(&self, stored: &[StoredFile]) -> u64 {
        let readable = stored.iter().filter(|it| !it.is_lost);
        let known: HashSet<Likeness> = readable.map(|it| (it.len, it.modified)).collect();
        let mut inodes = HashSet::new();
        let mut bytes = 0;
        for Item {
            source, replaces, ..
        } in self.items.values()
        {
            let about = &source.about;
            if !known.contains(&likeness(source)) && inodes.insert((about.dev(), about.ino())) {
                let filled = source.size().min(about.blocks() * BLOCK_BYTES);
                bytes += filled.saturating_sub(replaces.unwrap_or(0));
            }
        }
        bytes
    }
}

/// Links count as files.
pub fn is_file(path: &str) -> bool {
    !path.ends_with('/')
}

/// Whether length, time and mode agree.
pub fn looks_same(file: &StoredFile, source: &Source) -> bool {
    (file.len, file.modified) == likeness(source) && file.mode == Some(source.about.mode())
}

fn is_same(file: &StoredFile, source: &Source, seen: &mut Seen, reads_all: bool) -> bool {
    if !looks_same(file, source) {
        return false;
    }
    // If the file cannot be read, sending it reports why.
    let is_same = source.about.is_dir()
        || (!reads_all && seen.knows(&source.about, &file.etag))
        || contents::has_etag(&source.place, &file.etag).unwrap_or(false);
    if is_same {
        seen.note(&source.about, &file.etag);
    }
    is_same
}

fn likeness(source: &Source) -> Likeness {
    (source.size(), Some(modified(&source.about)))
}

fn is_empty_folder(place: &Path) -> bool {
    fs::read_dir(place).is_ok_and(|mut entries| entries.next().is_none())
}

fn unmounted(place: &Path) -> String {
    format!(
        "{} had files and is empty, like a mount point without its disk",
        place.display()
    )
}
