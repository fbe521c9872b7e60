//! Reads again what has changed during a backup. specs/protocol/backups.md §1.
//!
//! A first pass may take days, and files that belong together must not be that far apart. A further
//! pass sends only what has changed meanwhile, so it is short. If it finds nothing, all files were as
//! the snapshot has them when it began.

use super::{
    databases,
    item::{Item, State},
    send::Sender,
    tree::Tree,
};
use crate::{
    Result,
    contents::Stat,
    paths::{self, Kind},
};
use pocketmesh_storage_api::storage::RESUMABLE_BYTES;
use std::{cmp::Ordering, collections::BTreeSet};

/// Some folders never rest.
const PASSES: usize = 2;
/// A pass that has missed a file is followed by another, for the new name.
const PASSES_MAX: usize = 5;
const REPOSITORY_PASSES: usize = 5;
const OTHER_DISK: &str = "its disk was unmounted or replaced during the run";
const BUSY_REPOSITORY: &str = "the git repository changed whenever it was read, and may be broken";
const MOVING: &str = "it moved whenever it was read";

pub async fn catch_up(sender: &mut Sender<'_>) -> Result<()> {
    let top = sender.plan.tree.root.top.clone();
    let mut changed = Vec::new();
    for number in 1..=PASSES_MAX {
        changed = pass(sender, &top).await?;
        tracing::debug!(number, changed = changed.len(), "read the source again");
        if (changed.is_empty() || number >= PASSES) && !sender.plan.tree.has_lost_track {
            break;
        }
    }
    let tree = &mut sender.plan.tree;
    for folder in moving_folders(tree) {
        let at = tree.insert(&folder, Stat::default());
        tree.items[at].fail(MOVING);
    }
    let folders = changed
        .iter()
        .flat_map(|it| paths::folders_of(it).chain([""]));
    let repositories = BTreeSet::from_iter(folders.filter(|it| is_repository(tree, it)));
    for repository in repositories {
        settle(sender, repository).await?;
    }
    Ok(())
}

/// The folders that have vanished with files which the last pass wanted to read.
fn moving_folders(tree: &Tree) -> BTreeSet<String> {
    let gone = tree
        .items
        .iter()
        .filter(|it| matches!(it.state, State::Gone));
    let folders = gone.filter_map(|it| paths::folders_of(&it.path).last());
    folders
        .filter(|it| it.len() > tree.root.top.len() && !tree.root.place_of(it).exists())
        .map(String::from)
        .collect()
}

/// Git knows its folder by these three names, whatever it is called.
fn is_repository(tree: &Tree, folder: &str) -> bool {
    let has = |name| tree.get(&format!("{folder}{name}")).is_some();
    has("HEAD") && has("objects/") && has("refs/")
}

/// References of one moment need the objects of that moment.
async fn settle(sender: &mut Sender<'_>, repository: &str) -> Result<()> {
    for _ in 0..REPOSITORY_PASSES {
        if rests(sender, repository, repository).await? {
            // Files from before its last commit would look as if the owner had undone that.
            let top = &sender.plan.tree.root.top;
            match working_tree(repository).filter(|folder| folder.starts_with(top)) {
                Some(folder) if !rests(sender, repository, folder).await? => {}
                _ => return Ok(()),
            }
        }
    }
    let tree = &mut sender.plan.tree;
    // The top of the storage has no item of its own.
    if let Ok(at) = tree.search(repository).or_else(|_| tree.search("objects/")) {
        tree.items[at].fail(BUSY_REPOSITORY);
    }
    Ok(())
}

/// Reads a folder that holds a repository again. Returns whether that repository is as it was.
async fn rests(sender: &mut Sender<'_>, repository: &str, folder: &str) -> Result<bool> {
    let changed = pass(sender, folder).await?;
    let has_changed = changed.iter().any(|path| path.starts_with(repository));
    Ok(!has_changed && !sender.plan.tree.has_lost_track)
}

/// The folder with the files of a repository, unless that is bare.
fn working_tree(repository: &str) -> Option<&str> {
    let folder = repository.strip_suffix(".git/")?;
    (folder.is_empty() || folder.ends_with('/')).then_some(folder)
}

/// Makes the items of a folder agree with the disk. Returns the paths that did not.
async fn pass(sender: &mut Sender<'_>, folder: &str) -> Result<Vec<String>> {
    let tree = &mut sender.plan.tree;
    let walk = tree.walk_again(folder).await;
    let range = tree.range_of(folder);
    // A repository that has moved must not vanish after the last look at its new place.
    if walk.items.is_empty() && folder != tree.root.top {
        return Ok(vec![folder.into()]);
    }
    tree.has_lost_track = walk.has_lost_track;
    let is_present = |path: &String| {
        walk.items
            .binary_search_by_key(&&**path, |it| &it.path)
            .is_ok()
    };
    sender
        .settled
        .retain(|it| !it.starts_with(folder) || is_present(it));
    // Most passes find nothing, and then need no third list in memory.
    let old = &tree.items[range.clone()];
    let is_same = |(old, new): (&Item, &Item)| {
        old.path == new.path
            && old.stat == new.stat
            && old.problem() == new.problem()
            && !matches!(old.state, State::Gone)
    };
    if old.len() == walk.items.len() && old.iter().zip(&walk.items).all(is_same) {
        return Ok(Vec::new());
    }
    let mut merge = Merge {
        settled: &sender.settled,
        items: Vec::with_capacity(walk.items.len()),
        changed: Vec::new(),
        earlier: Vec::new(),
    };
    merge.run(tree.items.drain(range.clone()), walk.items.into_iter());
    let Merge {
        items,
        changed,
        earlier,
        ..
    } = merge;
    tree.items.splice(range.start..range.start, items);
    databases::send_all(sender).await?;
    keep_earlier(sender, earlier);
    Ok(changed)
}

