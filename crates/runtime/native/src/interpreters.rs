//! Keeps a folder of the interpreters that `uv` downloads free of damaged ones.
//!
//! `uv` syncs nothing, and takes each interpreter that it finds there for complete. Environments
//! and running tasks use the older ones, so only what an interrupted run has added is removed.

use crate::{files, task::Fault};
use pocketmesh_io::{
    atomic_file::{self, Access},
    files::{sync_all_of, unless_absent},
};
use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

/// The extension of a file beside the folder. While `uv` runs, it has the earlier [`Contents`].
const UNSYNCED: &str = "unsynced";

/// The names in the folder, and the targets of its links. `uv` points one at the newest patch of
/// each version.
type Contents = BTreeMap<PathBuf, Option<PathBuf>>;

/// Runs a step that may download into `folder`. The caller runs one at a time for each folder.
pub fn add(folder: &Path, step: impl FnOnce() -> Result<(), Fault>) -> Result<(), Fault> {
    fs::create_dir_all(folder)?;
    let mark = folder.with_extension(UNSYNCED);
    if let Some(earlier) = unless_absent(fs::read(&mark))? {
        // A damaged mark vouches for nothing.
        roll_back(
            folder,
            &serde_json::from_slice(&earlier).unwrap_or_default(),
        )?;
    }
    let before = serde_json::to_vec(&contents(folder)?).map_err(io::Error::from)?;
    atomic_file::replace(&mark, &before, Access::Owner)?;
    // A step that fails may have completed its download.
    let done = step();
    sync_all_of(folder)?;
    atomic_file::remove(&mark)?;
    done
}

fn contents(folder: &Path) -> io::Result<Contents> {
    let mut contents = Contents::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        contents.insert(entry.file_name().into(), fs::read_link(entry.path()).ok());
    }
    Ok(contents)
}

fn roll_back(folder: &Path, earlier: &Contents) -> io::Result<()> {
    for (name, target) in contents(folder)? {
        if earlier.get(&name) == Some(&target) {
            continue;
        }
        let path = folder.join(&name);
        if path.is_dir() {
            files::remove(&path)?;
        } else {
            fs::remove_file(&path)?;
        }
        if let Some(Some(target)) = earlier.get(&name) {
            symlink(target, path)?;
        }
    }
    Ok(())
}
