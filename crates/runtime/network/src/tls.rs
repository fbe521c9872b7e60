//! libp2p's TLS with the cipher that suits both processors. specs/protocol/network.md §1.
//!
//! libp2p always chooses ChaCha20, and has no setting for it. With instructions for AES, AES-GCM
//! takes a fraction of that time; without them it takes several times as long. libp2p still makes
//! and checks the certificates.

use crate::muxer::FRAME_BYTES;
use futures::{AsyncRead, AsyncWrite};
use futures_rustls::{
    TlsAcceptor, TlsConnector, TlsStream,
    rustls::{
        self, CertificateError, ClientConfig, DigitallySignedStruct, NoKeyLog, PeerIncompatible,
        ServerConfig, SignatureScheme,
        client::{
            Resumption,
            danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        },
        crypto::{
            CryptoProvider, SupportedKxGroup,
            aws_lc_rs::{
                cipher_suite::{TLS13_AES_128_GCM_SHA256, TLS13_CHACHA20_POLY1305_SHA256},
                kx_group::{X25519, X25519MLKEM768},
            },
        },
        pki_types::{CertificateDer, ServerName, UnixTime},
        version::TLS13,
    },
};
use libp2p::{
    PeerId,
    identity::Keypair,
    tls::certificate::{self, GenError, P2pCertificate},
};
use std::{io, net::Ipv4Addr, sync::Arc};

/// Encrypted bytes that may wait for the socket. A whole frame fits, with its headers.
const UNSENT_BYTES_MAX: Option<usize> = Some(FRAME_BYTES + (1 << 10));

/// The upgrade of a connection to TLS 1.3. It yields the id that the other peer has proved.
#[derive(Clone)]
pub(crate) struct Tls {
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) server: Arc<ServerConfig>,
}

impl Tls {
    pub(crate) fn new(key: &Keypair) -> Result<Self, GenError> {
        // A post-quantum exchange would more than double the bytes of a handshake.
        Self::with_cipher(key, has_aes_instructions(), &[X25519])
    }

    /// QUIC pads its first packets anyway, so a post-quantum exchange adds less.
    pub(crate) fn for_quic(key: &Keypair) -> Result<Self, GenError> {
        Self::with_cipher(key, has_aes_instructions(), &[X25519MLKEM768, X25519])
    }

    /// A connection uses AES only if both ends prefer it.
    fn with_cipher(
        key: &Keypair,
        prefers_aes: bool,
        exchanges: &[&'static dyn SupportedKxGroup],
    ) -> Result<Self, GenError> {
        let mut server = libp2p::tls::make_server_config(key)?;
        server.ignore_client_order = !prefers_aes;
        server.send_tls13_tickets = 0;
        server.key_log = Arc::new(NoKeyLog);

        let standard = libp2p::tls::make_client_config(key, None)?;
        let mut provider = CryptoProvider::clone(standard.crypto_provider());
        provider.cipher_suites = vec![TLS13_CHACHA20_POLY1305_SHA256, TLS13_AES_128_GCM_SHA256];
        if prefers_aes {
            provider.cipher_suites.reverse();
        }
        provider.kx_groups = exchanges.to_vec();
        let mut client = ClientConfig::builder_with_provider(provider.into())
            .with_protocol_versions(&[&TLS13])
            .expect("both ciphers belong to TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier))
            .with_client_cert_resolver(standard.client_auth_cert_resolver);
        client.alpn_protocols = standard.alpn_protocols;
        // All peers have the same server name.
        client.resumption = Resumption::disabled();
        Ok(Self {
            client: client.into(),
            server: server.into(),
        })
    }

    /// The listener's side of the handshake.
    pub(crate) async fn accept<S>(self, socket: S) -> io::Result<(PeerId, TlsStream<S>)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let handshake = TlsAcceptor::from(self.server)
            .accept_with(socket, |tls| tls.set_buffer_limit(UNSENT_BYTES_MAX));
        identify(handshake.await?.into())
    }

    /// The dialler's side.
    pub(crate) async fn connect<S>(self, socket: S) -> io::Result<(PeerId, TlsStream<S>)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        // libp2p forbids a server name, and none is sent for an address.
        let name = ServerName::from(Ipv4Addr::UNSPECIFIED);
        let handshake = TlsConnector::from(self.client)
            .connect_with(name, socket, |tls| tls.set_buffer_limit(UNSENT_BYTES_MAX));
        identify(handshake.await?.into())
    }
}

fn has_aes_instructions() -> bool {
    #[cfg(any(target_arch = "x86", target_arch = "x86_64"))]
    return std::arch::is_x86_feature_detected!("aes");
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes");
    #[cfg(not(any(target_arch = "x86", target_arch = "x86_64", target_arch = "aarch64")))]
    false
}

