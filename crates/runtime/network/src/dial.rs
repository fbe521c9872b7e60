//! Dials requested by the user: parsing the address, and explaining a failure.

use crate::{address, gate::Refusal, identity};
use futures::future::join_all;
use libp2p::{
    Multiaddr, PeerId, TransportError,
    core::upgrade::NegotiationError,
    multiaddr::Protocol,
    swarm::{ConnectionDenied, DialError as SwarmError},
};
use pocketmesh_io::dns;
use std::{error::Error, io, net::IpAddr, time::Duration};
use tokio::time::timeout;

/// How long we wait for a name server.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Addresses tried per host name.
const RESOLVED_MAX: usize = 8;

/// Why a dial failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The address has a form that cannot be dialled.
    #[error(
        "cannot dial {0}: give /ip4/ADDRESS/tcp/PORT, /ip6/…, /dns/NAME/…, …/udp/PORT/quic-v1 or \
         /dnsaddr/NAME, with or without /p2p/PEER"
    )]
    BadAddress(Multiaddr),
    #[error("{host} has no address: {reason}")]
    Unresolved { host: String, reason: String },
    #[error("{0} is this peer itself, or a device with a copy of its key")]
    Own(Multiaddr),
    #[error("no peer could be reached at {address}: {reason}")]
    Unreachable {
        /// The last address tried.
        address: Multiaddr,
        reason: String,
    },
    #[error("another peer answered: {found}, not {expected}")]
    WrongPeer {
        /// The peer that the address named.
        expected: pocketmesh_types::PeerId,
        found: pocketmesh_types::PeerId,
    },
    #[error("the peer is on network {theirs:?}, this one is on {ours:?}")]
    OtherNetwork { theirs: String, ours: String },
    #[error("the host that answered is not a pocketmesh peer")]
    NotPocketmesh,
    #[error("the connection is not allowed: {0}")]
    Denied(String),
    #[error(
        "the peer is busy, and has enough connections from this router or its neighbours: wait, or \
         add another peer with `pocketmesh bootstrap add`"
    )]
    Crowded,
    #[error(transparent)]
    Excluded(pocketmesh_types::Exclusion),
    /// The peer closed the connection before it could be used.
    #[error("the peer closed the connection: it may be full, or refuse this peer")]
    Closed,
    #[error("the network is shut down")]
    Stopped,
}

/// A parsed address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    /// The peer that must answer, if the address names one.
    pub(crate) peer: Option<PeerId>,
    address: Multiaddr,
}

impl Target {
    pub(crate) fn parse(given: &Multiaddr) -> Result<Self, DialError> {
        let (address, peer) = address::split_peer(given.clone());
        let is_valid = match address.iter().next() {
            Some(Protocol::Dnsaddr(_)) => address.iter().count() == 1,
            Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)) => {
                address::port_of(&address).is_some_and(|(_, port)| port != 0)
            }
            // A relay has to be told whom we want.
            _ if address::is_circuit(&address) && peer.is_none() => false,
            _ => address::first_hop(&address).is_some(),
        };
        is_valid
            .then_some(Self { peer, address })
            .ok_or_else(|| DialError::BadAddress(given.clone()))
    }

    /// The addresses to try, in order. Looks up a name.
    pub(crate) async fn resolve(self) -> Result<Vec<Multiaddr>, DialError> {
        let reason = match timeout(RESOLVE_TIMEOUT, self.look_up()).await {
            Ok(Ok(found)) if found.is_empty() => "none of this kind is listed".into(),
            Ok(Ok(found)) => return Ok(found.into_iter().take(RESOLVED_MAX).collect()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the name server does not answer".into(),
        };
        let host = self
            .address
            .to_string()
            .split('/')
            .nth(2)
            .unwrap_or_default()
            .into();
        Err(DialError::Unresolved { host, reason })
    }

    async fn look_up(&self) -> io::Result<Vec<Multiaddr>> {
        let Some(Protocol::Dnsaddr(name)) = self.address.iter().next() else {
            return self.look_up_host().await;
        };
        let texts = dns::texts(&format!("_dnsaddr.{name}")).await?;
        let listed = texts
            .iter()
            .filter_map(|text| text.strip_prefix("dnsaddr=")?.parse().ok());
        let listed: Vec<Multiaddr> = listed.collect();
        let mut targets: Vec<_> = listed.iter().flat_map(Self::parse).collect();
        targets.retain(|listed| self.peer.is_none() || listed.peer == self.peer);
        let found = join_all(targets.iter().take(RESOLVED_MAX).map(Self::look_up_host)).await;
        Ok(found.into_iter().flatten().flatten().collect())
    }

    async fn look_up_host(&self) -> io::Result<Vec<Multiaddr>> {
        let (name, is_wanted): (_, fn(&IpAddr) -> bool) = match self.address.iter().next() {
            Some(Protocol::Dns(name)) => (name, |_| true),
            Some(Protocol::Dns4(name)) => (name, IpAddr::is_ipv4),
            Some(Protocol::Dns6(name)) => (name, IpAddr::is_ipv6),
            _ => return Ok(vec![self.address.clone()]),
        };
        let ips = dns::host(&name).await?.into_iter().filter(is_wanted);
        Ok(ips
            .filter_map(|ip| self.address.replace(0, |_| Some(ip.into())))
            .collect())
    }
}

