//! The configuration of the network, and the bounds that only this crate needs.

use crate::{address_book::SignedListing, traffic::RelayLimits};
use libp2p::Multiaddr;
use pocketmesh_types::{PeerId, fairness::Rate, limits};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};
use zeroize::Zeroizing;

/// The longest name of a network. It is part of every protocol name.
const NETWORK_NAME_BYTES_MAX: usize = 32;

/// Everything that [`start`](crate::start) needs.
pub struct Config {
    /// The ed25519 seed of this peer's identity. Wiped from memory once the transport has it.
    pub seed: Zeroizing<[u8; 32]>,
    /// The network's name: `a-z`, `0-9` and `-`. Peers of other networks are refused.
    pub network: String,
    /// Whether only members may connect. The caller then has to name them with
    /// [`Handle::set_members`](crate::Handle::set_members), and to answer each
    /// [`Event::Knock`](crate::Event::Knock).
    pub is_closed: bool,
    /// Addresses to listen on: `/ip4|ip6/…/tcp/…` or `…/udp/…/quic-v1`. Port 0 picks a free port.
    pub listen: Vec<Multiaddr>,
    /// Addresses that the owner says are public. They count until a test fails.
    pub announce: Vec<Multiaddr>,
    /// Whether to ask the router to forward our ports.
    pub port_mapping: bool,
    /// What this peer carries as a relay while others can connect to it. `None` if it is no relay.
    pub relay: Option<RelayLimits>,
    /// What the owner allows at the start.
    pub rules: Rules,
    /// Saves battery and data: few neighbours, slow timers, no relaying, and no answers to queries.
    pub frugal: bool,
    /// Bootstrap addresses, with or without `/p2p/…`. `/dns4/…/tcp/…` is resolved at every attempt.
    pub bootstrap: Vec<Multiaddr>,
    /// Peers of an earlier run, from [`Handle::known_addresses`](crate::Handle::known_addresses).
    /// They are dialled at the start.
    pub known: Vec<(PeerId, Vec<Multiaddr>)>,
    /// The [address book](crate::Handle::address_book) of an earlier run.
    pub listings: Vec<SignedListing>,
    /// The name in our own listing.
    pub name: Option<String>,
    /// Whether to discover peers on the local network by multicast.
    pub mdns: bool,
    /// Whether to dial private addresses in other subnets that any peer reports.
    pub dial_private: bool,
    /// Whether and how the members of a closed mesh look each other up outside it.
    pub lookup: Option<Lookup>,
    /// The [nodes of the lookup](crate::Handle::known_nodes) of an earlier run.
    pub known_nodes: KnownNodes,
    /// Whether this peer answers queries of the distributed hash table.
    pub dht: DhtRole,
    /// Names of the bulk protocols for which inbound streams are accepted. A name with a version, such
    /// as `storage/1`, is shared with every release. Any other gets this release's protocol number.
    pub streams: Vec<&'static str>,
    /// Name and version of the software, shown to other peers.
    pub agent: String,
    /// Bounds and timeouts. Only tests should need to change the defaults.
    pub limits: Limits,
}

impl Config {
    /// A peer on `network` that listens nowhere and knows no other peer.
    pub fn new(seed: [u8; 32], network: impl Into<String>) -> Self {
        Self {
            seed: Zeroizing::new(seed),
            network: network.into(),
            is_closed: false,
            listen: Vec::new(),
            announce: Vec::new(),
            port_mapping: false,
            relay: None,
            rules: Rules::default(),
            frugal: false,
            bootstrap: Vec::new(),
            known: Vec::new(),
            listings: Vec::new(),
            name: None,
            mdns: false,
            dial_private: false,
            lookup: None,
            known_nodes: KnownNodes::default(),
            dht: DhtRole::Server,
            streams: Vec::new(),
            agent: concat!("pocketmesh/", env!("CARGO_PKG_VERSION")).into(),
            limits: Limits::default(),
        }
    }
}

/// How a member of a closed mesh uses BitTorrent's hash table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lookup {
    /// The key of the mesh.
    pub mesh: PeerId,
    /// The nodes that are asked first, as `HOST:PORT`.
    pub nodes: Vec<String>,
    /// The keys of the invitations whose replies this device waits for.
    pub invitations: BTreeSet<PeerId>,
}

/// Nodes of BitTorrent's hash table, with which the lookup starts even if the named ones are gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNodes {
    /// The [`Lookup::nodes`] that have led to them. Other names may mean another table.
    pub(crate) named: Vec<String>,
    pub(crate) found: Vec<String>,
}

/// What the device's owner allows at the moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rules {
    /// The limit for all that is sent, in bytes per second.
    pub upload: Option<u64>,
    /// The limit for all that is received, in bytes per second.
    pub download: Option<u64>,
    /// The bytes outside the home network, since the start, at which the daily limit is reached.
    /// The lookup stays below it by itself, because its datagrams cannot be slowed down.
    pub traffic_max: Option<u64>,
    /// Whether uploads take all they can get, instead of yielding to others on the line.
    pub fills_uplink: bool,
    /// Whether the device is online only for its owner, on a line whose bytes may cost money.
    pub saves_data: bool,
    pub participation: Participation,
}

