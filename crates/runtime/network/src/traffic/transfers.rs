//! Counts the bulk data of each connected peer, so that no timeout ends a transfer.

use libp2p::StreamProtocol;
use parking_lot::Mutex;
use pocketmesh_types::PeerId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    protocols: Vec<StreamProtocol>,
    bytes: Mutex<BTreeMap<PeerId, u64>>,
}

impl Transfers {
    /// Watches the streams of these protocols.
    pub(crate) fn new(protocols: Vec<StreamProtocol>) -> Self {
        Self {
            protocols,
            bytes: Mutex::default(),
        }
    }

    pub(super) fn watches(&self, protocol: &[u8]) -> bool {
        let mut names = self.protocols.iter();
        names.any(|name| name.as_ref().as_bytes() == protocol)
    }

    pub(super) fn note(&self, peer: PeerId, bytes: u64) {
        *self.bytes.lock().entry(peer).or_default() += bytes;
    }

    /// The bytes to and from a peer so far.
    pub(crate) fn bytes(&self, peer: PeerId) -> u64 {
        self.bytes.lock().get(&peer).copied().unwrap_or(0)
    }

    /// Forgets the peers that are gone.
    pub(crate) fn retain(&self, is_connected: impl Fn(&PeerId) -> bool) {
        self.bytes.lock().retain(|peer, _| is_connected(peer));
    }
}
