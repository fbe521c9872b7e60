//! What this crate needs of a daemon.

use crate::Client;
use pocketmesh_io::{BoxStream, Stream};
use pocketmesh_types::{PeerId, PerGib};
use std::{io, net::IpAddr, time::Duration};
use tokio::net::TcpStream;

/// A connection to a server, perhaps under limits on traffic.
pub trait Socket: Stream + AsRef<TcpStream> {}

impl<T: Stream + AsRef<TcpStream>> Socket for T {}

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    /// Opens a stream that [`Exit::serve`](crate::Exit::serve) answers. For a peer on the deny list, it fails with
    /// [`io::ErrorKind::PermissionDenied`].
    async fn open(&self, exit: PeerId) -> io::Result<BoxStream>;
    /// Keeps dialling an exit, and returns once it is connected.
    async fn returned(&self, exit: PeerId);
    /// What the daemon knows of a peer now. `None` while it stops.
    async fn client(&self, peer: PeerId) -> Option<Client>;
    /// Looks up a name in the DNS.
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>>;
    /// The addresses of this device and of its router.
    fn own_ips(&self) -> Vec<IpAddr>;
    /// Puts a socket under the owner's limits on traffic.
    fn pace(&self, socket: TcpStream) -> Box<dyn Socket>;
    /// This exit has sent bytes to a client.
    fn on_sent(&self, client: PeerId, bytes: u64, price: PerGib);
    /// A program here has taken bytes from an exit.
    fn on_read(&self, exit: PeerId, bytes: u64, price: PerGib);
    /// A connection through an exit has ended, and has brought these bytes.
    async fn on_transfer(&self, exit: PeerId, bytes: u64, took: Duration);
}
