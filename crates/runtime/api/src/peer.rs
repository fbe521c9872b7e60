//! Connected peers, and how this peer learned of them.

use crate::endpoint::{DIAL, Endpoint, Json};
use pocketmesh_types::{Direction, PeerId, UnixTime, Via, factors::Factors};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const LIST_PEERS: Endpoint<(), Vec<Peer>> =
    Endpoint::get("/v1/peers", "List the connected peers");

/// The daemon asks its neighbours, which may take a second or two.
pub const GET_MESH_SIZE: Endpoint<(), MeshSize> =
    Endpoint::get("/v1/peers/size", "Count the mesh's devices and cores");

pub const CONNECT: Endpoint<Json<Connect>, Connected> =
    Endpoint::post("/v1/peers/connect", "Dial an address").within(DIAL);

pub const LIST_BOOTSTRAP: Endpoint<(), Bootstrap> =
    Endpoint::get("/v1/bootstrap", "List the bootstrap addresses");

/// Adding a listed address changes nothing.
pub const ADD_BOOTSTRAP: Endpoint<Json<Connect>, Bootstrap> =
    Endpoint::post("/v1/bootstrap/add", "Save a bootstrap address, and dial it");

/// Fails with [`Code::NotFound`](crate::Code::NotFound) if the address is not listed.
pub const REMOVE_BOOTSTRAP: Endpoint<Json<Connect>, Bootstrap> =
    Endpoint::post("/v1/bootstrap/rm", "Remove a bootstrap address");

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
    #[serde(default)]
    pub factors: Factors,
    /// The price premium that the peer's measured speed and uptime earn in this device's auctions,
    /// in percent.
    #[serde(default)]
    pub premium: u32,
}

/// How large the mesh is, by the word of the neighbours. Nobody has verified it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshSize {
    /// Those that are online, this one among them.
    pub devices: u64,
    /// Those that the devices offer to the mesh at the moment.
    pub cores: u64,
    /// Whether some devices were not asked, or have not answered.
    pub is_estimate: bool,
}

/// A request that names an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Connect {
    /// A multiaddr, with or without `/p2p/…`.
    pub address: String,
}

impl Connect {
    pub fn to(address: impl Into<String>) -> Self {
        let address = address.into();
        Self { address }
    }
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
