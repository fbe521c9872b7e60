//! Stores blobs as files named by their hash, within a quota. specs/protocol/blobs.md §1–3.
//!
//! Data is read and written without holding the lock, but files appear and disappear only under it.
//! So the catalogue and the folder always agree. All calls block on the disk; async code must use
//! `spawn_blocking`. Only one store may use a folder at a time; the lock of the data folder ensures
//! that.

mod batch;
mod cache;
mod catalogue;
mod excerpts;
mod expected;
mod files;
mod hold;
mod in_place;
mod inspection;
mod keeping;
mod memory;
mod notes;
pub(crate) mod partial;
mod partials;
pub(crate) mod response;
mod writer;

use crate::{buffers::Buffers, tree::PART_BYTES};
use catalogue::Catalogue;
use excerpts::Excerpts;
use files::Files;
pub use hold::Hold;
pub use in_place::{HashTrees, InPlace};
pub use inspection::Inspection;
pub use keeping::{Blob, Freed, Scrubbed};
use memory::Memory;
pub use notes::Notes;
use partials::Partials;
use pocketmesh_types::{BlobId, Hash, Output};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
pub use writer::Writer;

/// Size of one read while hashing.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

/// A folder of blobs. Clones share it.
///
/// A blob is *pinned* while somebody needs it. When the quota is reached, the least recently used
/// blobs without a pin or a [`Hold`] are evicted. A blob whose file no longer matches its hash is
/// moved aside and counts as missing.
///
/// ```
/// use pocketmesh_blobs::Store;
///
/// let folder = tempfile::tempdir()?;
/// let store = Store::open(folder.path(), 1 << 30)?;
/// let id = store.put(b"a result")?;
/// assert_eq!(store.get(id, 1024)?, b"a result");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone)]
pub struct Store(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    files: Files,
    notes: Option<Box<dyn Notes>>,
    /// Whether every blob is a copy, so that a damaged one is not worth keeping.
    is_cache: bool,
    catalogue: Mutex<Catalogue>,
    /// Always locked before the catalogue.
    partials: Mutex<Partials>,
    /// The same.
    excerpts: Mutex<Excerpts>,
    /// Never locked together with another lock.
    memory: Mutex<Memory>,
    /// One entry for each running fetch.
    expected: Mutex<Vec<Output>>,
    buffers: Buffers,
}

/// What must survive a power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Nothing: the blob can be fetched or computed again. If a power cut damages it, the first use
    /// detects that and removes it.
    Refetchable,
    /// The whole blob, before the call returns. Required if a journal record will rely on it.
    Durable,
}

/// The space that a store uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub blobs: usize,
    /// Used bytes, including unfinished blobs. Each blob is rounded up to 4 KiB.
    pub used_bytes: u64,
    /// The part of these that cannot be evicted.
    pub pinned_bytes: u64,
    pub quota_bytes: u64,
}

/// Why a store could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("failed to open the blob folder {path}: {source}")]
pub struct OpenError {
    path: String,
    source: io::Error,
}

/// Why a blob was not stored. Nothing of it is left.
#[derive(Debug, thiserror::Error)]
pub enum PutError {
    /// There is no room, even if everything evictable goes.
    #[error(
        "the blob store is full: {needed_bytes} more bytes do not fit into its quota of \
         {quota_bytes} bytes, of which {pinned_bytes} are in use; raise the quota, free some disk \
         space, fetch or remove results of jobs, or wait for a job to end"
    )]
    QuotaExceeded {
        needed_bytes: u64,
        quota_bytes: u64,
        /// Bytes that cannot be evicted.
        pinned_bytes: u64,
    },
    #[error("the blob is longer than {max_bytes} bytes")]
    TooLong { max_bytes: u64 },
    #[error("the data has the hash {found} instead of {wanted}")]
    WrongHash {
        /// The expected hash.
        wanted: BlobId,
        /// The actual hash.
        found: BlobId,
    },
    #[error("blob {0} was removed while it was being fetched")]
    Removed(BlobId),
    #[error("failed to store a blob: {0}")]
    Io(#[from] io::Error),
}

