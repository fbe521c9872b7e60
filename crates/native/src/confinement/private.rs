//! Finds the owner's private files among the programs that a cell shows.
//! specs/protocol/confinement.md §2.

use rustix::fs::{Access, access};
use std::{
    collections::VecDeque,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The entries that are searched for each cell, those nearest to the top first. It takes milliseconds.
const SEARCHED_MAX: usize = 2_000;
/// Each one takes a mount. If there are more, the whole folder counts as private.
const FOUND_MAX: usize = 200;

/// The files and folders below `root` that this user may read, and others may not. It leaves out the
/// `settled` folders.
pub fn below(root: &Path, settled: &[PathBuf]) -> Vec<PathBuf> {
    let is_settled = |path: &Path| settled.iter().any(|folder| path.starts_with(folder));
    let mut found = Vec::new();
    let mut open = VecDeque::new();
    // A link leads to a folder that is either absent in a cell, or lent.
    if !root.is_symlink() && !is_settled(root) {
        open.push_back(root.to_owned());
    }
    let mut left = SEARCHED_MAX;
    while let Some(folder) = open.pop_front().filter(|_| left > 0) {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        for entry in entries.take(left) {
            left -= 1;
            let path = entry.path();
            let Some(about) = entry.metadata().ok().filter(|_| !is_settled(&path)) else {
                continue;
            };
            // The files in a folder are open to all who may enter it.
            let (for_all, needed) = match about.is_dir() {
                true => (0o001, Access::EXEC_OK),
                false => (0o004, Access::READ_OK),
            };
            if about.mode() & for_all == 0 {
                if access(&path, needed).is_ok() {
                    found.push(path);
                }
            } else if about.is_dir() {
                open.push_back(path);
            }
        }
    }
    if found.len() > FOUND_MAX {
        return Vec::from([root.to_owned()]);
    }
    found
}
