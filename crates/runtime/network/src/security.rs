//! The choice of encryption on TCP and on circuits: TLS, or Noise with a peer that has no TLS.
//! specs/protocol/network.md §1.

use crate::tls::Tls;
use futures::{
    AsyncRead, AsyncWrite, FutureExt, TryFutureExt,
    future::{BoxFuture, Either},
};
use futures_rustls::TlsStream;
use libp2p::{
    PeerId,
    core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
    identity::Keypair,
    noise,
};
use std::io;

const TLS: &str = "/tls/1.0.0";
const NOISE: &str = "/noise";

/// The id that the other peer has proved, and the encrypted connection.
type Secured<S> = (PeerId, Either<TlsStream<S>, noise::Output<S>>);

/// The upgrade of a connection to the first protocol of the dialler that the listener knows.
#[derive(Clone)]
pub(crate) struct Security {
    tls: Tls,
    noise: noise::Config,
}

impl Security {
    pub(crate) fn new(key: &Keypair) -> io::Result<Self> {
        Ok(Self {
            tls: Tls::new(key).map_err(io::Error::other)?,
            noise: noise::Config::new(key).map_err(io::Error::other)?,
        })
    }
}

impl UpgradeInfo for Security {
    type Info = &'static str;
    type InfoIter = [&'static str; 2];

    /// TLS comes first, because Noise has no AES, which takes a fraction of the time.
    fn protocol_info(&self) -> Self::InfoIter {
        [TLS, NOISE]
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<S> for Security {
    type Output = Secured<S>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Secured<S>>>;

    fn upgrade_inbound(self, socket: S, chosen: Self::Info) -> Self::Future {
        match chosen {
            NOISE => with_noise(self.noise.upgrade_inbound(socket, chosen)),
            _ => with_tls(self.tls.accept(socket)),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<S> for Security {
    type Output = Secured<S>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Secured<S>>>;

    fn upgrade_outbound(self, socket: S, chosen: Self::Info) -> Self::Future {
        match chosen {
            NOISE => with_noise(self.noise.upgrade_outbound(socket, chosen)),
            _ => with_tls(self.tls.connect(socket)),
        }
    }
}

fn with_tls<S: 'static>(
    handshake: impl Future<Output = io::Result<(PeerId, TlsStream<S>)>> + Send + 'static,
) -> BoxFuture<'static, io::Result<Secured<S>>> {
    handshake
        .map_ok(|(peer, stream)| (peer, Either::Left(stream)))
        .boxed()
}

fn with_noise<S: 'static>(
    handshake: impl Future<Output = Result<(PeerId, noise::Output<S>), noise::Error>> + Send + 'static,
) -> BoxFuture<'static, io::Result<Secured<S>>> {
    handshake
        .map_ok(|(peer, stream)| (peer, Either::Right(stream)))
        .map_err(io::Error::other)
        .boxed()
}
