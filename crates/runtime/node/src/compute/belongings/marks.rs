//! What a lender notes about the bytes of one requester. specs/protocol/sent.md §5.
//!
//! The blob store knows no owners across a restart. So a folder has an empty file for each blob
//! that has come from the requester, or from one of its tasks.

use crate::blobs::trees;
use pocketmesh_blobs::Store;
use pocketmesh_io::files::unless_absent;
use pocketmesh_protocol::Item;
use pocketmesh_types::{BlobId, Output, PeerId};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// The part of a data folder with the marks of each requester.
pub const FOLDER: &str = "native/marks";
/// Its time is that of the last task.
const USED: &str = "used";
/// The requester has asked for the deletion, which is not complete yet.
const ASKED: &str = "asked";
/// Ends the name of a list whose files are not marked yet, because it has yet to arrive.
const LIST: &str = ".list";
/// A newer mark may be that of a task which has come since the caller looked at the leases.
const SETTLED_AFTER: Duration = Duration::from_secs(60);

pub struct Marks {
    folder: PathBuf,
    store: Store,
}

impl Marks {
    pub fn of(dir: &Path, store: &Store, requester: PeerId) -> Self {
        Self {
            folder: dir.join(FOLDER).join(requester.to_string()),
            store: store.clone(),
        }
    }

    pub fn add(&self, item: Item) -> io::Result<()> {
        match item {
            Item::Blob(id) => self.create(&id.to_string()).map(drop),
            Item::Tree(id) => {
                self.create(&format!("{id}{LIST}"))?;
                self.add_files_of(id)
            }
        }
    }

    fn add_files_of(&self, id: BlobId) -> io::Result<()> {
        let Some(len) = self.store.len(id) else {
            return Ok(());
        };
        let files = trees::contents(&self.store, Output { id, len });
        for blob in files.iter().map(|file| file.id).chain([id]) {
            self.add(Item::Blob(blob))?;
        }
        self.remove(&format!("{id}{LIST}"))
    }

    pub fn note_use(&self) -> io::Result<()> {
        self.create(USED)?.set_modified(SystemTime::now())
    }

    /// The time since the last task. `None` if none was noted.
    pub fn idle_for(&self) -> Option<Duration> {
        self.age_of(USED)
    }

    pub fn note_request(&self) -> io::Result<()> {
        self.create(ASKED).map(drop)
    }

    pub fn has_request(&self) -> bool {
        self.folder.join(ASKED).exists()
    }

    /// The bytes of the marked blobs. Unless tasks run, the marks of absent blobs go.
    pub fn measure(&self, is_busy: bool) -> io::Result<u64> {
        let mut bytes = 0;
        for (name, id) in self.blobs()? {
            match self.store.blob(id) {
                Some(blob) => bytes += blob.held,
                None if is_busy || self.is_new(&name) => {}
                None => self.remove(&name)?,
            }
        }
        Ok(bytes)
    }

    /// Deletes the marked blobs that nothing needs. Without running tasks, a pin is the lender's own.
    pub fn delete_blobs(&self, is_busy: bool) -> io::Result<()> {
        for (name, id) in self.blobs()? {
            self.store.remove_unpinned(id)?;
            if is_busy || self.is_new(&name) {
                continue;
            }
            if self.store.is_pinned(id) {
                self.remove(&name)?;
            } else if !self.store.contains(id) {
                // What a broken transfer has left.
                self.store.remove(id)?;
            }
        }
        Ok(())
    }

    /// Nothing of the requester is left.
    pub fn close(&self) -> io::Result<()> {
        self.remove(ASKED)?;
        self.remove(USED)?;
        // It stays while it has new marks.
        let _ = fs::remove_dir(&self.folder);
        Ok(())
    }

    /// The marked blobs with the names of their marks, including the files of all lists.
    fn blobs(&self) -> io::Result<Vec<(String, BlobId)>> {
        for name in self.names() {
            if let Some(id) = name.strip_suffix(LIST).and_then(|id| id.parse().ok()) {
                self.add_files_of(id)?;
            }
        }
        let marks = self.names().into_iter().filter_map(|name| {
            let id = name.trim_end_matches(LIST).parse().ok()?;
            Some((name, id))
        });
        Ok(marks.collect())
    }

    fn age_of(&self, name: &str) -> Option<Duration> {
        let written = self.folder.join(name).metadata().ok()?.modified().ok()?;
        Some(written.elapsed().unwrap_or_default())
    }

    fn is_new(&self, name: &str) -> bool {
        self.age_of(name).is_some_and(|age| age < SETTLED_AFTER)
    }

    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        names.collect()
    }

    fn create(&self, name: &str) -> io::Result<File> {
        let path = self.folder.join(name);
        File::create(&path).or_else(|_| {
            fs::create_dir_all(&self.folder)?;
            File::create(&path)
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        unless_absent(fs::remove_file(self.folder.join(name))).map(drop)
    }
}
