//! The stored paths that a source lacks, and which of that looks like a slip.
//! specs/protocol/backups.md §2.

use super::{item::State, tree::Tree};
use crate::{contents::Likeness, paths};
use pocketmesh_types::text::count;
use std::{
    collections::{BTreeSet, HashSet},
    fs,
    path::Path,
};

/// A removal is large if it takes this many files, or more than a few and half of all. *Guess*.
const MANY_FILES: usize = 1000;
const FEW_FILES: usize = 2;

pub struct Gone {
    pub path: String,
    pub likeness: Likeness,
    /// A file has become a folder, or the reverse. It goes even without `--delete`.
    pub is_displaced: bool,
    /// Whether the run may remove it.
    pub is_own: bool,
    pub is_only_backed_up: bool,
}

#[derive(Default)]
pub struct Removals {
    pub gone: Vec<Gone>,
    /// The logs that databases no longer have. Beside a later state, they would corrupt it.
    pub logs: BTreeSet<String>,
    /// All below the top, gone or not.
    pub stored_files: usize,
}

impl Removals {
    /// A log stays if the run has failed to store its database.
    pub fn paths<'a>(&'a self, tree: &'a Tree) -> impl Iterator<Item = &'a String> {
        let is_stale = |log: &&String| {
            let database = paths::database_of(log).and_then(|it| tree.get(it));
            database.is_some_and(|it| it.problem().is_none())
        };
        // A file may have come back during the run.
        let own = self
            .gone
            .iter()
            .filter(|it| it.is_own && tree.get(&it.path).is_none());
        own.map(|it| &it.path)
            .chain(self.logs.iter().filter(is_stale))
    }

    /// The files that are gone, and have not moved.
    fn vanished(&self, tree: &Tree) -> Vec<&str> {
        if self.gone.is_empty() {
            return Vec::new();
        }
        let added = tree
            .items
            .iter()
            .filter(|it| matches!(it.state, State::New));
        let moved: HashSet<_> = added.map(|item| item.stat.likeness()).collect();
        let files = self.gone.iter().filter(|it| paths::is_file(&it.path));
        files
            .filter(|it| !moved.contains(&it.likeness))
            .map(|it| &*it.path)
            .collect()
    }

    /// A sentence for each folder that still exists, and has lost all its files.
    pub fn emptied(&self, tree: &Tree) -> Vec<String> {
        let folders = self.vanished(tree).into_iter().flat_map(paths::folders_of);
        BTreeSet::from_iter(folders)
            .into_iter()
            .filter(|&path| path != tree.root.top && tree.get(path).is_some())
            .filter_map(|path| unmounted(&tree.root.place_of(path)))
            .collect()
    }

    /// A sentence if many files have vanished.
    pub fn large(&self, tree: &Tree) -> Option<String> {
        let gone = self.vanished(tree).len();
        let all = count(self.stored_files as u64, "stored file");
        (gone >= MANY_FILES || (gone > FEW_FILES && 2 * gone >= self.stored_files)).then(|| {
            format!(
                "{gone} of {all} are gone from {}",
                tree.root.place.display()
            )
        })
    }
}

/// A sentence if a folder that had files is empty.
pub fn unmounted(place: &Path) -> Option<String> {
    let is_empty = fs::read_dir(place).ok()?.next().is_none();
    let place = place.display();
    is_empty.then(|| format!("{place} had files and is empty, like a mount point without its disk"))
}
