//! What this crate needs of a daemon, and what it tells it.

use pocketmesh_io::BoxStream;
use pocketmesh_types::{
    PeerId,
    site::{EdgePrices, Offer, Outline, SiteName},
};
use std::{io, net::IpAddr};
use tokio::net::TcpStream;

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    fn me(&self) -> PeerId;
    /// Opens a stream that [`Sites::serve`](crate::Sites::serve) answers, at another peer or at this one.
    async fn open(&self, peer: PeerId) -> io::Result<BoxStream>;
    /// Peers that publish or serve a site, or might.
    async fn search(&self, name: SiteName) -> Vec<PeerId>;
    /// Where to dial a peer that claims this address. Only a public one is taken on its word.
    async fn locate(&self, peer: PeerId, claimed: IpAddr) -> Option<IpAddr>;
    /// This device's public addresses, as far as it knows them.
    fn public_ips(&self) -> Vec<IpAddr>;
    /// Where the local network reaches a port of this device that is open on all addresses.
    fn local_ip(&self) -> IpAddr;
    /// This edge's prices for serving a site of `publisher`.
    async fn quote(&self, name: SiteName, publisher: PeerId) -> EdgePrices;
    /// Puts a socket under the owner's limits on traffic.
    fn pace(&self, socket: TcpStream) -> BoxStream;
    /// Whether the disk has less free space than its owner wants.
    fn is_disk_full(&self) -> bool;
    async fn notify(&self, name: SiteName, event: Event);
}

/// What the daemon has to know about a site.
#[derive(Debug)]
pub enum Event {
    /// Whether the owner of this edge accepts it.
    Accepted(bool),
    /// This edge has a place in its roster. `bytes` is `None` while readers cannot get it here.
    Held {
        publisher: PeerId,
        bytes: Option<u64>,
    },
    /// This edge no longer has a place in its roster, or no longer accepts it.
    Released,
    /// A peer has shown this edge a head, so a bill may be due.
    Asked(PeerId),
    /// The state of an own site. `None` if this device need not visit its edges.
    Outlined(Option<Outline>),
    /// A peer has volunteered as an edge of an own site.
    Offered(PeerId, Offer),
}
