//! The data folder as a whole: all its entries, their check, backups and restores. None of this
//! needs a daemon. specs/protocol/housekeeping.md.

pub mod backup;
pub mod restore;

use pocketmesh_home::layout::{self, Damage, Entry, Pattern};
use std::path::Path;

/// The innermost entry that is, or contains, the relative path `name`.
pub fn entry_of(name: &Path) -> Option<&'static Entry> {
    Entry::of(layout::all(), name)
}

/// Whether any entries lie inside the folder with the relative path `name`.
pub fn has_entries_inside(name: &Path) -> bool {
    layout::all()
        .iter()
        .any(|entry| Pattern(entry.name).is_inside(name))
}

/// Reads all state files of the data folder `dir`, and returns those that are damaged.
pub fn check(dir: &Path) -> Vec<Damage> {
    layout::all()
        .iter()
        .flat_map(|entry| entry.check(dir))
        .collect()
}
