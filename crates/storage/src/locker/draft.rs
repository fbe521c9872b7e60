//! Bytes on their way into a locker, before they have a path.

use super::Locker;
use crate::{
    Result, blocking,
    format::commit::{Entry, Extent},
};
use md5::{Digest, Md5};
use pocketmesh_types::limits;
use std::sync::Arc;

/// Drafts share packs, in pieces of at least this size.
const PIECE_BYTES: usize = 1 << 20;

/// Written bytes that no file uses yet. A draft keeps its packs from being dropped, so it must live
/// until an entry has its extents.
pub struct Draft {
    locker: Arc<Locker>,
    buffer: Vec<u8>,
    md5: Md5,
    extents: Vec<Extent>,
}

impl Draft {
    pub fn new(locker: &Arc<Locker>) -> Self {
        Self {
            locker: Arc::clone(locker),
            buffer: Vec::new(),
            md5: Md5::new(),
            extents: Vec::new(),
        }
    }

    /// Appends bytes. It waits while the backlog for the keepers is too large.
    pub async fn write(mut self, bytes: &[u8]) -> Result<Self> {
        if self.buffer.is_empty() {
            self.locker.wait_for_room().await?;
        }
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() < PIECE_BYTES {
            return Ok(self);
        }
        blocking(move || self.spill().map(|()| self)).await
    }

    fn spill(&mut self) -> Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.md5.update(&self.buffer);
        let tenancy = &self.locker.tenancy;
        let needed = tenancy
            .state()
            .papers
            .sets()
            .last()
            .map_or(1, |set| set.needed);
        let mut spool = self.locker.spool.lock();
        let mut rest = &self.buffer[..];
        while !rest.is_empty() {
            let extent @ Extent(pack, offset, len) =
                spool.append(rest, needed as u64 * limits::SHARD_BYTES_MAX)?;
            tenancy.state().index.hold(&[extent]);
            match self.extents.last_mut() {
                Some(Extent(last, start, had)) if *last == pack && *start + *had == offset => {
                    *had += len
                }
                _ => self.extents.push(extent),
            }
            rest = &rest[len as usize..];
        }
        self.locker.on_spooled(&spool);
        self.buffer.clear();
        Ok(())
    }

    /// Makes the bytes durable, and returns an entry for them.
    pub async fn finish(mut self) -> Result<(Self, Entry)> {
        let finish = move || {
            self.spill()?;
            let files = self.locker.spool.lock().files(&self.extents)?;
            files
                .iter()
                .try_for_each(|file| self.locker.sync_file(file))?;
            let entry = Entry {
                extents: self.extents.clone(),
                etag: hex::encode(self.md5.clone().finalize()),
                ..Entry::default()
            };
            Ok((self, entry))
        };
        blocking(finish).await
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.locker.tenancy.state().index.release(&self.extents);
    }
}
