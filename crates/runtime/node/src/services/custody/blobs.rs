//! Keeps guests to their own blobs. specs/protocol/custody.md §2.
//!
//! The store is the owner's too, so to know a hash must not be enough. This is kept in memory: after
//! a restart, a command uploads its input again, or lists its result again.

use futures::StreamExt;
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Builtin, Chunks, Refusal};
use pocketmesh_home::Size;
use pocketmesh_types::{BlobId, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// The blobs that are remembered, for all guests together. They take about 30 MB.
const KNOWN_MAX: usize = 1 << 18;

/// The blobs that each guest has uploaded, or has found in its results.
#[derive(Default)]
pub struct GuestBlobs {
    known: Mutex<BTreeSet<(PeerId, BlobId)>>,
    /// For each account, the bytes of its unfinished uploads. The store cannot evict those.
    arriving: Mutex<BTreeMap<PeerId, Arc<AtomicU64>>>,
}

impl GuestBlobs {
    pub fn add(&self, guest: PeerId, blobs: impl Iterator<Item = BlobId>) {
        let mut known = self.known.lock();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.extend(blobs.map(|blob| (guest, blob)));
    }

    /// Fails as if the store lacked a blob that is not the guest's.
    pub fn require(&self, guest: PeerId, blobs: Vec<BlobId>) -> Answer<()> {
        let known = self.known.lock();
        let is_foreign =
            |blob: &BlobId| !known.contains(&(guest, *blob)) && Builtin::with_id(*blob).is_none();
        match blobs.into_iter().find(is_foreign) {
            Some(blob) => Err(Refusal::NoBlob(blob).into()),
            None => Ok(()),
        }
    }

    /// Breaks an upload off when the unfinished ones of its account exceed `bytes_max` together.
    pub fn limit(&self, account: PeerId, bytes_max: u64, chunks: Chunks) -> Chunks {
        let mut upload = Upload {
            all: Arc::clone(self.arriving.lock().entry(account).or_default()),
            own: 0,
        };
        let limited = chunks.map(move |chunk| {
            let chunk = chunk?;
            if upload.add(chunk.len() as u64) > bytes_max {
                let message = format!("the custodian keeps at most {} for you", Size(bytes_max));
                return Err(io::Error::other(message));
            }
            Ok(chunk)
        });
        limited.boxed()
    }
}

/// Counts towards `all` until it is dropped.
struct Upload {
    all: Arc<AtomicU64>,
    own: u64,
}

impl Upload {
    /// Returns the bytes of all uploads.
    fn add(&mut self, bytes: u64) -> u64 {
        self.own += bytes;
        self.all.fetch_add(bytes, Relaxed) + bytes
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.all.fetch_sub(self.own, Relaxed);
    }
}
