//! Notes with whom bulk data moves, so that no connection is closed as idle during a transfer.

use libp2p::StreamProtocol;
use parking_lot::Mutex;
use pocketmesh_types::PeerId;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    protocols: Vec<StreamProtocol>,
    active: Mutex<BTreeSet<PeerId>>,
}

impl Transfers {
    /// Watches the streams of these protocols.
    pub(crate) fn new(protocols: Vec<StreamProtocol>) -> Self {
        Self {
            protocols,
            active: Mutex::default(),
        }
    }

    pub(super) fn watches(&self, protocol: &[u8]) -> bool {
        let mut names = self.protocols.iter();
        names.any(|name| name.as_ref().as_bytes() == protocol)
    }

    pub(super) fn note(&self, peer: PeerId) {
        self.active.lock().insert(peer);
    }

    /// The peers with which data has moved since the last call.
    pub(crate) fn take(&self) -> BTreeSet<PeerId> {
        std::mem::take(&mut self.active.lock())
    }
}
