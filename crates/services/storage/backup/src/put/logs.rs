//! Finds the databases in a tree to which stored or listed logs belong.

use super::{reader::Reader, sqlite, tree::Tree};
use crate::paths;

fn is_database(tree: &Tree, path: &str) -> bool {
    tree.get(path).is_some_and(|item| item.problem().is_none())
        && Reader::open(&tree.root.place_of(path)).is_ok_and(|it| sqlite::is_database(&it))
}

/// Whether a stored path that the tree lacks was the log of one of its databases.
pub fn is_stale_log(tree: &Tree, path: &str) -> bool {
    paths::database_of(path).is_some_and(|it| is_database(tree, it))
}

/// The databases that may have a log, even if they are unchanged themselves.
pub fn with_logs(tree: &Tree) -> impl Iterator<Item = String> {
    let named = tree.paths().filter_map(paths::database_of);
    let named = named.chain([&*tree.root.top]);
    named.filter(|it| is_database(tree, it)).map(String::from)
}
