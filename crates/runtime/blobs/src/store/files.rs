//! The layout of the blob folder: `ab/abcd…` for a blob, with its tree beside it, `incoming/` for
//! blobs being written, `partial/` for blobs being fetched, `kept/` for the blobs that the user
//! keeps, `damaged/` for damaged ones. specs/protocol/blobs.md §2.

use crate::FileSystem;
use pocketmesh_io::{atomic_file::sync_folder, files::unless_absent};
use pocketmesh_types::BlobId;
use std::{
    fs::{self, File, OpenOptions},
    io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::SystemTime,
};

/// Damaged blobs kept for inspection. Further ones are removed, unless they are pinned.
const DAMAGED_KEPT: usize = 16;
/// How the files in `incoming/` begin. A number follows. Other files there are not ours.
const INCOMING: &str = "pocketmesh-blob-";

/// Suffix of a blob's tree: the hashes of its inner nodes.
pub const TREE: &str = ".tree";
/// Suffix of the contents of a blob that is being fetched.
pub const DATA: &str = ".data";
/// Suffix of the bits that say which groups of such a blob are here.
pub const HAVE: &str = ".have";

/// The paths of the blob folder, and all operations on its files.
#[derive(Debug)]
pub struct Files {
    folder: PathBuf,
    incoming: PathBuf,
    partial: PathBuf,
    kept: PathBuf,
    damaged: PathBuf,
    count: AtomicU64,
    /// Whether the name of the folder `ab/` has been synced since opening, by the first byte of the
    /// hash.
    folder_synced: [AtomicBool; 256],
}

/// A blob found in the folder.
#[derive(Debug)]
pub struct Found {
    pub id: BlobId,
    pub len: u64,
    pub modified: SystemTime,
}

