//! The files of all sites: on the disk, and the parts that are read most in memory.

use crate::{Result, links::Links, supply::Supply};
use bytes::Bytes;
use pocketmesh_blobs::{Buffer, Durability, PART_BYTES, Progress, Store, Wanted};
use pocketmesh_io::blocking;
use pocketmesh_types::{BlobId, Hash, Output, limits};
use quick_cache::{Weighter, sync::Cache};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const CACHE_BYTES: u64 = 64 << 20;
/// The parts in memory, with those that slow readers still hold. Further ones wait.
const MEMORY_BYTES: usize = 256 << 20;
/// Concurrent reads from the disk. Each takes a thread.
const DISK_READS_MAX: usize = 4;

type Key = (BlobId, u64, u32);

/// The blob store of all sites, with a cache of verified parts.
pub struct Shelf {
    pub store: Store,
    cache: Cache<Key, Bytes, ByLength>,
    memory: Arc<Semaphore>,
    disk_reads: Semaphore,
    pins: AtomicU64,
}

#[derive(Clone)]
struct ByLength;

impl Weighter<Key, Bytes> for ByLength {
    fn weight(&self, _: &Key, part: &Bytes) -> u64 {
        part.len() as u64 + 256
    }
}

struct Part {
    bytes: Buffer,
    _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Part {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Keeps blobs from being collected, until it is dropped.
pub struct Pin {
    store: Store,
    owner: Hash,
}

impl Pin {
    pub fn add(&self, id: BlobId) {
        self.store.pin(id, self.owner);
    }

    pub fn remove(&self, id: BlobId) {
        self.store.unpin(id, self.owner);
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.store.unpin_all(self.owner);
    }
}

impl Shelf {
    pub fn new(store: Store) -> Self {
        Self {
            store,
            cache: Cache::with_weighter((CACHE_BYTES / PART_BYTES) as usize, CACHE_BYTES, ByLength),
            memory: Arc::new(Semaphore::new(MEMORY_BYTES)),
            disk_reads: Semaphore::new(DISK_READS_MAX),
            pins: 0.into(),
        }
    }

    pub fn pin(&self) -> Pin {
        Pin {
            store: self.store.clone(),
            owner: Hash::of(&self.pins.fetch_add(1, Relaxed).to_le_bytes()),
        }
    }

    pub fn has(&self, blob: Output) -> bool {
        self.store.len(blob.id) == Some(blob.len)
    }

    /// A part from memory, or else from `read`, which has to verify it.
    pub async fn cached<F: Future<Output = Option<Buffer>>>(
        &self,
        file: Output,
        part: u32,
        read: impl FnOnce() -> F,
    ) -> Option<Bytes> {
        let key = (file.id, file.len, part);
        if let Some(bytes) = self.cache.get(&key) {
            return Some(bytes);
        }
        let fill = async {
            let len = (file.len - u64::from(part) * PART_BYTES).min(PART_BYTES);
            let memory = Arc::clone(&self.memory)
                .acquire_many_owned(len as u32)
                .await
                .map_err(drop)?;
            Ok::<_, ()>(Bytes::from_owner(Part {
                bytes: read().await.ok_or(())?,
                _memory: memory,
            }))
        };
        // On the heap, it does not enlarge the future of every request.
        Box::pin(self.cache.get_or_insert_async(&key, fill))
            .await
            .ok()
    }

    /// A verified part from the disk. A damaged file is missing from then on.
    pub async fn read(&self, file: Output, part: u32) -> Option<Buffer> {
        let _turn = self.disk_reads.acquire().await;
        let store = self.store.clone();
        blocking(move || store.part(file, part)).await.ok()
    }

    /// Fetches a blob that the caller has pinned, unless it is here.
    pub async fn fetch(
        &self,
        links: &Links,
        blob: Output,
        from: &Supply,
        progress: Arc<Progress>,
    ) -> Result<()> {
        if !self.has(blob) && links.host.is_disk_full() {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        let wanted = Wanted {
            durability: Durability::Durable,
            ..Wanted::new(blob.id, Some(blob.len), limits::SHARED_FILE_BYTES_MAX)
        };
        pocketmesh_blobs::fetch(
            &self.store,
            links,
            wanted,
            from.providers(),
            from.options,
            progress,
        )
        .await?;
        Ok(())
    }
}