/// Why a blob could not be read.
#[derive(Debug, thiserror::Error)]
pub enum GetError {
    /// It is not here, or it was damaged and has been moved aside.
    #[error("blob {0} is not in the store")]
    Missing(BlobId),
    #[error("blob {id} has {len} bytes, more than the {max_bytes} that fit")]
    TooLong {
        id: BlobId,
        len: u64,
        max_bytes: u64,
    },
    #[error("failed to read a blob: {0}")]
    Io(#[from] io::Error),
}

impl From<OpenError> for io::Error {
    fn from(error: OpenError) -> Self {
        // Callers tell a shortage by the system's own error.
        error.source
    }
}

impl From<PutError> for io::Error {
    fn from(error: PutError) -> Self {
        let kind = match error {
            PutError::Io(error) => return error,
            PutError::QuotaExceeded { .. } => io::ErrorKind::QuotaExceeded,
            PutError::TooLong { .. } | PutError::WrongHash { .. } => io::ErrorKind::InvalidData,
            PutError::Removed(_) => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

impl From<GetError> for io::Error {
    fn from(error: GetError) -> Self {
        match error {
            GetError::Io(error) => error,
            GetError::Missing(_) => Self::new(io::ErrorKind::NotFound, error),
            GetError::TooLong { .. } => Self::new(io::ErrorKind::InvalidData, error),
        }
    }
}

impl Store {
    /// Opens or creates the folder, and removes files that a crash left incomplete. It evicts
    /// nothing, even beyond the quota, because the owners have not pinned their blobs yet.
    pub fn open(folder: impl AsRef<Path>, quota_bytes: u64) -> Result<Self, OpenError> {
        Self::open_with(folder.as_ref(), quota_bytes, None, false)
    }

    /// Like [`open`](Self::open), with the notes of an earlier run. Blobs noted as synced need not
    /// be hashed again, and the order of eviction is preserved.
    pub fn open_with_notes(
        folder: impl AsRef<Path>,
        quota_bytes: u64,
        notes: Box<dyn Notes>,
    ) -> Result<Self, OpenError> {
        Self::open_with(folder.as_ref(), quota_bytes, Some(notes), false)
    }

    fn open_with(
        folder: &Path,
        quota_bytes: u64,
        notes: Option<Box<dyn Notes>>,
        is_cache: bool,
    ) -> Result<Self, OpenError> {
        Self::try_open(folder, quota_bytes, notes, is_cache).map_err(|source| OpenError {
            path: folder.display().to_string(),
            source,
        })
    }

    fn try_open(
        folder: &Path,
        quota_bytes: u64,
        notes: Option<Box<dyn Notes>>,
        is_cache: bool,
    ) -> io::Result<Self> {
        let files = Files::open(folder)?;
        let mut catalogue = Catalogue::new(quota_bytes);
        for (id, entry) in notes::merge(files.list()?, notes.as_deref()) {
            catalogue.insert(id, entry);
        }
        for id in files.list_kept()? {
            catalogue.pin(id, keeping::user());
        }
        let store = Self(Arc::new(Inner {
            files,
            notes,
            is_cache,
            catalogue: Mutex::new(catalogue),
            partials: Mutex::default(),
            excerpts: Mutex::default(),
            memory: Mutex::default(),
            expected: Mutex::default(),
            buffers: Buffers::default(),
        }));
        store.load_partials()?;
        Ok(store)
    }

    /// Stores bytes that can be obtained again.
    pub fn put(&self, bytes: &[u8]) -> Result<BlobId, PutError> {
        self.put_with(bytes, Durability::Refetchable)
    }

    /// Stores bytes that a journal record will rely on. Pin them too, or they may be evicted.
    pub fn put_durable(&self, bytes: &[u8]) -> Result<BlobId, PutError> {
        self.put_with(bytes, Durability::Durable)
    }

    fn put_with(&self, bytes: &[u8], durability: Durability) -> Result<BlobId, PutError> {
        let id = BlobId::of(bytes);
        if !self.can_reuse(id, durability) {
            let mut writer = self.writer(bytes.len() as u64)?;
            writer.write(bytes)?;
            writer.finish_as(id, durability)?;
        }
        self.spare(id);
        Ok(id)
    }

    /// Whether a blob need not be stored again, because its file is here and seems unchanged.
    fn can_reuse(&self, id: BlobId, durability: Durability) -> bool {
        let entry = self.catalogue().reuse(id);
        entry.is_some_and(|it| it.satisfies(durability) && it.modified == self.0.files.modified(id))
    }

    /// Stores everything that `reader` yields, up to `max_bytes`.
    pub fn put_reader(
        &self,
        reader: &mut impl Read,
        max_bytes: u64,
        durability: Durability,
    ) -> Result<BlobId, PutError> {
        let mut writer = self.writer(max_bytes)?;
        // Whole parts, however the reader cuts its bytes: aligned writes and hashes are cheaper.
        let mut part = self.buffers().take(PART_BYTES as usize);
        while let len @ 1.. = read_up_to(reader, &mut part)? {
            writer.write(&part[..len])?;
        }
        writer.finish(durability)
    }

    /// Starts a blob of at most `max_bytes`, to be written in pieces.
    pub fn writer(&self, max_bytes: u64) -> Result<Writer, PutError> {
        Writer::new(self.clone(), max_bytes)
    }

    /// The contents of a blob or an excerpt of at most `max_bytes`.
    pub fn get(&self, id: BlobId, max_bytes: u64) -> Result<Vec<u8>, GetError> {
        if let Some(bytes) = self.in_memory(id)
            && bytes.len() as u64 <= max_bytes
        {
            return Ok(bytes.to_vec());
        }
        let mut reader = self.reader(id)?;
        let len = reader.limit();
        if len > max_bytes {
            return Err(GetError::TooLong { id, len, max_bytes });
        }
        let mut bytes = Vec::with_capacity(usize::try_from(len).map_err(io::Error::other)?);
        reader.read_to_end(&mut bytes)?;
        if bytes.len() as u64 == len {
            Ok(bytes)
        } else {
            Err(self.quarantine(id))
        }
    }

    /// Opens a blob's file, positioned at its start, and returns it with its length. It stays
    /// readable if the blob is evicted. A blob that this store has not written or verified since it
    /// was opened is verified first, and so is one whose file has changed since.
    pub fn open_file(&self, id: BlobId) -> Result<(File, u64), GetError> {
        let in_memory = self.in_memory(id);
        match (self.open_stored(id), in_memory) {
            (Err(GetError::Missing(_)), Some(bytes)) => memory::as_file(&bytes),
            (opened, _) => opened,
        }
    }

    fn open_stored(&self, id: BlobId) -> Result<(File, u64), GetError> {
        let entry = self.record_use(id).ok_or(GetError::Missing(id))?;
        let (file, len) = self.open_named(id, entry.len)?;
        if !entry.checked || file.metadata()?.modified().ok() != entry.modified {
            self.verify(id)?;
        }
        Ok((file, len))
    }

    /// Reads a blob and compares its hash. A damaged blob is moved to the folder `damaged` and is
    /// missing from then on.
    pub fn verify(&self, id: BlobId) -> Result<(), GetError> {
        let len = self.len(id).ok_or(GetError::Missing(id))?;
        let (file, _) = self.open_named(id, len)?;
        if self.hash_file(id, file, len)? != id {
            return Err(self.quarantine(id));
        }
        self.catalogue().mark_checked(id, self.0.files.modified(id));
        Ok(())
    }

    /// The length of a blob, or `None` if it is not here.
    pub fn len(&self, id: BlobId) -> Option<u64> {
        self.catalogue().get(id).map(|entry| entry.len)
    }

    /// Like [`len`](Self::len), but takes the place of a fetch: the blob is evicted later, and can
    /// no longer be [discarded](Self::discard).
    pub fn reuse(&self, id: BlobId) -> Option<u64> {
        self.catalogue().reuse(id).map(|entry| entry.len)
    }

    /// Whether a blob is here.
    pub fn contains(&self, id: BlobId) -> bool {
        self.len(id).is_some()
    }

    /// Protects a blob from eviction on behalf of `owner`, for example a job. The blob need not be
    /// here yet, so it can be pinned before it is fetched. Pins are lost when the store closes.
    pub fn pin(&self, id: BlobId, owner: Hash) {
        self.catalogue().pin(id, owner);
    }

    /// Whether a job or the user has pinned this blob or excerpt.
    pub fn is_pinned(&self, id: BlobId) -> bool {
        self.catalogue().is_pinned(id)
    }

    /// Removes the pin of one owner.
    pub fn unpin(&self, id: BlobId, owner: Hash) {
        self.catalogue().unpin(id, owner);
    }

    /// Removes all pins of an owner.
    pub fn unpin_all(&self, owner: Hash) {
        self.catalogue().unpin_all(owner);
    }

    /// Removes a blob, even if it is pinned, or what has been fetched of it so far. Returns whether
    /// there was anything.
    pub fn remove(&self, id: BlobId) -> io::Result<bool> {
        if self.discard_partial(id)? {
            return Ok(true);
        }
        let mut catalogue = self.catalogue();
        let held = catalogue.remove(id);
        if held {
            self.remove_file(id)?;
        }
        Ok(held)
    }

    /// Removes a blob unless it is pinned or held. Returns whether it was removed.
    pub fn remove_unpinned(&self, id: BlobId) -> io::Result<bool> {
        let mut catalogue = self.catalogue();
        let may_go = !catalogue.is_needed(id) && catalogue.remove(id);
        if may_go {
            self.remove_file(id)?;
        }
        Ok(may_go)
    }

    /// Says that a blob which the caller has put or fetched is no longer needed. It goes once a few
    /// more are discarded, unless it is pinned, or anybody else has put or fetched it too.
    pub fn discard(&self, id: BlobId) -> io::Result<()> {
        let mut catalogue = self.catalogue();
        let removed = catalogue.discard(id);
        removed.into_iter().try_for_each(|id| self.remove_file(id))
    }

    /// The space in use.
    pub fn usage(&self) -> Usage {
        self.catalogue().usage()
    }

    /// Buffers for parts in transit.
    pub(crate) fn buffers(&self) -> &Buffers {
        &self.0.buffers
    }

    /// Syncs the name of a blob whose contents have been synced.
    fn make_durable(&self, id: BlobId) -> io::Result<()> {
        self.0.files.sync_name(id)?;
        self.catalogue().mark_durable(id);
        self.note(id);
        Ok(())
    }

    fn open_named(&self, id: BlobId, len: u64) -> Result<(File, u64), GetError> {
        match self.0.files.open_blob(id) {
            Ok(file) if file.metadata()?.len() == len => Ok((file, len)),
            Ok(_) => Err(self.quarantine(id)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // The blob was evicted in the meantime, or its file was removed by hand. The
                // catalogue must not list it in either case.
                self.catalogue().remove(id);
                Err(GetError::Missing(id))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Moves a damaged blob aside, and returns the error to report.
    fn quarantine(&self, id: BlobId) -> GetError {
        let mut catalogue = self.catalogue();
        catalogue.remove(id);
        let moved = if self.0.is_cache {
            self.remove_file(id)
        } else {
            self.0.files.quarantine(id, catalogue.is_pinned(id))
        };
        match moved {
            Ok(()) => {
                tracing::warn!("a blob does not match its hash: {}", self.fate_of(id));
                GetError::Missing(id)
            }
            Err(error) => GetError::Io(error),
        }
    }

    fn catalogue(&self) -> MutexGuard<'_, Catalogue> {
        // No method of the catalogue can panic halfway, so it is consistent even after a panic.
        self.0
            .catalogue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads until `buffer` is full or `reader` ends, and returns the number of bytes.
pub fn read_up_to(reader: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match reader.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