fn identify<S>(stream: TlsStream<S>) -> io::Result<(PeerId, TlsStream<S>)> {
    let (_, state) = stream.get_ref();
    let peer = peer_of(state.peer_certificates().unwrap_or_default())?;
    Ok((peer, stream))
}

/// Reads the peer's id from its certificate. The swarm compares it with the one that was dialled.
pub(crate) fn peer_of(chain: &[CertificateDer<'_>]) -> io::Result<PeerId> {
    let [only] = chain else {
        return Err(io::Error::other("the peer must send one certificate"));
    };
    Ok(parse(only).map_err(io::Error::other)?.peer_id())
}

/// Whether the clock shows a time before any release, as on a device without a battery for it.
pub fn is_clock_unset() -> bool {
    const START_OF_2025_S: u64 = 1_735_689_600;
    UnixTime::now().as_secs() < START_OF_2025_S
}

/// Checks that a certificate is current, and signed both by its own key and by a peer's.
fn parse<'a>(certificate: &'a CertificateDer<'a>) -> Result<P2pCertificate<'a>, rustls::Error> {
    certificate::parse(certificate).map_err(|_| {
        if is_clock_unset() {
            rustls::Error::General("the clock of this device is years behind: correct it".into())
        } else {
            CertificateError::BadEncoding.into()
        }
    })
}

/// Accepts any peer that proves its key.
#[derive(Debug)]
struct Verifier;

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        parse(certificate).map(|_| ServerCertVerified::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        parse(certificate)?
            .verify_signature(signed.scheme, message, signed.signature())
            .map(|()| HandshakeSignatureValid::assertion())
            .map_err(|_| CertificateError::BadSignature.into())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![
            SignatureScheme::ECDSA_NISTP256_SHA256,
            SignatureScheme::ED25519,
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join;
    use libp2p::tcp::tokio::TcpStream;
    use rustls::{
        CipherSuite,
        crypto::aws_lc_rs::sign::any_supported_type,
        sign::{CertifiedKey, SingleCertAndKey},
    };
    use tokio::net::{self, TcpListener};

    type Upgraded = io::Result<(PeerId, TlsStream<TcpStream>)>;

    async fn connect(client: Tls, server: Tls) -> (Upgraded, Upgraded) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let dial = net::TcpStream::connect(listener.local_addr().unwrap());
        let (dialled, accepted) = join(dial, listener.accept()).await;
        join(
            client.connect(TcpStream(dialled.unwrap())),
            server.accept(TcpStream(accepted.unwrap().0)),
        )
        .await
    }

    #[tokio::test]
    async fn peers_learn_each_other_and_use_aes_only_if_both_prefer_it() {
        let keys = [(); 2].map(|()| Keypair::generate_ed25519());
        for prefers in [[true, true], [true, false], [false, true], [false, false]] {
            let [client, server] =
                [0, 1].map(|at| Tls::with_cipher(&keys[at], prefers[at], &[X25519]));
            let (dialled, accepted) = connect(client.unwrap(), server.unwrap()).await;
            let (server, stream) = dialled.unwrap();
            let proved = [accepted.unwrap().0, server];
            assert_eq!(proved, keys.each_ref().map(|key| key.public().to_peer_id()));
            let expected = match prefers {
                [true, true] => CipherSuite::TLS13_AES_128_GCM_SHA256,
                _ => CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
            };
            let suite = stream.get_ref().1.negotiated_cipher_suite().unwrap();
            assert_eq!(suite.suite(), expected);
        }
    }

    #[tokio::test]
    async fn a_listener_needs_the_key_of_its_certificate_and_an_unchanged_one() {
        let key = Keypair::generate_ed25519();
        let (honest, own_key) = certificate::generate(&key).unwrap();
        let (_, other_key) = certificate::generate(&key).unwrap();
        let mut changed = honest.to_vec();
        *changed.last_mut().unwrap() ^= 1;
        for (shown, signer, is_accepted) in [
            (honest.clone(), &own_key, true),
            (honest, &other_key, false),
            (changed.into(), &own_key, false),
        ] {
            let mut server = Tls::new(&key).unwrap();
            let shown = CertifiedKey::new(vec![shown], any_supported_type(signer).unwrap());
            Arc::make_mut(&mut server.server).cert_resolver =
                Arc::new(SingleCertAndKey::from(shown));
            let client = Tls::new(&Keypair::generate_ed25519()).unwrap();
            let (dialled, _) = connect(client, server).await;
            assert_eq!(dialled.is_ok(), is_accepted);
        }
    }
}