impl Rules {
    /// Whether the owner lets this peer answer the questions of others.
    pub(crate) fn lets_serve(self, config: &Config) -> bool {
        self.participation == Participation::Full && !config.frugal
    }
}

/// How much a peer does for the mesh.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Participation {
    #[default]
    Full,
    /// It stays connected and can publish. It gets no gossip, answers no queries and relays
    /// nothing.
    OwnJobs,
    /// It has no connections.
    Offline,
}

/// A peer's role in the distributed hash table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DhtRole {
    /// Answers queries and is listed in routing tables, unless a NAT keeps others out.
    Server,
    /// Only sends queries. No routing table lists it.
    Client,
}

/// Bounds and timeouts of the transport.
#[derive(Debug, Clone)]
pub struct Limits {
    pub connections: u32,
    /// Connections being set up, in each direction.
    pub connections_pending: u32,
    /// The connections of a public /24 or /48 when slots are scarce. That keeps one attacker from
    /// taking them all.
    pub connections_per_prefix: usize,
    /// A connection opened for one bid or one offer is closed after this time without a message.
    pub transient_idle: Duration,
    /// The number of outbound connections at which we stop dialling discovered peers. Guess: gossip
    /// needs 12, the rest is for bids.
    pub outbound_target: usize,
    /// Messages queued for one peer.
    pub send_queue_messages: usize,
    /// Bytes queued for one peer: sixteen messages of the largest size.
    pub send_queue_bytes: usize,
    /// A peer that has not completed identify after this time is disconnected.
    pub identify_within: Duration,
    /// A peer that accepts no data for this long counts as too slow.
    pub write_stall: Duration,
    /// How long a peer that broke the rules is banned.
    pub ban: Duration,
    /// How many signature checks, of some 50 µs each, one peer's messages may cost before its work
    /// has earned more. `None` means no bound. Set it only if the caller also calls
    /// [`Handle::record_work`](crate::Handle::record_work); otherwise every peer would be throttled
    /// after a while.
    pub unproven: Option<Rate>,
    /// A peer that exceeds [`unproven`](Self::unproven) for this long is banned.
    pub unproven_for: Duration,
    /// An inbound peer that was of no use for this long can be evicted when inbound slots run out.
    pub evictable_after: Duration,
}

impl Limits {
    /// Connections that others may open to us. A quarter of all slots is reserved for outbound
    /// ones.
    pub(crate) fn inbound(&self) -> u32 {
        self.connections - self.connections / 4
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: limits::CONNECTIONS_MAX,
            connections_pending: limits::CONNECTIONS_PENDING_MAX,
            connections_per_prefix: 8,
            transient_idle: Duration::from_secs(60),
            outbound_target: 32,
            send_queue_messages: limits::SEND_QUEUE_MESSAGES_MAX,
            send_queue_bytes: 16 * limits::MESSAGE_BYTES_MAX,
            identify_within: Duration::from_secs(20),
            write_stall: Duration::from_secs(30),
            ban: Duration::from_secs(600),
            unproven: None,
            unproven_for: Duration::from_secs(60),
            evictable_after: Duration::from_secs(300),
        }
    }
}

/// Messages received and not yet taken by the caller, for all peers together. At the limit we stop
/// reading from peers.
pub(crate) const INBOUND_MESSAGES_MAX: usize = 1024;
/// The same bound in bytes. It must admit at least one message of the largest size.
pub(crate) const INBOUND_BYTES_MAX: usize = 32 << 20;
/// Other events not yet taken by the caller. At the limit gossip is ignored and notifications are
/// dropped.
pub(crate) const EVENTS_MAX: usize = 1024;
/// Commands not yet carried out. At the limit callers wait.
pub(crate) const COMMANDS_MAX: usize = 256;
/// How long an unused connection is kept. Setting up a new one costs more than keeping it.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// The text is not a valid name for a network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "a network's name is 1 to {NETWORK_NAME_BYTES_MAX} characters of a-z, 0-9 and '-', not {0:?}"
)]
pub struct BadNetworkName(String);

/// Checks that `name` can be part of protocol names.
pub fn check_network_name(name: &str) -> Result<(), BadNetworkName> {
    let fits = (1..=NETWORK_NAME_BYTES_MAX).contains(&name.len())
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if fits {
        Ok(())
    } else {
        Err(BadNetworkName(
            name.chars().take(2 * NETWORK_NAME_BYTES_MAX).collect(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_names_are_short_and_plain() {
        assert!(check_network_name("main-2").is_ok());
        for bad in ["", "Main", "a/b", "a b", &"x".repeat(33)] {
            assert!(check_network_name(bad).is_err(), "{bad}");
        }
    }
}
