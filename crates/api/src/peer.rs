//! Connected peers, and how this peer learned of them.

use pocketmesh_types::{Direction, PeerId, UnixTime, Via};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A peer to which this one is connected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Peer {
    pub peer: PeerId,
    /// The multiaddr of the connection.
    pub address: String,
    pub direction: Direction,
    pub via: Via,
    /// The last measured round trip, in milliseconds.
    pub rtt_ms: Option<f64>,
    /// The software that the peer says it runs. This text is not trusted.
    pub agent: Option<String>,
    /// When the connection was opened.
    pub since: UnixTime,
}

/// A request that names an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Connect {
    /// A multiaddr, with or without `/p2p/…`.
    pub address: String,
}

/// The answer to a request to connect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Connected {
    /// The peer that answered at the address.
    pub peer: PeerId,
}

/// The whole bootstrap list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Bootstrap {
    /// Multiaddrs, in the order in which they are tried.
    pub addresses: Vec<String>,
}
