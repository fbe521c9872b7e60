//! The files of this machine that a run stores, and how far each has got.

use super::{file_systems::FileSystems, patterns::Patterns};
use crate::{contents::Stat, paths};
use pocketmesh_types::limits;
use std::{
    collections::BTreeSet,
    fs::Metadata,
    path::{Path, PathBuf},
};
use walkdir::WalkDir;

/// A file, link or folder. There may be millions.
pub struct Item {
    /// Its path in the storage.
    pub path: Box<str>,
    /// From before its bytes were read.
    pub stat: Stat,
    pub state: State,
    /// Whether the storage has a version that the run must not replace.
    pub is_aside: bool,
    /// Whether its bytes may change at any time while `stat` stays the same.
    pub hides_writes: bool,
}

pub enum State {
    New,
    /// The storage has another version, of this length.
    Changed(u64),
    /// The storage has it as it is, with this ETag.
    Stored(Box<str>),
    /// With the reason.
    Unread(Box<str>),
    /// A database's log that has gone since the walk.
    Gone,
}

impl Item {
    pub fn new(path: String, stat: Stat) -> Self {
        Self {
            path: path.into(),
            stat,
            state: State::New,
            is_aside: false,
            hides_writes: false,
        }
    }

    pub fn is_unsent(&self) -> bool {
        matches!(self.state, State::New | State::Changed(_))
    }

    pub fn problem(&self) -> Option<&str> {
        match &self.state {
            State::Unread(why) => Some(why),
            _ => None,
        }
    }

    pub fn fail(&mut self, why: impl ToString) {
        self.state = State::Unread(why.to_string().into());
    }
}

/// A source, and its path in the storage.
#[derive(Clone)]
pub struct Root {
    /// It has no links in its path.
    pub place: PathBuf,
    pub top: String,
}

impl Root {
    /// Where the item with a stored path is.
    pub fn place_of(&self, path: &str) -> PathBuf {
        match &path[self.top.len()..] {
            "" => self.place.clone(),
            suffix if self.is_file() => paths::with_suffix(&self.place, suffix),
            inside => self.place.join(paths::unescaped(inside)),
        }
    }

    pub fn path_of(&self, place: &Path, is_folder: bool) -> String {
        let inside = place.strip_prefix(&self.place).unwrap_or(place);
        let path = [&*self.top, &paths::stored(inside.as_os_str())].concat();
        if is_folder {
            paths::folder(&path)
        } else {
            path
        }
    }

    pub fn is_file(&self) -> bool {
        !self.top.is_empty() && paths::is_file(&self.top)
    }
}

pub struct Tree {
    pub root: Root,
    /// Sorted by path.
    pub items: Vec<Item>,
    /// What is left out by design.
    pub notes: Vec<String>,
    patterns: Patterns,
    excluded: BTreeSet<String>,
    file_systems: FileSystems,
}

