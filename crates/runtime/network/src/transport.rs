//! The transports: TCP, QUIC, and circuits through relays. specs/protocol/transport.md.

use crate::{
    door::Door,
    identity,
    line::{Line, Timed, Window},
    muxer::{Muxer, Yamux},
    quic::Quic,
    security::Security,
    tcp::{self, CONNECT_TIMEOUT, Tcp},
    traffic::{Carrier, Counted, Metered, Meters},
};
use futures::{AsyncRead, AsyncWrite, io::BufReader};
use libp2p::{
    PeerId, Transport,
    core::{muxing::StreamMuxerBox, transport::Boxed, upgrade::Version},
    identity::Keypair,
    relay,
};
use std::{io, sync::Arc, time::Duration};

const QUIC_HANDSHAKE: Window = Window::new(CONNECT_TIMEOUT, 2);
/// Time to connect over TCP, and to agree on encryption and multiplexing.
const TCP_HANDSHAKE: Window = Window::new(Duration::from_secs(10), 4);
/// The same through a relay. That adds the line of the other end, which we cannot measure yet.
const CIRCUIT_HANDSHAKE: Window = Window::new(Duration::from_secs(15), 8);
/// How much is read from a TCP socket at a time. TLS itself reads as little as 4 KiB.
const TCP_READ_BYTES: usize = 128 << 10;

type Connections = Boxed<(PeerId, StreamMuxerBox)>;

/// All transports, authenticated with `key`.
pub(crate) fn build(
    key: &Keypair,
    circuits: relay::client::Transport,
    meters: Arc<Meters>,
    line: &Line,
    door: &Door,
) -> io::Result<Connections> {
    let security = Security::new(key)?;
    let quic = Quic::new(key, Arc::clone(&meters.uplink))?.boxed();
    let quic = meter(quic, &meters, QUIC_HANDSHAKE, line, door);

    let uplink = Arc::clone(&meters.uplink);
    let tcp = Tcp::default().map(move |socket, _| {
        BufReader::with_capacity(TCP_READ_BYTES, tcp::Socket::new(socket, uplink))
    });
    let tcp = secure(tcp.boxed(), security.clone());
    let tcp = meter(tcp, &meters, TCP_HANDSHAKE, line, door);

    let counting = Arc::clone(&meters);
    let circuits =
        circuits.map(move |circuit, endpoint| Counted::new(circuit, &endpoint, counting));
    let circuits = secure(circuits.boxed(), security);
    let circuits = meter(circuits, &meters, CIRCUIT_HANDSHAKE, line, door);
    Ok(either(circuits, either(tcp, quic)))
}

/// Adds encryption and multiplexing, which QUIC has built in.
fn secure<S>(plain: Boxed<S>, security: Security) -> Boxed<(PeerId, Muxer)>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let secured = plain.upgrade(Version::V1Lazy).authenticate(security);
    // The method of the same name would erase the muxer's type.
    Transport::boxed(secured.multiplex(Yamux))
}

/// Limits the time of each handshake, leads through the door, and passes all streams through the
/// meters.
fn meter<C: Carrier>(
    inner: Boxed<(PeerId, C)>,
    meters: &Arc<Meters>,
    window: Window,
    line: &Line,
    door: &Door,
) -> Connections {
    let meters = Arc::clone(meters);
    let line = line.clone();
    let timed = Timed {
        inner,
        window,
        line,
    };
    let door = door.clone();
    let metered = timed.and_then(move |(id, mut connection), endpoint| async move {
        // The gate refuses other keys before any stream is opened.
        let Some(peer) = identity::ours_of(&id) else {
            return Ok((id, StreamMuxerBox::new(connection)));
        };
        door.pass(peer, &mut connection, &endpoint).await?;
        let metered = Metered::new(connection, meters, peer, door.owner(&peer), &endpoint);
        io::Result::Ok((id, StreamMuxerBox::new(metered)))
    });
    metered.boxed()
}

fn either(first: Connections, second: Connections) -> Connections {
    let both = first.or_transport(second);
    both.map(|either, _| either.into_inner()).boxed()
}