/// A version that was read whole is better than none.
fn keep_earlier(sender: &mut Sender<'_>, earlier: Vec<Version>) {
    let tree = &mut sender.plan.tree;
    for Version { path, stat, etag } in earlier {
        if let Ok(at) = tree.search(&path)
            && tree.items[at].problem().is_some()
        {
            tree.items[at].stat = stat;
            tree.items[at].state = State::Stored(etag);
        }
    }
}

fn is_of_database(databases: &BTreeSet<String>, path: &str) -> bool {
    databases.contains(path) || paths::database_of(path).is_some_and(|it| databases.contains(it))
}

/// What the storage has of a file that has changed since.
struct Version {
    path: Box<str>,
    stat: Stat,
    etag: Box<str>,
}

/// Joins the items of the run with those of a new walk.
struct Merge<'a> {
    /// The databases that have had their attempts.
    settled: &'a BTreeSet<String>,
    items: Vec<Item>,
    changed: Vec<String>,
    earlier: Vec<Version>,
}

impl Merge<'_> {
    fn run(&mut self, old: impl Iterator<Item = Item>, new: impl Iterator<Item = Item>) {
        let mut old = old.filter(|it| !matches!(it.state, State::Gone)).peekable();
        let mut new = new.peekable();
        loop {
            let order = match (old.peek(), new.peek()) {
                (Some(old), Some(new)) => old.path.cmp(&new.path),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return,
            };
            self.join(
                old.next_if(|_| order.is_le()),
                new.next_if(|_| order.is_ge()),
            );
        }
    }

    fn join(&mut self, old: Option<Item>, new: Option<Item>) {
        let Some(path) = old.as_ref().or(new.as_ref()).map(|it| it.path.clone()) else {
            return;
        };
        if is_of_database(self.settled, &path) {
            return self.items.extend(old);
        }
        match (old, new) {
            (Some(mut old), Some(new)) if is_on_another_disk(&old, &new) => {
                old.fail(OTHER_DISK);
                self.items.push(old);
            }
            (Some(old), Some(new)) if !needs_reading(&old, &new) => {
                // Only what is in a folder has bytes.
                let is_fresh = !paths::is_file(&path) && old.problem().is_none();
                self.items.push(if is_fresh { new } else { old });
            }
            (Some(old), Some(mut new)) => {
                new.is_sent = old.is_sent;
                if let State::Stored(etag) = old.state {
                    if new.is_unsent() {
                        new.state = State::Changed(old.stat.len);
                    }
                    if paths::is_file(&path) && new.is_unsent() {
                        let (path, stat) = (path.clone(), old.stat);
                        self.earlier.push(Version { path, stat, etag });
                    }
                }
                self.items.push(new);
                self.changed.push(path.into());
            }
            (_, new) => {
                self.items.extend(new);
                self.changed.push(path.into());
            }
        }
    }
}

/// The files of a disk that is unplugged have not vanished.
fn is_on_another_disk(old: &Item, new: &Item) -> bool {
    let is_folder = |it: &Item| it.stat.kind() == Some(Kind::Folder);
    is_folder(old) && is_folder(new) && old.stat.device != new.stat.device
}

fn needs_reading(old: &Item, new: &Item) -> bool {
    if !paths::is_file(&old.path) {
        return old.problem().is_some() != new.problem().is_some();
    }
    // A disk image in use would cost its whole time in each pass.
    let is_large = old.stat.len > RESUMABLE_BYTES && old.stat.inode == new.stat.inode;
    let facts = |it: &Stat| (it.inode, it.len, it.mode, it.modified(), it.changed());
    facts(&old.stat) != facts(&new.stat) && !is_large
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_point_that_has_lost_its_disk_stays_unread() {
        let empty = Stat::at(&std::env::temp_dir().canonicalize().unwrap()).unwrap();
        let mut mounted = empty;
        mounted.device ^= 1;
        let mut items = vec![Item::new("disk/".into(), mounted)];
        for _ in 0..PASSES {
            let mut merge = Merge {
                settled: &BTreeSet::new(),
                items: Vec::new(),
                changed: Vec::new(),
                earlier: Vec::new(),
            };
            merge.run(
                items.into_iter(),
                [Item::new("disk/".into(), empty)].into_iter(),
            );
            items = merge.items;
            assert_eq!(items[0].problem(), Some(OTHER_DISK));
        }
    }
}