impl Tree {
    /// It blocks. `is_of_peer` names the folders that grow with all that is stored.
    pub fn walk(root: Root, patterns: Patterns, is_of_peer: impl Fn(&Path) -> bool) -> Self {
        let mut entries = WalkDir::new(&root.place).into_iter();
        let mut tree = Self {
            root,
            items: Vec::new(),
            notes: patterns.notes.clone(),
            patterns,
            excluded: BTreeSet::new(),
            file_systems: FileSystems::default(),
        };
        // An error in the middle of a folder's listing has only a depth.
        let mut folders = vec![tree.root.place.clone()];
        while let Some(entry) = entries.next() {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    let place = error.path().unwrap_or_else(|| &folders[error.depth()]);
                    let is_folder = place.is_dir() || folders.last().is_some_and(|it| it == place);
                    tree.add_unread(tree.root.path_of(place, is_folder), &error);
                    continue;
                }
            };
            let is_folder = entry.file_type().is_dir();
            let path = tree.root.path_of(entry.path(), is_folder);
            if entry.depth() > 0 && tree.excludes(entry.path(), is_folder) {
                tree.excluded.insert(path);
            } else if is_folder && is_of_peer(entry.path()) {
                tree.skip(entry.path(), "a peer's data folder");
            } else {
                match entry.metadata() {
                    Ok(about) => tree.add(path, entry.path(), &about),
                    Err(error) => tree.add_unread(path, &error),
                }
                folders.truncate(entry.depth() + 1);
                folders.push(entry.into_path());
                continue;
            }
            if is_folder {
                entries.skip_current_dir();
            }
        }
        tree.sort();
        tree
    }

    pub fn excludes(&self, place: &Path, is_folder: bool) -> bool {
        let inside = place.strip_prefix(&self.root.place).unwrap_or(place);
        self.patterns.excludes(inside, is_folder)
    }

    /// A folder that cannot be listed has come twice, and its problem counts.
    fn sort(&mut self) {
        self.items.sort_unstable_by(|one, other| {
            (&one.path, one.is_unsent()).cmp(&(&other.path, other.is_unsent()))
        });
        self.items.dedup_by(|one, other| one.path == other.path);
        self.items.shrink_to_fit();
    }

    fn add(&mut self, path: String, place: &Path, about: &Metadata) {
        let stat = Stat::of(about);
        if stat.kind().is_none() {
            return self.skip(place, "a socket, a pipe or a device");
        }
        let mut item = Item::new(path, stat);
        item.hides_writes = self.file_systems.hides_writes(place, about);
        if item.path.len() > limits::STORED_PATH_BYTES_MAX
            || stat.len > limits::STORED_FILE_BYTES_MAX
        {
            item.fail("a path has at most 4,096 bytes, and a file 1 TiB");
        }
        // The top of the storage has no entry.
        self.items.extend((!item.path.is_empty()).then_some(item));
    }

    fn add_unread(&mut self, path: String, error: &walkdir::Error) {
        let mut item = Item::new(path, Stat::default());
        match error.io_error() {
            Some(cause) => item.fail(cause),
            None => item.fail(error),
        }
        self.items.push(item);
    }

    fn skip(&mut self, place: &Path, kind: &str) {
        self.notes
            .push(format!("skipped {}: it is {kind}", place.display()));
    }

    /// The position of a path, or else the one at which it belongs.
    pub fn search(&self, path: &str) -> Result<usize, usize> {
        self.items.binary_search_by_key(&path, |item| &item.path)
    }

    /// The position of a path, which gets an item if it has none.
    pub fn insert(&mut self, path: &str, stat: Stat) -> usize {
        self.search(path).unwrap_or_else(|at| {
            self.items.insert(at, Item::new(path.into(), stat));
            at
        })
    }

    pub fn get(&self, path: &str) -> Option<&Item> {
        self.search(path).ok().map(|at| &self.items[at])
    }

    /// All that the walk has met, excluded or not.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        let stored = self.items.iter().map(|item| &*item.path);
        stored.chain(self.excluded.iter().map(String::as_str))
    }

    pub fn unsent(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| item.is_unsent())
    }

    /// One sentence for each path that could not be read.
    pub fn problems(&self) -> impl Iterator<Item = String> {
        self.items.iter().filter_map(|item| {
            let why = item.problem()?;
            Some(format!(
                "{}: {why}",
                self.root.place_of(&item.path).display()
            ))
        })
    }

    /// Whether a path without an item may still exist: it is excluded, or its folder is unread.
    pub fn hides(&self, path: &str) -> bool {
        let mut lineage = paths::folders_of(path).chain([path, ""]);
        lineage
            .any(|it| self.excluded.contains(it) || self.get(it).and_then(Item::problem).is_some())
    }

    /// Whether a stored file has become a folder, or a folder above it has become a file.
    pub fn displaces(&self, path: &str) -> bool {
        let has = |path: &str| self.get(path).is_some_and(|it| it.problem().is_none());
        has(&format!("{path}/")) || paths::folders_of(path).any(|it| has(it.trim_end_matches('/')))
    }
}
