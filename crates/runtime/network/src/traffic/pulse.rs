//! The signs of life of each connection, which the transport notes and the driver reads.

use libp2p::{Multiaddr, core::ConnectedPoint};
use parking_lot::Mutex;
use pocketmesh_types::PeerId;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// When the other end last showed that it is there. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pulse(Arc<Mutex<Signs>>);

#[derive(Debug)]
struct Signs {
    heard: Instant,
    has_moved: bool,
}

impl Default for Signs {
    fn default() -> Self {
        Self {
            heard: Instant::now(),
            has_moved: false,
        }
    }
}

impl Pulse {
    /// The time since bytes or an acknowledgement last arrived.
    pub(crate) fn silence(&self) -> Duration {
        self.0.lock().heard.elapsed()
    }

    /// Whether the peer has taken the connection to another IP address.
    pub(crate) fn has_moved(&self) -> bool {
        self.0.lock().has_moved
    }

    pub(crate) fn note_heard(&self) {
        self.0.lock().heard = Instant::now();
    }

    pub(crate) fn note_moved(&self) {
        self.0.lock().has_moved = true;
    }
}

/// Takes pulses to the driver, since the swarm passes on nothing of a connection but its ends.
#[derive(Debug, Default)]
pub(crate) struct Pulses(Mutex<Vec<(Ends, Pulse)>>);

#[derive(Debug, PartialEq, Eq)]
struct Ends {
    peer: PeerId,
    address: Multiaddr,
    /// `None` if we have dialled.
    listener: Option<Multiaddr>,
}

impl Ends {
    fn new(peer: PeerId, endpoint: &ConnectedPoint) -> Self {
        Self {
            peer,
            address: endpoint.get_remote_address().clone(),
            listener: match endpoint {
                ConnectedPoint::Dialer { .. } => None,
                ConnectedPoint::Listener { local_addr, .. } => Some(local_addr.clone()),
            },
        }
    }
}

impl Pulses {
    pub(super) fn offer(&self, peer: PeerId, endpoint: &ConnectedPoint, pulse: Pulse) {
        self.0.lock().push((Ends::new(peer, endpoint), pulse));
    }

    /// The pulse of a connection that has just been established.
    pub(crate) fn claim(&self, peer: PeerId, endpoint: &ConnectedPoint) -> Pulse {
        let wanted = Ends::new(peer, endpoint);
        let mut offered = self.0.lock();
        let found = offered.iter().position(|(ends, _)| *ends == wanted);
        found.map(|at| offered.remove(at).1).unwrap_or_default()
    }

    /// Nobody claims the pulse of a connection that the swarm refuses.
    pub(super) fn withdraw(&self, pulse: &Pulse) {
        self.0
            .lock()
            .retain(|(_, other)| !Arc::ptr_eq(&other.0, &pulse.0));
    }
}
