//! A store as a cache whose files get further names, and whose owner counts the room.
//! specs/protocol/blobs.md §3.

use super::{GetError, OpenError, Store, catalogue::quota_cost};
use pocketmesh_types::{BlobId, Output};
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

impl Store {
    /// Opens a store without a quota, which keeps no damaged blob. Its owner makes room with
    /// [`evict`](Self::evict).
    pub fn open_cache(folder: &Path) -> Result<Self, OpenError> {
        Self::open_with(folder, u64::MAX, None, true)
    }

    /// The path of a blob's file, which is verified as by [`open_file`](Self::open_file). Link to it
    /// or read it, but never write to it.
    pub fn path_of(&self, id: BlobId) -> Result<PathBuf, GetError> {
        self.open_file(id).map(|_| self.0.files.path(id))
    }

    /// Lets `set` change the mode and the times of a blob's file, which stays verified.
    pub fn set_attributes(
        &self,
        id: BlobId,
        set: impl FnOnce(&File) -> io::Result<()>,
    ) -> Result<(), GetError> {
        let (file, _) = self.open_file(id)?;
        set(&file)?;
        let modified = file.metadata()?.modified().ok();
        self.catalogue().mark_checked(id, modified);
        Ok(())
    }

    /// The used space, without the holes in unfinished blobs.
    pub fn bytes_on_disk(&self) -> u64 {
        let unfinished = self.unfinished().into_iter();
        let holes = unfinished.map(|(_, len, held)| len - held).sum();
        self.usage().used_bytes.saturating_sub(holes)
    }

    /// By how much that grows until a blob is here.
    pub fn bytes_lacking(&self, blob: Output) -> u64 {
        match self.held(blob.id) {
            Some((held, len)) if len == blob.len => len - held,
            _ => quota_cost(blob.len),
        }
    }

    /// Removes one unfinished blob, or else about so many bytes of the least recently used blobs.
    /// All that is pinned or held stays. Returns whether anything was removed.
    pub fn evict(&self, bytes: u64) -> io::Result<bool> {
        for (id, ..) in self.unfinished() {
            let is_needed = self.catalogue().is_needed(id);
            if !is_needed && self.discard_partial(id)? {
                return Ok(true);
            }
        }
        let mut catalogue = self.catalogue();
        let used_max = catalogue.usage().used_bytes.saturating_sub(bytes);
        let evicted = catalogue.evict_unspared(used_max);
        evicted.iter().try_for_each(|id| self.remove_file(*id))?;
        Ok(!evicted.is_empty())
    }
}
