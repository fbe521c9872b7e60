//! The destination of a fetch: memory for a small blob, an unfinished blob in the store for a large
//! one.

use crate::{
    Durability, Store,
    store::{PutError, partial::AcceptError, partial::Partial},
    tree::{self, PAIR_BYTES, PART_BYTES, Sink},
};
use pocketmesh_types::BlobId;
use std::{
    io,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
};

/// Where the received groups of one blob go.
#[derive(Debug)]
pub enum Target {
    /// A blob of a single part. It arrives all at once, so partial files would gain nothing.
    Small {
        id: BlobId,
        len: u64,
        bytes: Mutex<Option<Vec<u8>>>,
    },
    Large(Arc<Partial>),
}

impl Target {
    /// Reserves the space for a large blob, and verifies what an earlier run has left. Blocks.
    pub fn open(store: &Store, id: BlobId, len: u64) -> Result<Self, PutError> {
        if len <= PART_BYTES {
            return Ok(Self::Small {
                id,
                len,
                bytes: Mutex::default(),
            });
        }
        let partial = store.partial(id, len)?;
        partial.recheck()?;
        Ok(Self::Large(partial))
    }

    /// The groups of `part` that are still to be fetched, or `None` if it is complete.
    pub fn missing(&self, part: u32) -> Option<Range<u32>> {
        match self {
            Self::Small { bytes, .. } if lock(bytes).is_some() => None,
            Self::Small { len, .. } => Some(tree::groups_of_part(*len, part)),
            Self::Large(partial) => partial.missing(part),
        }
    }

    /// Verifies and stores groups that a peer sent. Blocks.
    pub fn accept(&self, groups: &Range<u32>, encoded: &[u8]) -> Result<(), AcceptError> {
        match self {
            Self::Large(partial) => partial.accept(groups, encoded),
            Self::Small { id, len, bytes } => {
                let mut taken = Bytes(Vec::with_capacity(encoded.len()));
                tree::check(*id, *len, groups, encoded, &mut taken)
                    .map_err(AcceptError::Mismatch)?;
                *lock(bytes) = Some(taken.0);
                Ok(())
            }
        }
    }

    /// Verified bytes so far.
    pub fn held_bytes(&self) -> u64 {
        match self {
            Self::Small { bytes, .. } => lock(bytes).as_ref().map_or(0, |bytes| bytes.len() as u64),
            Self::Large(partial) => partial.held_bytes(),
        }
    }

    /// Releases the space of a large blob of which nothing has arrived. Blocks.
    pub fn give_up(&self, store: &Store) -> io::Result<()> {
        match self {
            Self::Large(partial) => store.end_fetch(partial),
            Self::Small { .. } => Ok(()),
        }
    }

    /// Makes the blob visible in the store if it is complete. Blocks.
    pub fn finish(&self, store: &Store, durability: Durability) -> Result<(), PutError> {
        match self {
            Self::Large(partial) if partial.is_whole() => store.finish(partial, durability),
            Self::Large(_) => Ok(()),
            Self::Small { id, bytes, .. } => {
                let bytes = lock(bytes).take().unwrap_or_default();
                let mut writer = store.writer(bytes.len() as u64)?;
                writer.write(&bytes)?;
                writer.finish_as(*id, durability)
            }
        }
    }
}

/// Collects verified bytes in memory. A small blob has one part, whose groups arrive in order.
struct Bytes(Vec<u8>);

impl Sink<'_> for Bytes {
    fn pair(&mut self, _: u64, _: &[u8; PAIR_BYTES]) {}

    fn leaf(&mut self, _: u64, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

fn lock(bytes: &Mutex<Option<Vec<u8>>>) -> std::sync::MutexGuard<'_, Option<Vec<u8>>> {
    bytes.lock().unwrap_or_else(PoisonError::into_inner)
}
