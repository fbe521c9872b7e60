//! Multiaddrs: which host they lead to, whether we may dial one that a third party advertised, and
//! which public prefix its owner sits in. Pure functions; nothing here resolves a name or opens a
//! socket.

use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use pocketmesh_types::Prefix;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Addresses kept per peer: enough for a few interfaces in two address families.
pub(crate) const ADDRESSES_PER_PEER_MAX: usize = 8;

/// The prefix of `ip`, or `None` if `ip` is not globally routable.
///
/// A 6to4 or Teredo address counts as the IPv4 address it was made from. Otherwise the owner of one
/// IPv4 address would hold an additional /48 for each encoding.
pub(crate) fn prefix_of(ip: IpAddr) -> Option<Prefix> {
    let ip = match ip {
        IpAddr::V6(tunnelled) => inner_v4(tunnelled).map_or(ip, IpAddr::V4),
        IpAddr::V4(_) => ip,
    };
    match (scope(ip), ip.to_canonical()) {
        (Scope::Global, IpAddr::V4(ip)) => ip.octets().first_chunk().copied().map(Prefix::V4),
        (Scope::Global, IpAddr::V6(ip)) => ip.octets().first_chunk().copied().map(Prefix::V6),
        _ => None,
    }
}

/// The public IPv4 address from which a 6to4 (RFC 3056) or Teredo (RFC 4380) address was made.
fn inner_v4(ip: Ipv6Addr) -> Option<Ipv4Addr> {
    let bits = match ip.segments() {
        [0x2002, high, low, ..] => (u32::from(high) << 16) | u32::from(low),
        // Teredo inverts the bits, to hide the address from NATs that rewrite payloads.
        [0x2001, 0, _, _, _, _, high, low] => !((u32::from(high) << 16) | u32::from(low)),
        _ => return None,
    };
    Some(Ipv4Addr::from(bits)).filter(|ip| scope_v4(*ip) == Scope::Global)
}

/// How far an address can be routed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scope {
    Global,
    Private,
    Loopback,
    /// Multicast, unspecified, documentation or link-local: no peer can be dialled there.
    Nowhere,
}

fn scope(ip: IpAddr) -> Scope {
    match ip.to_canonical() {
        IpAddr::V4(ip) => scope_v4(ip),
        IpAddr::V6(ip) => scope_v6(ip),
    }
}

/// Source: IANA IPv4 Special-Purpose Address Registry.
fn scope_v4(ip: Ipv4Addr) -> Scope {
    match ip.octets() {
        [127, ..] => Scope::Loopback,
        [0, ..] | [192, 0, 0 | 2, _] | [198, 51, 100, _] | [203, 0, 113, _] | [224..=255, ..] => {
            Scope::Nowhere
        }
        [10, ..] | [172, 16..=31, ..] | [192, 168, ..] | [169, 254, ..] => Scope::Private,
        [100, 64..=127, ..] | [198, 18..=19, ..] => Scope::Private,
        _ => Scope::Global,
    }
}

/// Source: IANA IPv6 Special-Purpose Address Registry.
fn scope_v6(ip: Ipv6Addr) -> Scope {
    match ip.segments() {
        [0, 0, 0, 0, 0, 0, 0, 1] => Scope::Loopback,
        [0x2001, 0xdb8, ..] => Scope::Nowhere,
        [0x2000..=0x3fff, ..] => Scope::Global,
        [0xfc00..=0xfdff, ..] => Scope::Private,
        _ => Scope::Nowhere,
    }
}

/// The IP address in `address`, if it contains one.
pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    address.iter().find_map(|part| match part {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.into()),
        _ => None,
    })
}

/// The IP address of the peer at `address`. `None` behind a relay.
pub fn direct_ip(address: &Multiaddr) -> Option<IpAddr> {
    ip_of(address).filter(|_| !is_circuit(address))
}

/// Whether the whole internet routes to `ip`.
pub fn is_public(ip: IpAddr) -> bool {
    scope(ip) == Scope::Global
}

/// The prefix of the first host in `address`, if that is public.
pub(crate) fn prefix(address: &Multiaddr) -> Option<Prefix> {
    ip_of(address).and_then(prefix_of)
}

/// The transport of a direct connection. TCP sorts first, because fewer networks block it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Transport {
    Tcp,
    Quic,
}

/// An address that can be dialled directly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Socket {
    pub transport: Transport,
    pub ip: IpAddr,
    pub port: u16,
}

