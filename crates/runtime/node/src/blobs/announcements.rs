//! Announces to the mesh which blobs this peer can serve.

use parking_lot::Mutex;
use pocketmesh_blobs::Store;
use pocketmesh_host::search::record_key;
use pocketmesh_io::spawn;
use pocketmesh_network::Handle;
use pocketmesh_types::{BlobId, Output};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// How often the announced blobs are checked for ones that are no longer stored.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// The least length of a blob that is announced to the mesh. A smaller one is fetched from the peer
/// that named it sooner than a search finds another provider.
pub const ANNOUNCED_BYTES_MIN: u64 = 1 << 20;

/// The blobs that this peer announces to the mesh.
pub struct Announcements {
    store: Store,
    network: Handle,
    announced: Mutex<Announced>,
}

struct Announced {
    blobs: BTreeSet<BlobId>,
    swept: Instant,
}

impl Announcements {
    /// Announces blobs of `store` over `network`. At first, none are.
    pub fn new(store: Store, network: Handle) -> Self {
        let announced = Announced {
            blobs: BTreeSet::new(),
            swept: Instant::now(),
        };
        Self {
            store,
            network,
            announced: Mutex::new(announced),
        }
    }

    /// Announces a blob.
    pub fn add(&self, id: BlobId) {
        self.announced.lock().blobs.insert(id);
        let network = self.network.clone();
        // This fails only when the network has stopped.
        spawn(async move { network.provide(record_key(id)).await });
    }

    /// Announces a blob, if it is stored and large enough.
    pub fn add_if_large(&self, blob: Output) {
        if blob.len >= ANNOUNCED_BYTES_MIN && self.store.contains(blob.id) {
            self.add(blob.id);
        }
    }

    /// Announces all blobs that the owner keeps. The mesh forgets the announcements of an earlier
    /// run after a while.
    pub fn add_kept(&self) {
        let kept = self
            .store
            .list()
            .into_iter()
            .filter(|blob| blob.kept && blob.held == blob.len);
        kept.for_each(|blob| self.add(blob.id));
    }

    /// Whether the mesh was told of a blob.
    pub fn contains(&self, id: BlobId) -> bool {
        self.announced.lock().blobs.contains(&id)
    }

    /// Withdraws the announcement of a blob.
    pub fn withdraw(&self, id: BlobId) {
        self.announced.lock().blobs.remove(&id);
        let network = self.network.clone();
        spawn(async move { network.withdraw(record_key(id)).await });
    }

    /// Withdraws the announcements of blobs that are no longer stored. Does nothing if the last
    /// check was less than a minute ago.
    pub fn sweep(&self) {
        let gone: Vec<BlobId> = {
            let mut announced = self.announced.lock();
            if announced.swept.elapsed() < SWEEP_EVERY {
                return;
            }
            announced.swept = Instant::now();
            announced
                .blobs
                .iter()
                .copied()
                .filter(|id| !self.store.contains(*id))
                .collect()
        };
        gone.into_iter().for_each(|id| self.withdraw(id));
    }
}
