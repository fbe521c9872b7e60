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
    /// What the uplink will have sent in the end, if each byte leaves once.
    sent_at_end: u64,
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

    /// About how many bytes still have to leave this device for an edge, which is one of `sharers`.
    /// The others have some of what it lacks.
    pub fn unsent(&self, edge: PeerId, sharers: usize) -> u64 {
        self.edges.lock().get(&edge).map_or(0, |lack| {
            let if_sent_once = lack
                .sent_at_end
                .saturating_sub(self.uplink.activity().bytes());
            if_sent_once.max(lack.bytes / sharers.max(1) as u64)
        })
    }

    pub(crate) fn on_fetching(&self, edge: PeerId, serial: u64, bytes: u64) {
        let mut edges = self.edges.lock();
        let before = edges.get(&edge).filter(|lack| lack.serial == serial);
        if before.is_none_or(|lack| bytes < lack.bytes) {
            let at_most = self.uplink.activity().bytes().saturating_add(bytes);
            let lack = Lack {
                serial,
                bytes,
                since: Instant::now(),
                sent_at_end: before.map_or(at_most, |lack| lack.sent_at_end.min(at_most)),
            };
            edges.insert(edge, lack);
        }
    }

    /// An edge serves the site, or has said why it will not.
    pub(crate) fn on_ended(&self, edge: PeerId) {
        self.edges.lock().remove(&edge);
    }
}
