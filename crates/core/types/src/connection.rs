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

/// How this node first discovered a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", tag = "how")]
pub enum Via {
    /// The peer answered at a bootstrap address from the command line or the configuration.
    Bootstrap,
    /// A response from the distributed hash table listed the peer.
    Kademlia {
        /// The peer that sent the response, if known.
        from: Option<PeerId>,
    },
    /// The peer announced itself on the local network.
    Mdns,
    /// The peer connected to this node.
    Inbound,
    /// The peer was saved in an earlier run.
    Saved,
    /// The user gave the peer's address with `peers connect`.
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
    /// The one group of all peers whose [`Route`] shows no address. No public address has it.
    pub const UNVERIFIED: Self = Self::V4([255; 3]);

    /// That of all members whose owner has this name.
    pub fn of_owner(name: &str) -> Self {
        let hash = Hash::of_parts("pocketmesh owner 1", &[name.as_bytes()]);
        Self::Owner(hash.to_u64().to_be_bytes())
    }
}

/// How a peer is connected, as far as that shows its address. specs/protocol/nat.md §3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// We see its address, which has this prefix if it is public.
    Direct(Option<Prefix>),
    /// Only the relay sees its address.
    Relayed {
        /// The prefix of the relay's own address, if that is public.
        relay: Option<Prefix>,
        /// Whether the user has named the relay as a bootstrap peer.
        is_bootstrap: bool,
        /// The prefix at which the relay says that it sees the peer.
        reported: Option<Prefix>,
    },
}

impl Route {
    /// The prefix by which jobs group the peer. `None` makes it a group by itself.
    pub fn group(self) -> Option<Prefix> {
        match self {
            Self::Direct(prefix) => prefix,
            Self::Relayed {
                is_bootstrap: true,
                reported: Some(prefix),
                ..
            } => Some(prefix),
            // Anybody can run a relay, and invent addresses or name those of honest peers. A relay
            // at a private address gains nothing by that: each of its own keys is a group already.
            Self::Relayed { relay, .. } => relay.map(|_| Prefix::UNVERIFIED),
        }
    }
}

/// The type of NAT or firewall between a peer and the internet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Nat {
    /// No connected peer is on the internet, so the type cannot be detected.
    #[default]
    Unknown,
    /// No NAT, or a router with port forwarding: the peer can be dialled directly.
    Open,
    /// The peer has a public address, but inbound connections are blocked.
    Firewall,
    /// A NAT that uses the same external port for all destinations. Hole punching is possible.
    Cone,
    /// A NAT that picks a new external port for each destination.
    Symmetric,
}

/// Relay traffic between this peer and others, in bytes, summed over both directions.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Relayed {
    /// Bytes that this peer relayed for others.
    pub by_us: u64,
    /// Bytes that a relay carried for this peer.
    pub for_us: u64,
    /// The part of `for_us` on connections that this peer accepted. This peer pays only for that
    /// part.
    #[serde(default)]
    pub accepted: u64,
    /// The number of streams in which this peer was a relay's client.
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