/// Translates libp2p's error into one that a person understands.
pub(crate) fn explain(
    address: &Multiaddr,
    expected: Option<PeerId>,
    error: &SwarmError,
) -> DialError {
    let unreachable = |reason: String| DialError::Unreachable {
        address: address.clone(),
        reason,
    };
    match error {
        SwarmError::LocalPeerId { .. } => DialError::Own(address.clone()),
        SwarmError::WrongPeerId { obtained, .. } => {
            match (
                expected.as_ref().and_then(identity::ours_of),
                identity::ours_of(obtained),
            ) {
                (Some(expected), Some(found)) => DialError::WrongPeer { expected, found },
                _ => DialError::NotPocketmesh,
            }
        }
        SwarmError::Denied { cause } => DialError::Denied(explain_denial(cause)),
        SwarmError::Transport(failures) => match failures.last() {
            Some((address, error)) => DialError::Unreachable {
                address: address.clone(),
                reason: root_cause(error),
            },
            None => unreachable("no address to try".into()),
        },
        other => unreachable(other.to_string()),
    }
}

fn explain_denial(cause: &ConnectionDenied) -> String {
    match cause.downcast_ref::<Refusal>() {
        Some(refusal) => refusal.to_string(),
        None => innermost(cause).to_string(),
    }
}

/// The operating system's error if the chain contains one, since people know those; otherwise the
/// innermost error.
fn root_cause(error: &TransportError<io::Error>) -> String {
    match error {
        TransportError::MultiaddrNotSupported(_) => "that kind of address is not supported".into(),
        TransportError::Other(error) => match io_kind(error) {
            Some(io::ErrorKind::ConnectionRefused) => {
                "connection refused (is the peer running there?)".into()
            }
            Some(io::ErrorKind::TimedOut) => "no answer in time".into(),
            _ if is_hang_up(error) => {
                "it hung up: it may be busy with other callers, or be no pocketmesh peer".into()
            }
            _ => innermost(error).to_string(),
        },
    }
}

/// A peer that refuses a handshake has no way to say why.
fn is_hang_up(error: &io::Error) -> bool {
    io_kind(error) == Some(io::ErrorKind::ConnectionReset)
        || matches!(
            innermost(error).downcast_ref(),
            Some(NegotiationError::Failed)
        )
}

fn io_kind(error: &io::Error) -> Option<io::ErrorKind> {
    let mut kinds = chain(error)
        .into_iter()
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .map(io::Error::kind);
    kinds.find(|kind| *kind != io::ErrorKind::Other)
}

fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    chain(error).pop().unwrap_or(error)
}

/// The error and its causes, outermost first. `io::Error` does not return the error it wraps from
/// `source`, so [`cause_of`] unwraps it.
fn chain<'a>(error: &'a (dyn Error + 'static)) -> Vec<&'a (dyn Error + 'static)> {
    let mut chain = vec![error];
    let mut last = error;
    while let Some(inner) = cause_of(last) {
        chain.push(inner);
        last = inner;
    }
    chain
}

fn cause_of<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref)
    {
        Some(inner) => Some(inner),
        None => error.source(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Target, DialError> {
        Target::parse(&text.parse().expect("a multiaddr"))
    }

    #[test]
    fn addresses_work_with_and_without_a_peer() {
        let peer = PeerId::random();
        let bare = parse("/ip4/10.0.0.1/tcp/4001").expect("an address");
        let full = parse(&format!("/ip4/10.0.0.1/tcp/4001/p2p/{peer}")).expect("an address");
        assert_eq!((bare.peer, full.peer), (None, Some(peer)));
        assert_eq!(bare.address, full.address);
    }

    #[test]
    fn addresses_that_cannot_be_dialled_are_rejected() {
        for bad in [
            "/ip4/10.0.0.1",
            "/ip4/10.0.0.1/tcp/0",
            "/ip4/10.0.0.1/udp/1",
            "/dns4/x/tcp/1/ws",
            "/tcp/1",
        ] {
            assert!(matches!(parse(bad), Err(DialError::BadAddress(_))), "{bad}");
        }
    }

    #[tokio::test]
    async fn names_are_resolved() {
        let target = parse("/dns4/localhost/tcp/4001").expect("an address");
        assert_eq!(
            target.resolve().await,
            Ok(vec!["/ip4/127.0.0.1/tcp/4001".parse().expect("an address")])
        );
    }

    #[test]
    fn the_systems_error_is_found_behind_wrappers() {
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        let wrapped = TransportError::Other(io::Error::other(io::Error::other(refused)));
        assert_eq!(
            root_cause(&wrapped),
            "connection refused (is the peer running there?)"
        );
    }
}
