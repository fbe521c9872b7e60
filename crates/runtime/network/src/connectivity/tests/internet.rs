//! Routers, and which packets they let through. It knows nothing of the code under test.

use crate::address::{Socket, Transport};
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::{Duration, Instant},
};

/// How long a router lets in an address that was dialled in vain. Linux's default.
const HOLE_LIFE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It keeps the port of a packet, and lets in whom its device has dialled.
    Ordinary,
    /// It also maps ports and opens pinholes on request.
    Mapping,
    /// One that maps ports, behind an ordinary one.
    Double,
    /// It changes each port, as a carrier's NAT and mobile data do.
    Strict,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line {
    Ipv4,
    Ipv6,
    Both,
}

/// A subnet with its way to the internet.
#[derive(Debug)]
pub struct Router {
    pub kind: Kind,
    pub line: Line,
    pub is_up: bool,
    /// Subnets of one site, or of one overlay, reach each other at their private addresses.
    pub site: Option<u8>,
    /// Its outer address and its prefix follow from this.
    lease: u16,
    /// By their outer side: the socket that each leads to, and its end.
    mappings: BTreeMap<Socket, (Socket, Instant)>,
    /// By the inner and the far end.
    holes: BTreeMap<(Socket, Socket), Instant>,
}

/// Where a device is plugged in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub router: usize,
    pub host: u8,
    pub port: u16,
}

#[derive(Debug, Default)]
pub struct Internet {
    pub routers: Vec<Router>,
    leases: u16,
}

impl Internet {
    pub fn add(&mut self, kind: Kind, line: Line) -> usize {
        self.leases += 1;
        self.routers.push(Router {
            kind,
            line,
            is_up: true,
            site: None,
            lease: self.leases,
            mappings: BTreeMap::new(),
            holes: BTreeMap::new(),
        });
        self.routers.len() - 1
    }

    pub fn restart(&mut self, router: usize) {
        self.routers[router].mappings.clear();
        self.routers[router].holes.clear();
    }

    /// The old address is nobody's afterwards.
    pub fn renumber(&mut self, router: usize) {
        self.leases += 1;
        self.routers[router].lease = self.leases;
        self.restart(router);
    }

    pub fn outer_ip(&self, router: usize) -> IpAddr {
        let [high, low] = self.routers[router].lease.to_be_bytes();
        Ipv4Addr::new(11, high, low, 2).into()
    }

    /// A device's addresses: its private one, and a public one of IPv6.
    pub fn ips(&self, place: Place) -> Vec<IpAddr> {
        let router = &self.routers[place.router];
        let ipv4 = Ipv4Addr::new(10, 0, place.router as u8, place.host);
        let ipv6 = Ipv6Addr::new(0x2a00, 0, router.lease, 1, 0, 0, 0, place.host.into());
        match router.line {
            Line::Ipv4 => vec![ipv4.into()],
            Line::Ipv6 => vec![ipv6.into()],
            Line::Both => vec![ipv4.into(), ipv6.into()],
        }
    }

    pub fn sockets(&self, place: Place) -> Vec<Socket> {
        let port = place.port;
        let both = |ip| {
            [Transport::Tcp, Transport::Quic].map(|transport| Socket {
                transport,
                ip,
                port,
            })
        };
        self.ips(place).into_iter().flat_map(both).collect()
    }

    /// Returns the outer side of the mapping.
    pub fn map(&mut self, router: usize, own: Socket, until: Instant) -> Socket {
        let ip = match self.routers[router].kind {
            _ if own.ip.is_ipv6() => own.ip,
            Kind::Double => Ipv4Addr::new(100, 64, 0, 2).into(),
            _ => self.outer_ip(router),
        };
        let mappings = &mut self.routers[router].mappings;
        let mut free = (own.port..).map(|port| Socket { ip, port, ..own });
        let outer = free.find(|it| mappings.get(it).is_none_or(|(inner, _)| *inner == own));
        let outer = outer.expect("a free port");
        mappings.insert(outer, (own, until));
        outer
    }

    pub fn is_mapped(&self, router: usize, outer: &Socket) -> bool {
        self.routers[router].mappings.contains_key(outer)
    }

    /// Sends a packet. Returns where it seems to come from, if it leaves the router.
    pub fn send(&mut self, from: Place, to: Socket, now: Instant) -> Option<Socket> {
        let mut own = self.sockets(from).into_iter();
        let own =
            own.find(|it| (it.transport, it.ip.is_ipv4()) == (to.transport, to.ip.is_ipv4()))?;
        let outer_ip = self.outer_ip(from.router);
        let router = &mut self.routers[from.router];
        if !to.is_public() {
            return Some(own);
        }
        if router.kind != Kind::Strict || own.ip.is_ipv6() {
            router.holes.retain(|_, at| now < *at + HOLE_LIFE);
            router.holes.insert((own, to), now);
        }
        let port = match router.kind {
            Kind::Strict => 40_000 + (to.port + router.lease) % 20_000,
            _ => own.port,
        };
        let translated = Socket {
            ip: outer_ip,
            port,
            ..own
        };
        Some(if own.ip.is_ipv6() { own } else { translated })
    }

    /// Whether a packet from `source` at `from`, which was sent to `to`, reaches the device at `place`.
    pub fn arrives(
        &self,
        from: Place,
        source: Socket,
        to: Socket,
        place: Place,
        now: Instant,
    ) -> bool {
        let [theirs, ours] = [from, place].map(|it| &self.routers[it.router]);
        let sockets = self.sockets(place);
        if from.router == place.router || !to.is_public() {
            return self.is_one_site(from, place) && sockets.contains(&to);
        }
        let is_mapped = ours
            .mappings
            .get(&to)
            .is_some_and(|(inner, until)| sockets.contains(inner) && now < *until);
        let has_hole = |own: &Socket| {
            let ip = if own.ip.is_ipv4() {
                self.outer_ip(place.router)
            } else {
                own.ip
            };
            let dialled = ours.holes.get(&(*own, source));
            Socket { ip, ..*own } == to && dialled.is_some_and(|at| now < *at + HOLE_LIFE)
        };
        let is_let_in =
            is_mapped || (to.transport == Transport::Quic && sockets.iter().any(has_hole));
        theirs.is_up && ours.is_up && is_let_in
    }

    fn is_one_site(&self, one: Place, other: Place) -> bool {
        let [a, b] = [one, other].map(|it| self.routers[it.router].site);
        one.router == other.router || (a.is_some() && a == b)
    }

    /// Whether any packets could connect two devices: the table "Routers" of the guide.
    pub fn allows(&self, one: Place, other: Place) -> bool {
        let [a, b] = [one, other].map(|it| &self.routers[it.router]);
        let has_ipv4 = a.line != Line::Ipv6 && b.line != Line::Ipv6;
        let has_ipv6 = a.line != Line::Ipv4 && b.line != Line::Ipv4;
        let is_open = a.kind == Kind::Mapping || b.kind == Kind::Mapping;
        let keep_ports = a.kind != Kind::Strict && b.kind != Kind::Strict;
        let is_online = a.is_up && b.is_up;
        one.router == other.router
            || (has_ipv4 && self.is_one_site(one, other))
            || (is_online && (has_ipv6 || (has_ipv4 && (is_open || keep_ports))))
    }
}
