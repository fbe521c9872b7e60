//! Why data moves slowly to or from a peer, or not at all. specs/protocol/nat.md §5.

use pocketmesh_types::PeerId;
use std::{collections::BTreeSet, time::Instant};

/// What holds up a transfer with a peer. See [`Handle::hindrance`](crate::Handle::hindrance).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hindrance {
    /// Data moves as fast as our own line carries it.
    OwnLine,
    /// Data moves as fast as the owner's limit on bandwidth allows.
    OwnLimit,
    /// Nobody answers this device.
    Offline,
    /// The relay on the way to the peer carries no more today.
    RelayLimit,
    /// Others answer, but the peer does not.
    SilentPeer,
}

/// A relay has said that it carries no more for a client: for us, or for a peer that we wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReachedLimit {
    pub relay: PeerId,
    pub client: PeerId,
    /// When the relay's next day begins.
    pub until: Instant,
}

/// Which peers could be reached at the driver's last tick.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    pub(crate) is_offline: bool,
    pub(crate) is_lookup_silent: bool,
    /// Peers that are connected, and do not answer.
    pub(crate) silent: BTreeSet<PeerId>,
    pub(crate) limits: Vec<ReachedLimit>,
    /// The peers to which these limits bar the way.
    pub(crate) barred: BTreeSet<PeerId>,
}

impl Outages {
    /// Why nothing can move to or from a peer. `None` if it answers.
    pub(crate) fn of(&self, peer: PeerId, is_connected: bool) -> Option<Hindrance> {
        if is_connected && !self.silent.contains(&peer) {
            None
        } else if self.is_offline {
            Some(Hindrance::Offline)
        } else if self.barred.contains(&peer) {
            Some(Hindrance::RelayLimit)
        } else {
            Some(Hindrance::SilentPeer)
        }
    }
}
