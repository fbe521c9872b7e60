//! An own site on its way to the edges.

use parking_lot::Mutex;
use pocketmesh_blobs::Uplink;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// An edge that has come no further for this long is no longer waited for.
const OUTAGE_MAX: Duration = Duration::from_secs(300);

/// What this device sends of one site, and what its edges still lack.
#[derive(Default)]
pub struct Upload {
    /// It remembers which edge has got a part, so that the others can be referred to it.
    pub uplink: Uplink,
    edges: Mutex<BTreeMap<PeerId, Lack>>,
}

struct Lack {
    serial: u64,
    bytes: u64,
    since: Instant,
}

impl Upload {
    /// The edges that have begun to fetch this serial, and the bytes that each still lacks.
    pub fn fetching(&self, serial: u64) -> BTreeMap<PeerId, u64> {
        let edges = self.edges.lock();
        let current = edges
            .iter()
            .filter(|(_, lack)| lack.serial == serial && lack.since.elapsed() < OUTAGE_MAX);
        current.map(|(&edge, lack)| (edge, lack.bytes)).collect()
    }

    pub(crate) fn on_fetching(&self, edge: PeerId, serial: u64, bytes: u64) {
        let mut edges = self.edges.lock();
        if edges
            .get(&edge)
            .is_none_or(|lack| lack.serial != serial || bytes < lack.bytes)
        {
            let since = Instant::now();
            edges.insert(
                edge,
                Lack {
                    serial,
                    bytes,
                    since,
                },
            );
        }
    }

    /// An edge has everything, or has said why it will not.
    pub(crate) fn on_ended(&self, edge: PeerId) {
        self.edges.lock().remove(&edge);
    }
}