impl Files {
    /// The files in `folder` as they are.
    pub fn at(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            incoming: folder.join("incoming"),
            partial: folder.join("partial"),
            kept: folder.join("kept"),
            damaged: folder.join("damaged"),
            count: AtomicU64::new(0),
            folder_synced: [const { AtomicBool::new(false) }; 256],
        }
    }

    /// Creates missing folders and deletes incomplete blobs.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let files = Self::at(folder);
        for folder in [&files.damaged, &files.partial, &files.kept, &files.incoming] {
            fs::create_dir_all(folder)?;
        }
        for file in fs::read_dir(&files.incoming)? {
            let file = file?;
            let name = file.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix(INCOMING));
            if number.is_some_and(|number| number.parse::<u64>().is_ok()) {
                fs::remove_file(file.path())?;
            }
        }
        Ok(files)
    }

    /// All blobs, that is, all files named by a hash in the right folder. Other files are ignored.
    pub fn list(&self) -> io::Result<Vec<Found>> {
        let mut found = Vec::new();
        for folder in fs::read_dir(&self.folder)? {
            let folder = folder?;
            let named = folder
                .file_name()
                .to_str()
                .is_some_and(|name| name.len() == 2);
            if named && folder.file_type()?.is_dir() {
                self.list_folder(&folder.path(), &mut found)?;
            }
        }
        Ok(found)
    }

    fn list_folder(&self, folder: &Path, found: &mut Vec<Found>) -> io::Result<()> {
        for file in fs::read_dir(folder)? {
            let file = file?;
            let name = file.file_name();
            if let Some(id) = name
                .to_str()
                .and_then(|name| name.strip_suffix(TREE))
                .and_then(|name| name.parse().ok())
            {
                self.remove_orphan(&file.path(), id)?;
                continue;
            }
            let Some(id) = name.to_str().and_then(|name| name.parse::<BlobId>().ok()) else {
                continue;
            };
            let about = file.metadata()?;
            if about.is_file() && file.path() == self.path(id) {
                let modified = about.modified().unwrap_or(SystemTime::UNIX_EPOCH);
                found.push(Found {
                    id,
                    len: about.len(),
                    modified,
                });
            }
        }
        Ok(())
    }

    /// Removes a tree whose blob no longer exists.
    fn remove_orphan(&self, tree: &Path, id: BlobId) -> io::Result<()> {
        if tree == self.tree_path(id) && !self.path(id).try_exists()? {
            ignore_missing(fs::remove_file(tree))
        } else {
            Ok(())
        }
    }

    /// Creates a file for a new blob.
    pub fn create_incoming(&self) -> io::Result<(PathBuf, File)> {
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let path = self.incoming.join(format!("{INCOMING}{number}"));
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(&path)?;
        Ok((path, file))
    }

    /// Renames a written file, after its tree, to its final name. Calls must not overlap.
    pub fn admit(&self, incoming: &Path, tree: Option<&Path>, id: BlobId) -> io::Result<()> {
        if let Some(tree) = tree {
            self.admit_tree(tree, id)?;
        }
        self.rename(incoming, id, &self.path(id))
    }

    /// Renames a written tree to its final name.
    pub fn admit_tree(&self, incoming: &Path, id: BlobId) -> io::Result<()> {
        self.rename(incoming, id, &self.tree_path(id))
    }

    fn rename(&self, from: &Path, id: BlobId, to: &Path) -> io::Result<()> {
        match fs::rename(from, to) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if let Err(error) = fs::create_dir(self.folder_of(id))
                    && error.kind() != io::ErrorKind::AlreadyExists
                {
                    return Err(error);
                }
                fs::rename(from, to)
            }
            result => result,
        }
    }

    /// Renames the files of a completed fetch to their final names, the tree first if it is kept.
    pub fn admit_partial(&self, id: BlobId, with_tree: bool) -> io::Result<()> {
        let path = self.partial_path(id);
        let tree = with_suffix(&path, TREE);
        self.admit(&with_suffix(&path, DATA), with_tree.then_some(&tree), id)?;
        self.remove_partial(id)
    }

    /// The path of the files of a blob that is being fetched, without their suffixes.
    pub fn partial_path(&self, id: BlobId) -> PathBuf {
        self.partial.join(id.to_string())
    }

    /// Blobs that are partly fetched, the most recently written first.
    pub fn list_partial(&self) -> io::Result<Vec<BlobId>> {
        let mut found = Vec::new();
        for file in fs::read_dir(&self.partial)? {
            let file = file?;
            let name = file.file_name();
            let id = name
                .to_str()
                .and_then(|name| name.strip_suffix(HAVE))
                .and_then(|name| name.parse().ok());
            if let Some(id) = id {
                found.push((
                    file.metadata()?
                        .modified()
                        .unwrap_or(SystemTime::UNIX_EPOCH),
                    id,
                ));
            }
        }
        found.sort_by_key(|&(modified, id)| std::cmp::Reverse((modified, id)));
        Ok(found.into_iter().map(|(_, id)| id).collect())
    }

    /// Removes all files of a blob that is being fetched.
    pub fn remove_partial(&self, id: BlobId) -> io::Result<()> {
        let path = self.partial_path(id);
        [HAVE, DATA, TREE]
            .into_iter()
            .try_for_each(|ending| ignore_missing(fs::remove_file(with_suffix(&path, ending))))
    }

    /// The blobs that the user keeps.
    pub fn list_kept(&self) -> io::Result<Vec<BlobId>> {
        let mut kept = Vec::new();
        for file in fs::read_dir(&self.kept)? {
            kept.extend(
                file?
                    .file_name()
                    .to_str()
                    .and_then(|name| name.parse::<BlobId>().ok()),
            );
        }
        Ok(kept)
    }

    /// Records durably whether the user keeps a blob.
    pub fn set_kept(&self, id: BlobId, keep: bool) -> io::Result<()> {
        let path = self.kept.join(id.to_string());
        if keep {
            File::create(path)?;
        } else {
            ignore_missing(fs::remove_file(path))?;
        }
        sync_folder(&self.kept)
    }

    /// Syncs the name of a blob and those of its parent folders.
    pub fn sync_name(&self, id: BlobId) -> io::Result<()> {
        let synced = &self.folder_synced[usize::from(id.as_bytes()[0])];
        if !synced.load(Ordering::Acquire) {
            sync_folder(&self.folder)?;
            if let Some(parent) = self.folder.parent().filter(|parent| !parent.is_empty()) {
                sync_folder(parent)?;
            }
            synced.store(true, Ordering::Release);
        }
        sync_folder(&self.folder_of(id))
    }

    pub fn file_system(&self) -> Option<FileSystem> {
        FileSystem::of(&self.folder)
    }

    pub fn open_blob(&self, id: BlobId) -> io::Result<File> {
        File::open(self.path(id))
    }

    /// When a blob's file was last changed, or `None` if there is none.
    pub fn modified(&self, id: BlobId) -> Option<SystemTime> {
        fs::metadata(self.path(id)).ok()?.modified().ok()
    }

    pub fn open_tree(&self, id: BlobId) -> io::Result<File> {
        File::open(self.tree_path(id))
    }

    /// Removes a blob and its tree. Missing files are no error.
    pub fn remove(&self, id: BlobId) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.path(id)))?;
        ignore_missing(fs::remove_file(self.tree_path(id)))
    }

    /// Moves a damaged blob to `damaged/`. If that is full, it removes a blob that nobody needs.
    /// Any other may be the only copy, with most of its bytes intact.
    pub fn quarantine(&self, id: BlobId, is_needed: bool) -> io::Result<()> {
        if is_needed || fs::read_dir(&self.damaged)?.count() < DAMAGED_KEPT {
            ignore_missing(fs::rename(self.path(id), self.damaged_path(id)))?;
        }
        self.remove(id)
    }

    pub fn damaged_path(&self, id: BlobId) -> PathBuf {
        self.damaged.join(id.to_string())
    }

    fn tree_path(&self, id: BlobId) -> PathBuf {
        with_suffix(&self.path(id), TREE)
    }

    pub fn path(&self, id: BlobId) -> PathBuf {
        self.folder_of(id).join(id.to_string())
    }

    fn folder_of(&self, id: BlobId) -> PathBuf {
        self.folder.join(format!("{:02x}", id.as_bytes()[0]))
    }
}

/// `path` with `ending` appended to its last component.
pub fn with_suffix(path: &Path, ending: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    unless_absent(result).map(drop)
}
