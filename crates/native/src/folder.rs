//! The folder in which tasks run. The job's files are copied once, not for each task.

use crate::task::{Blobs, FAILED, Fault};
use pocketmesh_types::{Output, Tree, tree};
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io::{self, Read},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};
use tempfile::TempDir;

/// Files that a task leaves here are part of its outcome.
const OUT: &str = "out";
/// The task's `TMPDIR`.
pub const TEMPORARY: &str = ".tmp";
/// How old the job's files look. The clock of files is too coarse to show a prompt change.
const AGE: Duration = Duration::from_secs(2);

/// A folder that is removed when this is dropped.
pub struct Folder {
    root: TempDir,
    /// What it held before the first task.
    original: BTreeMap<PathBuf, Metadata>,
}

impl Folder {
    pub fn new(parent: &Path, files: Output, blobs: &dyn Blobs) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        let mut folder = Self {
            root: TempDir::with_prefix_in("", parent)?,
            original: BTreeMap::new(),
        };
        for file in blobs.tree(files)?.files() {
            folder.write(&file.path, blobs.open(file.content.id)?)?;
        }
        for path in [OUT, TEMPORARY].map(|name| folder.path().join(name)) {
            if !path.exists() {
                fs::create_dir(path)?;
            }
        }
        folder.original = walk(folder.path())?;
        Ok(folder)
    }

    pub fn path(&self) -> &Path {
        self.root.path()
    }

    /// Adds a file. A tree has no modes, so each file may be a program.
    pub fn write(&self, name: &str, mut bytes: impl Read) -> io::Result<()> {
        let path = self.path().join(name);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o700)
            .open(path)?;
        io::copy(&mut bytes, &mut file)?;
        file.set_modified(SystemTime::now() - AGE)
    }

    /// Moves the task's output files to `blobs`, if they have at most `room` bytes.
    pub fn take_outputs(&self, room: u64, blobs: &dyn Blobs) -> Result<Tree, Fault> {
        let out = self.path().join(OUT);
        if !fs::symlink_metadata(&out).is_ok_and(|about| about.is_dir()) {
            return Ok(Tree::default());
        }
        let refused = |why: String| Fault::Task(FAILED, format!("cannot return {OUT}/: {why}"));
        let mut files = Vec::new();
        for (path, about) in walk(&out)? {
            if about.is_dir() || self.is_original(&path, &about) {
                continue;
            }
            // The daemon could follow a link to where the task cannot.
            let name = path.strip_prefix(&out).unwrap_or(&path);
            let Some(name) = name.to_str().filter(|_| about.is_file()) else {
                return Err(refused(format!(
                    "{name:?} must be a plain file with a name in UTF-8"
                )));
            };
            let content = Output {
                len: about.len(),
                ..Output::default()
            };
            files.push(tree::File {
                path: name.into(),
                content,
            });
        }
        let tree_of = |files| Tree::new(files).map_err(|error| refused(error.to_string()));
        if tree_of(files.clone())?.bytes() > room {
            return Err(Fault::output_limit());
        }
        for file in &mut files {
            let path = out.join(&file.path);
            file.content = blobs.save(&mut File::open(&path)?, file.content.len)?;
            fs::remove_file(path)?;
        }
        tree_of(files)
    }

    /// Removes what a task has added. Returns whether the folder is as it was at first.
    pub fn reset(&self) -> io::Result<bool> {
        let mut kept = 0;
        // In this order, a folder is empty when its turn comes.
        for (path, about) in walk(self.path())?.iter().rev() {
            if self.is_original(path, about) {
                kept += 1;
            } else if about.is_dir() {
                fs::remove_dir(path)?;
            } else {
                fs::remove_file(path)?;
            }
        }
        Ok(kept == self.original.len())
    }

    fn is_original(&self, path: &Path, now: &Metadata) -> bool {
        self.original.get(path).is_some_and(|then| {
            let is_unwritten = now.is_dir() || then.modified().ok() == now.modified().ok();
            then.ino() == now.ino() && then.mode() == now.mode() && is_unwritten
        })
    }
}

/// Everything below `root`. Follows no links.
fn walk(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let about = entry.metadata()?;
            if about.is_dir() {
                folders.push(entry.path());
            }
            found.insert(entry.path(), about);
        }
    }
    Ok(found)
}
