//! The input and the effect of relaying.

use alloc::collections::BTreeMap;
use pocketmesh_types::{PeerId, PerGib, Relayed};

/// What the driver reports about relaying.
#[derive(Debug, Clone)]
pub enum Input {
    /// The bytes that the network has counted since the last such input. The driver reports them
    /// from time to time, even if there are none, and before a peer connects or disconnects.
    Counted {
        readings: BTreeMap<PeerId, Relayed>,
        /// What this peer asks as a relay.
        per_gib: PerGib,
    },
}

/// What the driver is to do about relaying.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Relay this many more bytes for a client, because it has paid for them.
    Extend { client: PeerId, bytes: u64 },
}

nest!(Relay: Input);
