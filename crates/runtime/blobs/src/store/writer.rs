//! Writes a new blob. Hashes and counts the bytes as they arrive, and makes the blob visible when
//! it is complete.

use super::{
    Durability, PutError, Store,
    catalogue::{Entry, has_tree, quota_cost},
};
use crate::{WriteBack, tree::Builder};
use pocketmesh_types::BlobId;
use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

/// Hashes buffered before they are written to the tree's file. The hashes of a single part fit, so
/// a small blob never gets such a file.
const PAIRS_BYTES_MAX: usize = 64 << 10;

/// A blob that is being written. Leaves nothing behind if it is dropped before it is finished, or
/// if the hash is wrong.
#[derive(Debug)]
pub struct Writer {
    store: Store,
    /// `None` once the file has been renamed to its final name.
    path: Option<PathBuf>,
    file: File,
    builder: Builder,
    /// The file of the tree, if the blob is long enough to have one.
    tree: Option<(PathBuf, File)>,
    len: u64,
    max_bytes: u64,
    /// Bytes of the quota reserved so far.
    reserved: u64,
    write_back: WriteBack,
}

impl Writer {
    pub(super) fn new(store: Store, max_bytes: u64) -> Result<Self, PutError> {
        let reserved = quota_cost(0);
        store.reserve(reserved)?;
        let created = store.0.files.create_incoming();
        let (path, file) = created.inspect_err(|_| store.catalogue().release(reserved))?;
        Ok(Self {
            store,
            path: Some(path),
            file,
            builder: Builder::new(),
            tree: None,
            len: 0,
            max_bytes,
            reserved,
            write_back: WriteBack::default(),
        })
    }

    /// Appends bytes. After an error the writer can only be dropped.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), PutError> {
        let len = self.len.saturating_add(bytes.len() as u64);
        if len > self.max_bytes {
            return Err(PutError::TooLong {
                max_bytes: self.max_bytes,
            });
        }
        let more = quota_cost(len) - self.reserved;
        self.store.reserve(more)?;
        self.reserved += more;
        self.file.write_all(bytes)?;
        self.builder.update(bytes);
        self.len = len;
        if self.builder.pairs_bytes() > PAIRS_BYTES_MAX {
            self.write_tree()?;
        }
        Ok(())
    }

    /// Lets the disk work while more bytes arrive, so that a durable finish waits only for the last
    /// of them. Call it after each write. It does not block.
    pub fn sync_ahead(&mut self) -> io::Result<()> {
        self.write_back.advance(&self.file, self.len)
    }

    fn write_tree(&mut self) -> io::Result<()> {
        if self.tree.is_none() {
            self.tree = Some(self.store.0.files.create_incoming()?);
        }
        let pairs = self.builder.take_pairs();
        self.tree
            .as_mut()
            .map_or(Ok(()), |(_, file)| file.write_all(&pairs))
    }

    /// The number of bytes written so far.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether nothing has been written yet.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Makes the blob visible under the hash of its bytes.
    pub fn finish(mut self, durability: Durability) -> Result<BlobId, PutError> {
        let id = self.builder.finish();
        let store = self.store.clone();
        self.admit(id, durability)?;
        store.spare(id);
        Ok(id)
    }

    /// Makes the blob visible if its hash is `wanted`.
    pub fn finish_as(mut self, wanted: BlobId, durability: Durability) -> Result<(), PutError> {
        match self.builder.finish() {
            found if found == wanted => self.admit(wanted, durability),
            found => Err(PutError::WrongHash { wanted, found }),
        }
    }

    fn admit(mut self, id: BlobId, durability: Durability) -> Result<(), PutError> {
        // A disk can change bytes without a trace, and this may be the last intact copy.
        if self.store.can_reuse(id, durability)
            && (durability == Durability::Refetchable || self.store.verify(id).is_ok())
        {
            // The store has this blob already. Dropping `self` removes the new files.
            return Ok(());
        }
        if has_tree(self.len) {
            self.write_tree()?;
        }
        if durability == Durability::Durable {
            self.write_back.finish(&self.file)?;
        }
        let store = self.store.clone();
        let mut catalogue = store.catalogue();
        if let Some(path) = &self.path {
            store
                .0
                .files
                .admit(path, self.tree.as_ref().map(|(path, _)| path.as_path()), id)?;
        }
        self.path = None;
        self.tree = None;
        catalogue.insert(
            id,
            Entry {
                len: self.len,
                checked: true,
                modified: store.0.files.modified(id),
                durable: false,
                use_noted: 0,
            },
        );
        // Syncing its name takes long enough for a collection to come between.
        if durability == Durability::Durable {
            catalogue.spare(id);
        }
        catalogue.release(std::mem::take(&mut self.reserved));
        drop(catalogue);
        if durability == Durability::Durable {
            store.make_durable(id)?;
        }
        Ok(())
    }

    /// Removes the file of an abandoned blob.
    pub(super) fn remove_incoming(path: &Path) {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let path = path.display();
                tracing::warn!(%path, %error, "failed to remove an unfinished blob");
            }
            _ => {}
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.path
            .iter()
            .chain(self.tree.as_ref().map(|(path, _)| path))
            .for_each(|path| Self::remove_incoming(path));
        self.store.catalogue().release(self.reserved);
    }
}
