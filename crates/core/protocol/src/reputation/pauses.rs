//! The debtors that no job is to disturb for a while. specs/protocol/jobs.md §3.

use alloc::collections::BTreeMap;
use pocketmesh_types::{Instant, PeerId};

/// The peers that are remembered. Further ones are merely asked again.
const PEERS_MAX: usize = 4_096;

/// Until when each peer is left alone.
#[derive(Debug, Clone, Default)]
pub struct Pauses(BTreeMap<PeerId, Instant>);

impl Pauses {
    /// Whether a peer is left alone now.
    pub fn contains(&self, now: Instant, peer: &PeerId) -> bool {
        self.0.get(peer).is_some_and(|&until| now < until)
    }

    /// Leaves a peer alone until this time.
    pub fn add(&mut self, now: Instant, peer: PeerId, until: Instant) {
        if self.0.len() >= PEERS_MAX {
            self.0.retain(|_, until| now < *until);
        }
        if self.0.len() < PEERS_MAX {
            self.0.insert(peer, until);
        }
    }

    /// Ends the pause of a peer.
    pub fn remove(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }
}
