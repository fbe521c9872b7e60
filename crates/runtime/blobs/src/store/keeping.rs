//! Operations for the user of the store: list, keep, collect, scrub.

use super::{GetError, Store, catalogue::quota_cost};
use pocketmesh_types::{BlobId, Hash};
use std::{io, time::Duration};

/// A blob as shown to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Blob {
    pub id: BlobId,
    pub len: u64,
    /// Bytes that are here: all, or those fetched so far.
    pub held: u64,
    /// Whether the user keeps this blob.
    pub kept: bool,
    /// Whether the blob is protected from eviction, by the user or by a job.
    pub pinned: bool,
}

/// What [`Store::collect`] removed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Freed {
    pub blobs: u64,
    /// Blobs that were only partly fetched.
    pub partial: u64,
    /// Released bytes of the quota.
    pub bytes: u64,
}

/// The result of [`Store::scrub`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scrubbed {
    /// Blobs that match their hash.
    pub good: u64,
    /// Blobs that did not match and were moved aside.
    pub damaged: Vec<BlobId>,
}

/// The owner of the pins that the user sets.
pub(super) fn user() -> Hash {
    Hash::of(b"pocketmesh blobs that a person keeps")
}

impl Store {
    /// Protects a blob from eviction until [`release`](Self::release), across restarts. It need not
    /// be here yet.
    pub fn keep(&self, id: BlobId) -> io::Result<()> {
        self.0.files.set_kept(id, true)?;
        self.pin(id, user());
        Ok(())
    }

    /// Ends [`keep`](Self::keep). Pins of jobs remain.
    pub fn release(&self, id: BlobId) -> io::Result<()> {
        self.0.files.set_kept(id, false)?;
        self.unpin(id, user());
        Ok(())
    }

    /// Sets for how long blobs are [spared](Self::spare). At first they are not.
    pub fn set_grace(&self, grace: Duration) {
        self.catalogue().set_grace(grace);
    }

    /// Keeps a blob through [`collect`](Self::collect) and a lower quota until its next pin or hold,
    /// for at most the grace. Every put does that, because an owner learns the hash only afterwards.
    pub fn spare(&self, id: BlobId) {
        self.catalogue().spare(id);
    }

    /// Whether a blob is here, and survives a power cut.
    pub fn is_durable(&self, id: BlobId) -> bool {
        self.catalogue().get(id).is_some_and(|entry| entry.durable)
    }

    /// Makes a blob that is here, or in memory, survive a power cut.
    pub fn sync(&self, id: BlobId) -> Result<(), GetError> {
        if let Some(bytes) = self.in_memory(id) {
            self.put_durable(&bytes).map_err(io::Error::from)?;
            return Ok(());
        }
        let (file, _) = self.open_file(id)?;
        file.sync_all()?;
        Ok(self.make_durable(id)?)
    }

    /// The space that all blobs together take which at least one of these owners has pinned. Blocks
    /// the store for a while if there are a million.
    pub fn pinned_bytes(&self, owners: &[Hash]) -> u64 {
        let catalogue = self.catalogue();
        let mut bytes = 0;
        for (number, owner) in owners.iter().enumerate() {
            for id in catalogue.pinned_by(owner) {
                let mut others = owners[..number].iter();
                let is_counted = others.any(|other| catalogue.is_pinned_by(id, *other));
                let entry = catalogue.get(id).filter(|_| !is_counted);
                bytes += entry.map_or(0, |entry| quota_cost(entry.len));
            }
        }
        bytes
    }

    /// The blobs that an owner has pinned.
    pub fn pinned_by(&self, owner: Hash) -> Vec<BlobId> {
        self.catalogue().pinned_by(&owner).collect()
    }

    /// Removes all pins of an owner, and the blobs that nobody else has pinned.
    pub fn drop_all_of(&self, owner: Hash) -> io::Result<()> {
        let blobs = self.pinned_by(owner);
        self.unpin_all(owner);
        blobs
            .into_iter()
            .try_for_each(|id| self.remove_unpinned(id).map(drop))
    }

    /// The whole blobs of at least this length.
    pub fn large(&self, len_min: u64) -> Vec<BlobId> {
        let catalogue = self.catalogue();
        let large = catalogue.all().filter(|(_, entry)| entry.len >= len_min);
        large.map(|(id, _)| id).collect()
    }

    /// One blob, which may be partly fetched.
    pub fn blob(&self, id: BlobId) -> Option<Blob> {
        let (held, len) = self.held(id)?;
        Some(self.describe(id, len, held))
    }

    /// All blobs ordered by hash, followed by the partly fetched ones.
    pub fn list(&self) -> Vec<Blob> {
        let whole: Vec<(BlobId, u64)> = self
            .catalogue()
            .all()
            .map(|(id, entry)| (id, entry.len))
            .collect();
        let partial = self.unfinished();
        let whole = whole
            .into_iter()
            .map(|(id, len)| self.describe(id, len, len));
        whole
            .chain(
                partial
                    .into_iter()
                    .map(|(id, len, held)| self.describe(id, len, held)),
            )
            .collect()
    }

    /// Removes everything that is not pinned, held or [spared](Self::spare), including the remains
    /// of interrupted fetches.
    pub fn collect(&self) -> io::Result<Freed> {
        let before = self.usage().used_bytes;
        let partial = self.discard_all_idle()?;
        let mut catalogue = self.catalogue();
        let evicted = catalogue.evict_unspared(0);
        evicted.iter().try_for_each(|id| self.remove_file(*id))?;
        drop(catalogue);
        let bytes = before.saturating_sub(self.usage().used_bytes);
        Ok(Freed {
            blobs: evicted.len() as u64,
            partial,
            bytes,
        })
    }

    /// Reads every pinned blob and compares its hash. Damaged ones are moved aside. Blocks until
    /// all are read.
    pub fn scrub(&self) -> io::Result<Scrubbed> {
        let ids: Vec<BlobId> = self.catalogue().all().map(|(id, _)| id).collect();
        let mut scrubbed = Scrubbed::default();
        for id in ids.into_iter().filter(|&id| self.is_pinned(id)) {
            match self.verify(id) {
                Ok(()) => scrubbed.good += 1,
                Err(super::GetError::Io(error)) => return Err(error),
                // A blob that was evicted in the meantime is not damaged.
                Err(_) if self.is_damaged(id) => scrubbed.damaged.push(id),
                Err(_) => {}
            }
        }
        Ok(scrubbed)
    }

    /// Whether a blob is missing because it was damaged, and was moved aside.
    pub fn is_damaged(&self, id: BlobId) -> bool {
        !self.contains(id) && self.0.files.damaged_path(id).exists()
    }

    /// The blobs that the user keeps, and that are damaged.
    pub fn damaged_kept(&self) -> Vec<BlobId> {
        let mut kept = self.pinned_by(user());
        kept.retain(|&id| self.is_damaged(id));
        kept
    }

    /// Names the file of a blob that is not here, and says whether it is damaged or missing.
    pub fn fate_of(&self, id: BlobId) -> String {
        let damaged = self.0.files.damaged_path(id);
        if damaged.exists() {
            format!("{} is damaged", damaged.display())
        } else {
            format!("{} is missing", self.0.files.path(id).display())
        }
    }

    fn describe(&self, id: BlobId, len: u64, held: u64) -> Blob {
        let catalogue = self.catalogue();
        Blob {
            id,
            len,
            held,
            kept: catalogue.is_pinned_by(id, user()),
            pinned: catalogue.is_needed(id),
        }
    }
}
