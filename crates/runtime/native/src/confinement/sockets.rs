//! Finds sockets of the device that a cell would show. specs/protocol/confinement.md §2.
//!
//! A read-only mount does not keep a process from connecting to one, and Landlock does so only from
//! its version 9 on. Before that, a task that could reach one gets no Unix sockets at all. That
//! must stay rare, because programs such as PyTorch wait for ever without them.

use super::view;
use crate::family;
use std::{
    collections::VecDeque,
    fs,
    os::unix::fs::FileTypeExt,
    path::{Path, PathBuf},
};

/// The entries of the lent folders that are searched before each task. It takes milliseconds.
const SEARCHED_MAX: usize = 2_000;

/// Whether this kernel lets a task connect to a socket that it can see.
pub fn are_unguarded() -> bool {
    #[cfg(target_os = "linux")]
    return !super::restrictions::can_guard_sockets();
    #[cfg(not(target_os = "linux"))]
    true
}

/// A socket that is in use among the system's programs, or in one of these folders.
pub fn bound_in(folders: &[PathBuf]) -> Option<PathBuf> {
    let table = family::text_of(Path::new("/proc/net/unix"));
    // The path is the last column, and may have spaces.
    let paths = table
        .lines()
        .filter_map(|line| line.get(line.find(" /")? + 1..));
    let mut paths = paths.map(|path| match folders {
        [] => PathBuf::from(path),
        _ => fs::canonicalize(path).unwrap_or_else(|_| path.into()),
    });
    paths
        .find(|path| view::is_among_programs(path) || folders.iter().any(|it| path.starts_with(it)))
}

/// A socket near the top of these folders. The kernel lists no path for one that a container has
/// bound, or that has been moved.
pub fn found_in(folders: &[PathBuf]) -> Option<PathBuf> {
    let mut open = VecDeque::from_iter(folders.iter().cloned());
    let mut left = SEARCHED_MAX;
    while let Some(folder) = open.pop_front().filter(|_| left > 0) {
        for entry in fs::read_dir(folder)
            .into_iter()
            .flatten()
            .flatten()
            .take(left)
        {
            left -= 1;
            match entry.file_type() {
                Ok(kind) if kind.is_socket() => return Some(entry.path()),
                Ok(kind) if kind.is_dir() => open.push_back(entry.path()),
                _ => {}
            }
        }
    }
    None
}
