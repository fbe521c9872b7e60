//! The folder in which tasks run. The job's files are copied once, not for each task.

use crate::{
    files::{self, Entry, Listing, Temporary},
    task::{Blobs, FAILED, Fault},
};
use pocketmesh_types::{Output, Tree, tree};
use rustix::fs::FileType;
use std::{
    fs,
    io::{self, Read},
    path::Path,
    time::{Duration, SystemTime},
};

/// Files that a task leaves here are part of its outcome.
const OUT: &str = "out";
/// The `TMPDIR` of a task that is not confined.
pub const TEMPORARY: &str = ".tmp";
/// How old the job's files look. The clock of files is too coarse to show a prompt change.
const AGE: Duration = Duration::from_secs(2);

/// A folder that is removed when this is dropped.
pub struct Folder {
    root: Temporary,
    /// What it held before the first task.
    original: Listing,
}

impl Folder {
    pub fn new(parent: &Path, files: Output, blobs: &dyn Blobs) -> io::Result<Self> {
        let mut folder = Self {
            root: Temporary::new_in(parent)?,
            original: Listing::new(),
        };
        for file in blobs.tree(files)?.files() {
            folder.write(&file.path, blobs.open(file.content.id)?)?;
        }
        for path in [OUT, TEMPORARY].map(|name| folder.path().join(name)) {
            if !path.exists() {
                fs::create_dir(path)?;
            }
        }
        folder.original = files::list(folder.path())?;
        Ok(folder)
    }

    pub fn path(&self) -> &Path {
        self.root.path()
    }

    /// Adds a file. A tree has no modes, so each file may be a program.
    pub fn write(&self, name: &str, mut bytes: impl Read) -> io::Result<()> {
        let mut file = files::create(self.path(), name.as_ref())?;
        io::copy(&mut bytes, &mut file)?;
        file.set_modified(SystemTime::now() - AGE)
    }

    /// Moves the task's output files to `blobs`, if they have at most `room` bytes.
    pub fn take_outputs(&self, room: u64, blobs: &dyn Blobs) -> Result<Tree, Fault> {
        let out = self.path().join(OUT);
        let refused = |why: io::Error| Fault::Task(FAILED, format!("cannot return {OUT}/: {why}"));
        let mut listing = files::list(&out).map_err(refused)?;
        listing.retain(|path, entry| !self.is_original(&Path::new(OUT).join(path), entry));
        let outline = outline(&listing).map_err(refused)?;
        if outline.bytes() > room {
            return Err(Fault::output_limit());
        }
        let mut saved = outline.files().to_vec();
        for tree::File { path, content } in &mut saved {
            let file = files::open(&out, path.as_ref()).map_err(refused)?;
            *content = blobs.save(&mut file.take(content.len), content.len)?;
            files::unlink(&out, path.as_ref(), FileType::RegularFile).map_err(refused)?;
        }
        Ok(Tree::new(saved).map_err(io::Error::other)?)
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

    fn is_original(&self, path: &Path, now: &Entry) -> bool {
        self.original.get(path).is_some_and(|then| {
            let is_same = then.inode == now.inode && then.kind == now.kind && then.mode == now.mode;
            let is_unwritten = then.modified_ns == now.modified_ns && then.len == now.len;
            is_same && (now.kind.is_dir() || is_unwritten)
        })
    }
}

/// The tree of these files, with their lengths but without their hashes.
pub fn outline(listing: &Listing) -> io::Result<Tree> {
    let mut files = Vec::new();
    for (path, entry) in listing.iter().filter(|(_, entry)| !entry.kind.is_dir()) {
        // The daemon could follow a link to where the task cannot.
        let Some(path) = path.to_str().filter(|_| entry.kind.is_file()) else {
            let why = format!("{path:?} must be a regular file with a name in UTF-8");
            return Err(io::Error::other(why));
        };
        let content = Output {
            len: entry.len,
            ..Output::default()
        };
        files.push(tree::File {
            path: path.into(),
            content,
        });
    }
    Tree::new(files).map_err(io::Error::other)
}