impl Socket {
    /// Parses `/ip4|ip6/…/tcp/…` or `/ip4|ip6/…/udp/…/quic-v1`, with or without `/p2p/…`.
    pub(crate) fn of(address: &Multiaddr) -> Option<Self> {
        let (transport, port) = port_of(address)?;
        let ip = ip_of(address)?;
        Some(Self {
            transport,
            ip,
            port,
        })
    }

    pub(crate) fn is_public(&self) -> bool {
        scope(self.ip) == Scope::Global
    }

    pub(crate) fn is_private(&self) -> bool {
        scope(self.ip) == Scope::Private
    }

    /// Whether it is private, and a router may lead there. None leads to a link-local address, at
    /// which a cloud's machines get their secrets.
    pub(crate) fn is_routed_privately(&self) -> bool {
        let is_link_local = matches!(self.ip.to_canonical(), IpAddr::V4(ip) if ip.is_link_local());
        self.is_private() && !is_link_local
    }
}

impl From<Socket> for Multiaddr {
    fn from(
        Socket {
            transport,
            ip,
            port,
        }: Socket,
    ) -> Self {
        let host = Self::from(ip);
        match transport {
            Transport::Tcp => host.with(Protocol::Tcp(port)),
            Transport::Quic => host.with(Protocol::Udp(port)).with(Protocol::QuicV1),
        }
    }
}

/// What follows the host in a direct address.
pub(crate) fn port_of(address: &Multiaddr) -> Option<(Transport, u16)> {
    let mut parts = address.iter().skip(1);
    let port = match parts.next()? {
        Protocol::Tcp(port) => (Transport::Tcp, port),
        Protocol::Udp(port) if parts.next()? == Protocol::QuicV1 => (Transport::Quic, port),
        _ => return None,
    };
    matches!(
        (parts.next(), parts.next()),
        (None | Some(Protocol::P2p(_)), None)
    )
    .then_some(port)
}

