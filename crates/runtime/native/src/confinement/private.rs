//! Finds the owner's private files among the programs that a cell shows.
//! specs/protocol/confinement.md §2.

use rustix::fs::{Access, access};
use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Each one takes a mount. If there are more, the whole folder counts as private.
const FOUND_MAX: usize = 200;

/// The files and folders below `root` that this user may read, and others may not. It adds the
/// folders to which this user may write, because such a file could appear there while a task runs.
/// It leaves out the `settled` folders.
pub fn below(root: &Path, settled: &[PathBuf]) -> Vec<PathBuf> {
    let is_settled = |path: &Path| settled.iter().any(|folder| path.starts_with(folder));
    let mut found = Vec::new();
    let mut open = Vec::new();
    // A link leads to a folder that is either absent in a cell, or lent.
    if !root.is_symlink() && !is_settled(root) {
        open.push(root.to_owned());
    }
    while let Some(folder) = open.pop() {
        if access(&folder, Access::WRITE_OK).is_ok() {
            found.push(folder);
            continue;
        }
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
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
                open.push(path);
            }
        }
    }
    if found.len() > FOUND_MAX {
        return Vec::from([root.to_owned()]);
    }
    found
}
