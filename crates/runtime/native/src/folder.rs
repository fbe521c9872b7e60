//! The folder in which tasks run. The job's files are copied once, not for each task.

use crate::{
    files::{self, Entry, Listing, Temporary},
    task::Blobs,
};
use pocketmesh_types::Output;
use std::{
    fs,
    io::{self, Read},
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// Files that a task leaves here are part of its outcome.
pub const OUT: &str = "out";
/// The `TMPDIR` of a task that is not confined.
pub const TEMPORARY: &str = ".tmp";
/// The top layer of a task with sent files, and the folder that the overlay needs beside it.
pub const UPPER: &str = "upper";
pub const WORK: &str = "work";
/// How old the job's files look. The clock of files is too coarse to show a prompt change.
const AGE: Duration = Duration::from_secs(2);

/// A folder that is removed when this is dropped.
pub struct TaskFolder {
    root: Temporary,
    path: PathBuf,
    /// In a top layer, the task controls the way to its folder. So `path` leads through this.
    pinned: Option<OwnedFd>,
    /// What it held before the first task.
    original: Listing,
    /// The input of the latest task, as that has found it.
    input: Option<(PathBuf, Entry)>,
}

impl TaskFolder {
    /// With the place of a `working` folder, it lies there in the top layer of a mount.
    pub fn new(parent: &Path, working: Option<&str>) -> io::Result<Self> {
        let root = Temporary::new_in(parent)?;
        let mut path = root.path().to_owned();
        let mut pinned = None;
        if let Some(working) = working {
            let below = Path::new(UPPER).join(working);
            files::create_folder(&path, &below)?;
            files::create_folder(&path, WORK.as_ref())?;
            let folder = pinned.insert(files::open_below(&path, &below)?);
            path = format!("/proc/self/fd/{}/.", folder.as_raw_fd()).into();
        }
        Ok(Self {
            root,
            path,
            pinned,
            original: Listing::new(),
            input: None,
        })
    }

    /// Adds the job's files.
    pub fn fill(&mut self, files: Output, blobs: &dyn Blobs) -> io::Result<()> {
        for (path, file) in blobs.folder(files)?.files() {
            self.write(path, blobs.open(file.content.id)?)?;
        }
        for path in [OUT, TEMPORARY].map(|name| self.path().join(name)) {
            if !path.exists() {
                fs::create_dir(path)?;
            }
        }
        self.original = files::list(self.path())?;
        Ok(())
    }

    /// The working folder, for the daemon.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Holds [`UPPER`] and [`WORK`].
    pub fn layers(&self) -> &Path {
        self.root.path()
    }

    /// Holds all that the task has written.
    pub fn writable(&self) -> PathBuf {
        match self.pinned {
            Some(_) => self.root.path().join(UPPER),
            None => self.path.clone(),
        }
    }

    /// The mode that a task's umask gives a new folder or program.
    pub fn usual_mode(&self) -> u32 {
        let made = self.original.get(Path::new(TEMPORARY));
        made.map_or(0o755, Entry::permissions)
    }

    /// Adds a file. A tree has no modes, so each file may be a program.
    pub fn write(&self, name: &str, mut bytes: impl Read) -> io::Result<Entry> {
        let mut file = files::create(self.path(), name.as_ref())?;
        io::copy(&mut bytes, &mut file)?;
        file.set_modified(SystemTime::now() - AGE)?;
        Ok(Entry::from(&rustix::fs::fstat(&file)?))
    }

    /// Adds the input of one task.
    pub fn write_input(&mut self, name: &str, bytes: impl Read) -> io::Result<()> {
        self.input = Some((name.into(), self.write(name, bytes)?));
        Ok(())
    }

    pub fn has_input(&self) -> bool {
        self.input.is_some()
    }

    /// Removes what a task has added. Returns whether the folder is as it was at first.
    pub fn reset(&self) -> io::Result<bool> {
        let mut kept = 0;
        // In this order, a folder is empty when its turn comes.
        for (path, entry) in files::list(self.path())?.iter().rev() {
            if self.is_original(path, entry) {
                kept += 1;
            } else {
                files::unlink(self.path(), path, entry.kind)?;
            }
        }
        Ok(kept == self.original.len())
    }

    /// Whether an entry is the task's input or one of the job's files, and unchanged.
    pub fn is_given(&self, path: &Path, now: &Entry) -> bool {
        let input = self.input.as_ref().filter(|(name, _)| name == path);
        self.is_original(path, now) || input.is_some_and(|(_, then)| is_unchanged(then, now))
    }

    fn is_original(&self, path: &Path, now: &Entry) -> bool {
        let then = self.original.get(path);
        then.is_some_and(|then| is_unchanged(then, now))
    }
}

fn is_unchanged(then: &Entry, now: &Entry) -> bool {
    let is_same = then.inode == now.inode && then.kind == now.kind && then.mode == now.mode;
    let is_unwritten = then.modified_ns == now.modified_ns && then.len == now.len;
    is_same && (now.kind.is_dir() || is_unwritten)
}
