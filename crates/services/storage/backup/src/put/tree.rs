//! The files of this machine that a run stores, and how far each has got.

use super::{
    item::{Item, Root, State},
    walk::{Walk, Walker},
};
use crate::{Error, Result, contents::Stat, paths};
use pocketmesh_io::blocking;
use std::{collections::BTreeSet, io, ops::Range, sync::Arc};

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
