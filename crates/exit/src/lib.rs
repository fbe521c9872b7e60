//! Connections to the internet through a peer whose owner has agreed. specs/exits.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `proxy`, `door` | the client: its port, and SOCKS5 and HTTP there |
//! | `request`, `tunnel` | what passes between client and exit |
//! | `server` | the exit, with `policy`, `destination`, `quota`, `hello` and `log` |
//!
//! Only `server` dials, and only it looks up names. So nothing can fall back to a direct connection.

mod destination;
mod door;
mod hello;
pub mod log;
mod policy;
mod proxy;
mod quota;
mod request;
mod server;
mod tunnel;
#[cfg(test)]
mod vectors;

pub use destination::Destination;
pub use policy::{Client, Consent, Policy};
pub use proxy::{Door, Proxy, ask_terms};
pub use quota::Activity;
pub use request::{Refusal, Terms};
pub use server::Exit;

use pocketmesh_types::{PeerId, PerGib};
use std::{io, net::IpAddr, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

/// The folder of this crate in a data folder.
pub const FOLDER: &str = "exit";

/// A stream to a peer, or a connection to a server.
pub trait Pipe: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Pipe for T {}

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    /// Opens a stream that [`Exit::serve`] answers.
    async fn open(&self, exit: PeerId) -> io::Result<Box<dyn Pipe>>;
    async fn client(&self, peer: PeerId) -> Option<Client>;
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>>;
    /// Those of this device and of its router.
    fn own_ips(&self) -> Vec<IpAddr>;
    /// Puts a socket under the owner's limits on traffic.
    fn pace(&self, socket: TcpStream) -> Box<dyn Pipe>;
    /// This exit has sent bytes to a client.
    fn on_sent(&self, client: PeerId, bytes: u64, price: PerGib);
    /// A program here has taken bytes from an exit.
    fn on_read(&self, exit: PeerId, bytes: u64, price: PerGib);
    /// A connection through an exit has ended, and has brought these bytes.
    async fn on_transfer(&self, exit: PeerId, bytes: u64, took: Duration);
}
