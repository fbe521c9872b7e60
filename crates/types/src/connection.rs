//! Connections to other peers: which side opened one, how we learned of the peer, and where it is.

use crate::{Hash, PeerId};
use core::ops::AddAssign;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which side opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    Inbound,
    Outbound,
}

/// How we first heard of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", tag = "how")]
pub enum Via {
    /// It answered at a bootstrap address, from the command line or the configuration.
    Bootstrap,
    /// An answer of the distributed hash table named it.
    Kademlia {
        /// The peer that gave this answer, if it is known.
        from: Option<PeerId>,
    },
    /// It announced itself on the local network.
    Mdns,
    /// It connected to us.
    Inbound,
    /// It was saved in an earlier run.
    Saved,
    /// The user gave its address, with `peers connect`.
    Manual,
}

/// The part of a public address that one owner usually controls.
///
/// Peers behind one prefix count as one owner. Private addresses have no prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Prefix {
    /// The first 24 bits of an IPv4 address.
    V4([u8; 3]),
    /// The first 48 bits of an IPv6 address.
    V6([u8; 6]),
    /// In a closed mesh, the owner that the inviter has named takes the place of the address.
    Owner([u8; 8]),
}

impl Prefix {
    /// That of all members whose owner has this name.
    pub fn of_owner(name: &str) -> Self {
        let hash = Hash::of_parts("pocketmesh owner 1", &[name.as_bytes()]);
        Self::Owner(hash.to_u64().to_be_bytes())
    }
}

/// What stands between a peer and the internet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Nat {
    /// No neighbour is on the internet, so nobody can tell.
    #[default]
    Unknown,
    /// Nothing, or a router that forwards its port: others can dial it.
    Open,
    /// It has a public address, but dials to it do not arrive.
    Firewall,
    /// A router that keeps its outer port for all destinations. Holes can be punched through it.
    Cone,
    /// A router that picks a new outer port for each destination.
    Symmetric,
}

/// Bytes of circuits that passed between this peer and others, in both directions together.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Relayed {
    /// This peer was the relay.
    pub by_us: u64,
    /// This peer was the client of a relay.
    pub for_us: u64,
    /// The part of `for_us` that belongs to connections which this peer has accepted. It pays for
    /// no other.
    #[serde(default)]
    pub accepted: u64,
    /// The number of streams in which it was the client.
    pub streams: u64,
}

impl AddAssign for Relayed {
    fn add_assign(&mut self, more: Self) {
        self.by_us += more.by_us;
        self.for_us += more.for_us;
        self.accepted += more.accepted;
        self.streams += more.streams;
    }
}
