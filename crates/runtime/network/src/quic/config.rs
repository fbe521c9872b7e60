//! Sets up QUIC's sockets and connections: keys, timers and windows.

use super::{
    congestion::{Factory, Path},
    connection::{Connection, RECEIVE_WINDOW, stream_window},
};
use crate::{
    tls::Tls,
    uplink::{Distance, Uplink},
};
use libp2p::{PeerId, identity::Keypair};
use quinn::{
    ClientConfig, Endpoint, EndpointConfig, Incoming, ServerConfig, TokioRuntime, TransportConfig,
    VarInt,
    crypto::{
        CryptoError, HmacKey,
        rustls::{QuicClientConfig, QuicServerConfig},
    },
};
use quinn_proto::HashedConnectionIdGenerator;
use socket2::{Domain, Socket, Type};
use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

/// Some routers forget a UDP mapping after 30 s. Source: RFC 9000 §10.1.2.
const KEEP_ALIVE: Duration = Duration::from_secs(25);
/// A connection ends after this long without a packet, in milliseconds.
const IDLE_MS: u32 = 40_000;
/// Streams that the peer may have open. Yamux allows as many.
const STREAMS_MAX: u32 = 512;
/// Holds 30 ms of a gigabit while the daemon waits for a processor. The kernel may grant less.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

pub(super) struct Config {
    client: ClientConfig,
    server: ServerConfig,
    /// The same after a restart, so that we can tell peers that their connection is gone.
    reset_key: ResetKey,
    uplink: Arc<Uplink>,
}

impl Config {
    pub(super) fn new(key: &Keypair, uplink: Arc<Uplink>) -> io::Result<Self> {
        let tls = Tls::for_quic(key).map_err(io::Error::other)?;
        let client = QuicClientConfig::try_from(tls.client).map_err(io::Error::other)?;
        let server = QuicServerConfig::try_from(tls.server).map_err(io::Error::other)?;
        let secret = key.derive_secret(b"pocketmesh stateless reset");
        Ok(Self {
            client: ClientConfig::new(Arc::new(client)),
            server: ServerConfig::with_crypto(Arc::new(server)),
            reset_key: ResetKey(secret.expect("our key is ed25519")),
            uplink,
        })
    }

    /// An endpoint that only dials.
    pub(super) fn bind(&self, at: SocketAddr) -> io::Result<Endpoint> {
        self.endpoint(at, None)
    }

    pub(super) fn listen(&self, at: SocketAddr) -> io::Result<Endpoint> {
        self.endpoint(at, Some(self.server.clone()))
    }

    fn endpoint(&self, at: SocketAddr, server: Option<ServerConfig>) -> io::Result<Endpoint> {
        let socket = udp_socket(at)?;
        // With one key for all, an endpoint would give away the tokens of the others' connections.
        let local = socket.local_addr()?.to_string();
        let reset_key = ResetKey(self.reset_key.hash(local.as_bytes()).into());
        // quinn answers only to connection ids that it recognises as its own.
        let ids = self.reset_key.hash(b"connection ids");
        let ids = u64::from_le_bytes(*ids.as_bytes().first_chunk().expect("a hash has 32 bytes"));
        let mut config = EndpointConfig::new(Arc::new(reset_key));
        config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
        config.supported_versions(vec![1]);
        Endpoint::new(config, server, socket, Arc::new(TokioRuntime))
    }

    pub(super) async fn connect(
        self: Arc<Self>,
        endpoint: Endpoint,
        remote: SocketAddr,
    ) -> io::Result<(PeerId, Connection)> {
        let path = Path::new(Distance::to(remote.ip()));
        let mut client = self.client.clone();
        client.transport_config(self.transport(&path));
        // libp2p forbids a server name, and none is sent for an address.
        let handshake = endpoint.connect_with(client, remote, &remote.ip().to_string());
        Connection::establish(handshake.map_err(io::Error::other)?, path).await
    }

    pub(super) async fn accept(
        self: Arc<Self>,
        caller: Incoming,
    ) -> io::Result<(PeerId, Connection)> {
        let path = Path::new(Distance::to(caller.remote_address().ip()));
        let mut server = self.server.clone();
        server.transport_config(self.transport(&path));
        // A connection must not take its exemption from the owner's limits out of the house.
        server.migration(path.distance != Distance::Home);
        Connection::establish(caller.accept_with(Arc::new(server))?, path).await
    }

    fn transport(&self, path: &Arc<Path>) -> Arc<TransportConfig> {
        let controllers = Factory {
            path: Arc::clone(path),
            uplink: Arc::clone(&self.uplink),
        };
        let mut config = TransportConfig::default();
        config
            .congestion_controller_factory(Arc::new(controllers))
            .keep_alive_interval(Some(KEEP_ALIVE))
            .max_idle_timeout(Some(VarInt::from_u32(IDLE_MS).into()))
            .stream_receive_window(stream_window(path.distance).into())
            .receive_window(RECEIVE_WINDOW.into())
            .max_concurrent_bidi_streams(STREAMS_MAX.into())
            .max_concurrent_uni_streams(VarInt::from_u32(0))
            .datagram_receive_buffer_size(None)
            .allow_spin(false);
        Arc::new(config)
    }
}

/// quinn turns segmentation offload on for it, where the kernel has that.
fn udp_socket(at: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(at), Type::DGRAM, None)?;
    if at.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    let enlarged = socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
    if let Err(error) = enlarged.and(socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)) {
        tracing::debug!(%error, "a UDP socket keeps its small buffers");
    }
    socket.bind(&at.into())?;
    Ok(socket.into())
}

/// Makes the tokens of stateless resets. Source: RFC 9000 §10.3.
struct ResetKey([u8; 32]);

impl ResetKey {
    fn hash(&self, data: &[u8]) -> blake3::Hash {
        blake3::keyed_hash(&self.0, data)
    }
}

impl HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature: &mut [u8]) {
        signature.copy_from_slice(self.hash(data).as_bytes());
    }

    fn signature_len(&self) -> usize {
        blake3::OUT_LEN
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        (self.hash(data) == *signature).ok_or(CryptoError)
    }
}
