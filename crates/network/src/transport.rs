//! The transports: TCP, QUIC, and circuits through relays. specs/network.md §1.

use crate::{
    address, identity,
    line::{Line, Timed, Window},
    muxer::Yamux,
    security::Security,
    traffic::{Counted, Metered, Meters},
};
use futures::{AsyncRead, AsyncWrite, FutureExt, future::BoxFuture, io::BufReader};
use libp2p::{
    Multiaddr, PeerId, Transport, TransportError,
    core::{
        muxing::StreamMuxerBox,
        transport::{Boxed, DialOpts, ListenerId, PortUse, TransportEvent},
        upgrade::Version,
    },
    identity::Keypair,
    quic, relay, tcp,
};
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::timeout;

/// Time for the other host to answer at all. AutoNAT needs to know of a failure within 10 s.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(7);
/// Time to connect over TCP, and to agree on encryption and multiplexing.
const HANDSHAKE: Window = Window::new(Duration::from_secs(10), 4);
/// The same through a relay. That adds the line of the other end, which we cannot measure yet.
const CIRCUIT_HANDSHAKE: Window = Window::new(Duration::from_secs(15), 8);
/// Some routers forget a UDP mapping after 30 s. Source: RFC 9000 §10.1.2.
const QUIC_KEEP_ALIVE: Duration = Duration::from_secs(25);
/// A QUIC connection ends after this long without a packet, in milliseconds.
const QUIC_IDLE_MS: u32 = 40_000;
/// Bytes that a peer may send on a QUIC stream before we read them: 20 MiB/s at 50 ms.
const QUIC_STREAM_WINDOW: u32 = 1 << 20;
/// How much is read from a TCP socket at a time. TLS itself reads as little as 4 KiB.
const TCP_READ_BYTES: usize = 128 << 10;

type Connections = Boxed<(PeerId, StreamMuxerBox)>;

/// All transports, authenticated with `key`.
pub(crate) fn build(
    key: &Keypair,
    circuits: relay::client::Transport,
    meters: Arc<Meters>,
    line: &Line,
) -> io::Result<Connections> {
    let security = Security::new(key)?;
    let mut config = quic::Config::new(key);
    config.handshake_timeout = CONNECT_TIMEOUT;
    config.keep_alive_interval = QUIC_KEEP_ALIVE;
    config.max_idle_timeout = QUIC_IDLE_MS;
    config.max_stream_data = QUIC_STREAM_WINDOW;
    config.max_connection_data = 8 * QUIC_STREAM_WINDOW;
    let quic = quic::tokio::Transport::new(config)
        .map(|(peer, connection), _| (peer, StreamMuxerBox::new(connection)));
    let tcp = Tcp::default().map(|socket, _| BufReader::with_capacity(TCP_READ_BYTES, socket));
    let direct = secure(tcp.boxed(), security.clone(), HANDSHAKE, line).or_transport(quic);
    let direct = direct.map(|either, _| either.into_inner());
    let counting = Arc::clone(&meters);
    let circuits =
        circuits.map(move |circuit, endpoint| Counted::new(circuit, &endpoint, counting));
    let all = secure(circuits.boxed(), security, CIRCUIT_HANDSHAKE, line).or_transport(direct);
    let metered = all.map(move |either, endpoint| {
        let (id, connection) = either.into_inner();
        // The gate refuses other keys before any stream is opened.
        let Some(peer) = identity::ours_of(&id) else {
            return (id, connection);
        };
        // The bytes of a circuit are counted on the connection with its relay.
        let meters = if endpoint.is_relayed() {
            Meters::new(Arc::clone(&meters.transfers))
        } else {
            meters
        };
        let prefix = address::prefix(endpoint.get_remote_address());
        (
            id,
            StreamMuxerBox::new(Metered::new(connection, meters, peer, prefix)),
        )
    });
    Ok(metered.boxed())
}

/// Adds encryption and multiplexing, which QUIC has built in.
fn secure<S>(plain: Boxed<S>, security: Security, window: Window, line: &Line) -> Connections
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let inner = plain
        .upgrade(Version::V1Lazy)
        .authenticate(security)
        .multiplex(Yamux)
        .boxed();
    let line = line.clone();
    Timed {
        inner,
        window,
        line,
    }
    .boxed()
}

/// TCP that dials only public addresses from the port on which it listens.
///
/// Hole punching needs that port. But if two peers dial each other from it at the same moment, each
/// believes that it is the dialler. On a local network that would be common, because both hear of
/// each other at once.
#[derive(Default)]
struct Tcp(tcp::tokio::Transport);

impl Transport for Tcp {
    type Output = tcp::tokio::TcpStream;
    type Error = io::Error;
    type ListenerUpgrade = <tcp::tokio::Transport as Transport>::ListenerUpgrade;
    type Dial = BoxFuture<'static, io::Result<Self::Output>>;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.0.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        mut opts: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        if address::prefix(&address).is_none() {
            opts.port_use = PortUse::New;
        }
        let dial = self.0.dial(address, opts)?;
        Ok(async move { timeout(CONNECT_TIMEOUT, dial).await? }.boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.0).poll(cx)
    }
}
