//! The files of this machine that a run stores, and how far each has got.

use super::walk::{Walk, Walker};
use crate::{
    Error, Result,
    attributes::Extended,
    contents::Stat,
    paths::{self, Kind},
};
use pocketmesh_io::blocking;
use std::{
    collections::BTreeSet,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A file, link or folder. There may be millions.
pub struct Item {
    /// Its path in the storage.
    pub path: Box<str>,
    /// From before its bytes were read.
    pub stat: Stat,
    pub state: State,
    /// Whether this run has sent it.
    pub is_sent: bool,
    pub extended: Option<Box<Extended>>,
    /// Whether it has extended attributes that do not fit.
    pub lacks_attributes: bool,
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
    /// It has vanished since the walk.
    Gone,
}

impl Item {
    pub fn new(path: String, stat: Stat) -> Self {
        Self {
            path: path.into(),
            stat,
            state: State::New,
            is_sent: false,
            extended: None,
            lacks_attributes: false,
            hides_writes: false,
        }
    }

    pub fn is_unsent(&self) -> bool {
        matches!(self.state, State::New | State::Changed(_))
    }

    pub fn is_stored_file(&self) -> bool {
        matches!(self.state, State::Stored(_)) && paths::is_file(&self.path)
    }

    pub fn is_link(&self) -> bool {
        self.stat.kind() == Some(Kind::Link)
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
        let inside = place.trim_prefix(&self.place);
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
    /// Whether something has vanished since the last walk began. It may have a new name.
    pub has_lost_track: bool,
    walker: Arc<Walker>,
    excluded: BTreeSet<String>,
}

impl Tree {
    pub async fn walk(walker: Walker) -> Self {
        let mut tree = Self {
            root: walker.root.clone(),
            items: Vec::new(),
            notes: walker.patterns.notes.clone(),
            has_lost_track: false,
            walker: Arc::new(walker),
            excluded: BTreeSet::new(),
        };
        let walk = tree.walk_again(&tree.root.top).await;
        tree.items = walk.items;
        tree.notes.extend(walk.notes);
        tree.has_lost_track = walk.has_lost_track;
        tree.excluded = walk.excluded;
        tree
    }

    /// What is at a stored path now, and in it.
    pub async fn walk_again(&self, path: &str) -> Walk {
        let (walker, start) = (Arc::clone(&self.walker), self.root.place_of(path));
        blocking(move || walker.walk(&start)).await
    }

    /// Fails unless the source itself was found and read.
    pub fn check_source(&self) -> Result<()> {
        let place = self.root.place.clone();
        let cause = match self.get(&self.root.top).map(|it| &it.state) {
            Some(State::Unread(why)) => io::Error::other(why.to_string()),
            None if self.root.top.is_empty() && place.exists() => return Ok(()),
            None | Some(State::Gone) => io::ErrorKind::NotFound.into(),
            Some(_) => return Ok(()),
        };
        Err(Error::Source { place, cause })
    }

    /// The positions of the paths with a prefix.
    pub fn range_of(&self, prefix: &str) -> Range<usize> {
        let start = self.search(prefix).unwrap_or_else(|at| at);
        start..start + self.items[start..].partition_point(|it| it.path.starts_with(prefix))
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