/// Whether `address` leads through a relay.
pub(crate) fn is_circuit(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Parses `SOCKET/p2p/RELAY/p2p-circuit`, with or without a trailing `/p2p/…`.
fn split_circuit(address: &Multiaddr) -> Option<(Socket, PeerId)> {
    let (mut relay, _) = split_peer(address.clone());
    relay.pop().filter(|last| *last == Protocol::P2pCircuit)?;
    Socket::of(&relay).zip(split_peer(relay).1)
}

/// The relay through which `address` leads.
pub(crate) fn relay_of(address: &Multiaddr) -> Option<pocketmesh_types::PeerId> {
    crate::identity::ours_of(&split_circuit(address)?.1)
}

/// The socket that a dial of `address` connects to: that of the peer, or that of its relay.
pub(crate) fn first_hop(address: &Multiaddr) -> Option<Socket> {
    let socket = Socket::of(address).or_else(|| Some(split_circuit(address)?.0));
    socket.filter(|socket| socket.port != 0)
}

/// The address through `relay`, which is at `socket`.
pub(crate) fn circuit(socket: Socket, relay: pocketmesh_types::PeerId) -> Multiaddr {
    let relay = Protocol::P2p(crate::identity::libp2p_of(relay));
    Multiaddr::from(socket)
        .with(relay)
        .with(Protocol::P2pCircuit)
}

/// An address that names only a peer, which is to be looked up.
pub fn lookup_address(peer: pocketmesh_types::PeerId) -> Multiaddr {
    Protocol::P2p(crate::identity::libp2p_of(peer)).into()
}

/// The peer that a [`lookup_address`] names.
pub fn peer_to_look_up(address: &Multiaddr) -> Option<pocketmesh_types::PeerId> {
    let (rest, peer) = split_peer(address.clone());
    crate::identity::ours_of(&peer.filter(|_| rest.is_empty())?)
}

/// Drops the addresses of QUIC on hosts that have one of TCP. An idle TCP connection needs no
/// keep-alive, so a phone's radio can rest.
pub(crate) fn prefer_tcp(addresses: &mut Vec<Multiaddr>) {
    let host = |address: &Multiaddr, transport| {
        Some(
            Socket::of(address)
                .filter(|it| it.transport == transport)?
                .ip,
        )
    };
    let with_tcp = Vec::from_iter(addresses.iter().filter_map(|it| host(it, Transport::Tcp)));
    addresses.retain(|it| host(it, Transport::Quic).is_none_or(|ip| !with_tcp.contains(&ip)));
}

/// Splits a trailing `/p2p/…` off the address.
pub(crate) fn split_peer(mut address: Multiaddr) -> (Multiaddr, Option<PeerId>) {
    match address.pop() {
        Some(Protocol::P2p(peer)) => (address, Some(peer)),
        Some(other) => (address.with(other), None),
        None => (address, None),
    }
}

/// Decides which addresses advertised by third parties we may dial, from the addresses we listen
/// on.
#[derive(Debug, Clone, Default)]
pub(crate) struct DialFilter {
    own: Vec<Multiaddr>,
    /// Whether all peers may name addresses in other private subnets.
    pub(crate) allows_private: bool,
}

impl DialFilter {
    pub(crate) fn add(&mut self, address: Multiaddr) {
        if !self.own.contains(&address) {
            self.own.push(address);
        }
    }

    pub(crate) fn remove(&mut self, address: &Multiaddr) {
        self.own.retain(|own| own != address);
    }

    pub(crate) fn is_own(&self, address: &Multiaddr) -> bool {
        self.own.contains(address)
    }

    /// Whether we may dial an address that another peer advertised.
    ///
    /// A private address leads to an unrelated machine unless we are on that subnet, and a loopback
    /// address leads back to ourselves unless we listen on loopback too. Without this check a peer
    /// could make others connect to hosts of its choice inside their own networks.
    pub(crate) fn allows(&self, address: &Multiaddr) -> bool {
        let Some(socket) = first_hop(address) else {
            return false;
        };
        match scope(socket.ip) {
            Scope::Global => true,
            Scope::Private if self.allows_private && socket.is_routed_privately() => true,
            Scope::Private => self.own_ips().any(|own| same_subnet(own, socket.ip)),
            Scope::Loopback => self.own_ips().any(|own| scope(own) == Scope::Loopback),
            Scope::Nowhere => false,
        }
    }

    /// The addresses that may be dialled, stripped of peer ids, without duplicates and without our
    /// own. Returns at most [`ADDRESSES_PER_PEER_MAX`].
    pub(crate) fn filter(&self, addresses: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
        let mut kept = Vec::new();
        for address in addresses.into_iter().take(4 * ADDRESSES_PER_PEER_MAX) {
            let (address, _) = split_peer(address);
            if kept.len() < ADDRESSES_PER_PEER_MAX
                && self.allows(&address)
                && !self.is_own(&address)
                && !kept.contains(&address)
            {
                kept.push(address);
            }
        }
        kept
    }

    fn own_ips(&self) -> impl Iterator<Item = IpAddr> {
        self.own.iter().filter_map(ip_of)
    }
}

/// Whether two addresses are on one subnet. The real prefix length is unknown here; /24 and /64 are
/// the usual ones.
pub(crate) fn same_subnet(a: IpAddr, b: IpAddr) -> bool {
    match (a.to_canonical(), b.to_canonical()) {
        (IpAddr::V4(a), IpAddr::V4(b)) => a.octets()[..3] == b.octets()[..3],
        (IpAddr::V6(a), IpAddr::V6(b)) => a.segments()[..4] == b.segments()[..4],
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Multiaddr {
        text.parse().expect("a multiaddr")
    }

    fn dial_filter(own: &[&str]) -> DialFilter {
        let mut dial_filter = DialFilter::default();
        own.iter().for_each(|own| dial_filter.add(at(own)));
        dial_filter
    }

    #[test]
    fn public_addresses_are_always_dialled() {
        assert!(dial_filter(&[]).allows(&at("/ip4/8.8.8.8/tcp/4001")));
        assert!(dial_filter(&[]).allows(&at("/ip6/2a00::1/tcp/4001")));
    }

    #[test]
    fn private_addresses_are_dialled_on_our_own_subnet_only() {
        let dial_filter = dial_filter(&["/ip4/192.168.1.5/tcp/1", "/ip6/fd00:1::5/tcp/1"]);
        assert!(dial_filter.allows(&at("/ip4/192.168.1.77/tcp/4001")));
        assert!(!dial_filter.allows(&at("/ip4/192.168.2.77/tcp/4001")));
        assert!(!dial_filter.allows(&at("/ip4/10.0.0.1/tcp/4001")));
        assert!(dial_filter.allows(&at("/ip6/fd00:1::77/tcp/4001")));
        assert!(!dial_filter.allows(&at("/ip6/fd00:2::77/tcp/4001")));
        assert!(!dial_filter.allows(&at("/ip6/::ffff:10.0.0.1/tcp/4001")));
    }

    #[test]
    fn an_owner_can_allow_other_subnets_but_no_link_local_address() {
        let mut dial_filter = dial_filter(&["/ip4/192.168.1.5/tcp/1"]);
        dial_filter.allows_private = true;
        for good in [
            "/ip4/10.0.0.1/tcp/1",
            "/ip4/100.64.0.1/tcp/1",
            "/ip6/fd00::1/tcp/1",
        ] {
            assert!(dial_filter.allows(&at(good)), "{good}");
        }
        for bad in ["/ip4/169.254.0.9/tcp/80", "/ip4/127.0.0.1/tcp/1"] {
            assert!(!dial_filter.allows(&at(bad)), "{bad}");
        }
    }

    #[test]
    fn loopback_is_dialled_only_if_we_listen_there() {
        assert!(!dial_filter(&["/ip4/192.168.1.5/tcp/1"]).allows(&at("/ip4/127.0.0.1/tcp/4001")));
        assert!(dial_filter(&["/ip4/127.0.0.1/tcp/1"]).allows(&at("/ip4/127.0.0.1/tcp/4001")));
    }

    #[test]
    fn addresses_that_lead_to_no_peer_are_not_dialled() {
        let dial_filter = dial_filter(&["/ip4/127.0.0.1/tcp/1"]);
        for bad in [
            "/ip4/0.0.0.0/tcp/1",
            "/ip4/224.0.0.1/tcp/1",
            "/ip4/8.8.8.8/tcp/0",
            "/ip4/8.8.8.8/udp/1",
            "/ip6/fe80::1/tcp/1",
            "/dns4/example.org/tcp/1",
            "/ip4/8.8.8.8/tcp/1/ws",
        ] {
            assert!(!dial_filter.allows(&at(bad)), "{bad}");
        }
    }

    #[test]
    fn only_global_addresses_have_a_prefix() {
        let prefix = |text: &str| prefix_of(text.parse().expect("an ip"));
        assert_eq!(prefix("8.8.4.4"), Some(Prefix::V4([8, 8, 4])));
        assert_eq!(prefix("::ffff:8.8.4.4"), Some(Prefix::V4([8, 8, 4])));
        let v4 = Some(Prefix::V4([8, 8, 4]));
        assert_eq!(prefix("2002:808:404:5::1"), v4, "6to4");
        assert_eq!(prefix("2001:0:4136:e378:8000:63bf:f7f7:fbfb"), v4, "Teredo");
        let v6 = Some(Prefix::V6([0x2a, 0, 0, 1, 0, 2]));
        assert_eq!(prefix("2a00:1:2:3::1"), v6);
        let v6 = Some(Prefix::V6([0x20, 2, 10, 0, 0, 1]));
        assert_eq!(prefix("2002:a00:1:2::1"), v6, "6to4 of a private address");
        for local in [
            "127.0.0.1",
            "10.1.2.3",
            "100.64.0.1",
            "192.168.0.1",
            "169.254.1.1",
            "::1",
            "fd00::1",
            "fe80::1",
        ] {
            assert_eq!(prefix(local), None, "{local}");
        }
    }

    #[test]
    fn filtered_addresses_are_few_and_distinct_and_not_ours() {
        let dial_filter = dial_filter(&["/ip4/127.0.0.1/tcp/1"]);
        let many = (1..100).map(|port| at(&format!("/ip4/127.0.0.1/tcp/{}", port / 2 + 1)));
        let kept = dial_filter.filter(many);
        assert_eq!(kept.len(), ADDRESSES_PER_PEER_MAX);
        assert!(!kept.contains(&at("/ip4/127.0.0.1/tcp/1")));
    }

    #[test]
    fn quic_is_dropped_only_where_there_is_tcp() {
        let all = [
            "/ip4/8.8.8.8/udp/1/quic-v1",
            "/ip4/8.8.8.8/tcp/1",
            "/ip6/2a00::1/udp/1/quic-v1",
        ]
        .map(at);
        let mut kept = all.to_vec();
        prefer_tcp(&mut kept);
        assert_eq!(kept, all[1..]);
    }

    #[test]
    fn a_trailing_peer_id_is_split_off() {
        let peer = PeerId::random();
        let (address, name) = split_peer(at("/ip4/1.2.3.4/tcp/5").with(Protocol::P2p(peer)));
        assert_eq!((address, name), (at("/ip4/1.2.3.4/tcp/5"), Some(peer)));
        assert_eq!(
            split_peer(at("/ip4/1.2.3.4/tcp/5")),
            (at("/ip4/1.2.3.4/tcp/5"), None)
        );
    }
}
