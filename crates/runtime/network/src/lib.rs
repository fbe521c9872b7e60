//! Networking on libp2p: discovery, NAT traversal, gossip and direct messages.
//!
//! [`start`] binds the addresses, runs the swarm in a task and returns a [`Handle`] for commands
//! and [`Events`] for what happens. Payloads are opaque: this crate never signs, verifies or
//! decodes a message. It judges peers only by the rules of the transport. The swarm's type stays
//! private, so no other crate has to compile it.
//!
//! A peer that returns every message to its sender:
//!
//! ```no_run
//! use pocketmesh_network::{Config, Event, start};
//!
//! # async fn echo() -> Result<(), Box<dyn std::error::Error>> {
//! let mut config = Config::new([7; 32], "example");
//! config.listen = vec!["/ip4/0.0.0.0/tcp/0".parse()?];
//! config.bootstrap = vec!["/dns4/peer.example.org/tcp/7000".parse()?];
//! let (handle, mut events) = start(config).await?;
//! while let Some(event) = events.recv().await {
//!     if let Event::Message { from, bytes } = event {
//!         handle.send(from, bytes)?;
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! `specs/protocol/network.md` describes the protocol, and every bound with its effect.

mod address;
mod address_book;
mod announcements;
mod answer;
mod behaviour;
mod config;
mod connectivity;
mod crowd;
mod dial;
mod discovery;
mod door;
mod driver;
mod event;
mod forward;
mod frame;
mod gate;
mod gossip;
mod handle;
mod hindrance;
mod identity;
mod introduction;
mod kademlia;
mod lazy;
mod line;
mod liveness;
mod lookup;
mod mesh_size;
mod muxer;
mod names;
mod nat;
mod nearby;
mod outbox;
mod peers;
mod position;
mod providers;
mod quic;
mod read_budget;
mod security;
mod self_report;
mod session;
mod start;
mod streams;
mod tcp;
mod tls;
mod traffic;
mod transport;
mod uplink;

pub use address::{direct_ip, is_public, lookup_address, peer_to_look_up};
pub use address_book::{AddressBook, LISTED_MEMBERS_MAX, Listing, SignedListing};
pub use config::{
    BadNetworkName, Config, DhtRole, KnownNodes, Limits, Lookup, Participation, Rules,
    check_network_name,
};
pub use dial::DialError;
pub use door::Members;
pub use event::{Event, Events, GossipToken, Misbehaviour};
pub use handle::{DisconnectReason, Handle, PeerInfo, PublishError, Reachability, Stopped};
pub use hindrance::{Hindrance, ReachedLimit};
pub use libp2p::{Multiaddr, Stream};
pub use line::Window;
pub use mesh_size::MeshSize;
pub use outbox::SendError;
pub use position::max_depth;
pub use providers::Provider;
pub use start::{StartError, start};
pub use streams::OpenError;
pub use tls::is_clock_unset;
pub use traffic::{Paced, RelayDay, RelayLimits, RelayMeter, Traffic};
