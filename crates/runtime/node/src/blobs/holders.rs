//! The peers from which a blob can be fetched.

use super::flows::Flow;
use pocketmesh_blobs::{Sharing, store::Hold};
use pocketmesh_types::{BlobId, JobId, PeerId};
use std::sync::Arc;

/// The source sends fewer bytes sooner than its fetchers could find each other.
const SHARED_BYTES_MIN: u64 = 512 << 10;

/// The peers from which a blob can be fetched.
#[derive(Debug, Clone, Default)]
pub struct Holders {
    /// Peers that should have the blob, the preferred ones first.
    pub from: Vec<PeerId>,
    /// Peers that fetch the blob from the first one at the same time as we do, or that it has
    /// named as holders.
    pub co_fetchers: Vec<PeerId>,
    /// Whether a fetch waits while the quota has no room for the blob. Otherwise it fails.
    pub waits_for_room: bool,
    /// Whether a shortage on this device has put the fetch aside before.
    pub has_waited: bool,
    /// Keeps what arrives in the store, until those who have asked for it take it over.
    pub hold: Option<Arc<Hold>>,
    /// Whether the blob comes from our fleet, or belongs to one task. Then nobody else is asked for
    /// it or told of it: a stranger who poses as a provider would learn its id, and could download
    /// it.
    pub is_private: bool,
    /// Whether a list comes from a native task, and so may be that of a folder.
    pub may_be_folder: bool,
    /// Set if other workers need the same from the first peer.
    pub sharing: Option<Sharing>,
    /// Counts the data that arrives.
    pub flow: Flow,
    /// The job in whose span the fetch is logged.
    pub job: Option<JobId>,
}

impl Holders {
    /// Holds a blob, before it enters the store.
    pub fn keep(&self, blob: BlobId) {
        if let Some(hold) = &self.hold {
            hold.add(blob);
        }
    }

    /// The holders of a blob or of files with so many bytes in all.
    pub fn for_bytes(&self, bytes: u64) -> Self {
        Self {
            sharing: self.sharing.clone().filter(|_| bytes >= SHARED_BYTES_MIN),
            ..self.clone()
        }
    }
}

impl From<Vec<PeerId>> for Holders {
    fn from(from: Vec<PeerId>) -> Self {
        Self {
            from,
            ..Self::default()
        }
    }
}
