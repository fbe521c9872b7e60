//! Port mappings by PCP (RFC 6887) or NAT-PMP (RFC 6886), and holes in a firewall of IPv6 by PCP.
//!
//! `crab_nat` maps the ports. It cannot send from a chosen address, as a router of IPv6 demands,
//! and it cannot ask for the epoch alone. So those two requests are written here.

use super::{Forwarding, Grant, LIFE};
use crate::address::{Socket, Transport};
use crab_nat::{
    GATEWAY_PORT, InternetProtocol, PortMapping, PortMappingOptions, PortMappingType, natpmp,
};
use futures::future::join_all;
use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    num::NonZeroU16,
    time::{Duration, Instant},
};
use tokio::{net::UdpSocket, time::timeout};

const VERSION: u8 = 2;
const ANNOUNCE: u8 = 0;
const MAP: u8 = 1;
/// The bit of the opcode that marks a response.
const RESPONSE: u8 = 0x80;
/// How long each attempt waits. The router is next door.
const ATTEMPTS: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(750)];
/// The same for opening a pinhole. Source: RFC 6887 §8.1.1. miniupnpd loses the nonce of a pinhole
/// that is asked for twice, and then refuses to close it.
const PATIENT_ATTEMPTS: [Duration; 2] = [Duration::from_secs(3), Duration::from_millis(500)];
/// Both sides count whole seconds.
const ROUNDING_SECONDS: u64 = 2;

pub(super) struct Pcp {
    pub(super) ports: Ports,
    pub(super) pinholes: Pinholes,
}

impl Pcp {
    pub(super) fn new(secret: [u8; 32]) -> Self {
        Self {
            ports: Ports::default(),
            pinholes: Pinholes {
                nonce: std::array::from_fn(|at| secret[at]),
                held: BTreeMap::new(),
                epoch: None,
            },
        }
    }

    pub(super) async fn is_intact(&self) -> bool {
        let mut is_intact = self.ports.has_same_address().await;
        for epoch in [self.ports.epoch, self.pinholes.epoch].iter().flatten() {
            is_intact &= epoch.goes_on().await;
        }
        is_intact
    }

    pub(super) async fn release(&mut self) {
        tokio::join!(self.ports.release(), self.pinholes.close());
    }
}

/// The mappings of IPv4.
#[derive(Default)]
pub(super) struct Ports {
    /// Kept because a renewal must repeat the nonce of the first request.
    held: BTreeMap<Socket, PortMapping>,
    /// `None` unless the mappings are in use.
    epoch: Option<Epoch>,
    /// The outer address, if the router speaks NAT-PMP, whose epoch goes on when that changes.
    told: Option<(Ipv4Addr, Ipv4Addr)>,
}

impl Ports {
    pub(super) async fn map(&mut self, sockets: &[Socket]) -> Option<Grant> {
        self.stop_checking();
        // Only the address that a mapping leads to can end it.
        self.held.retain(|own, _| sockets.contains(own));
        let router = ipv4_router(&fs::read_to_string("/proc/net/route").ok()?)?;
        for &own in sockets {
            let is_renewed = match self.held.get_mut(&own) {
                Some(mapping) => mapping.renew().await.is_ok(),
                None => false,
            };
            if !is_renewed {
                self.held.insert(own, map(router, own).await?);
            }
        }
        let (own, first) = self.held.first_key_value()?;
        let ip = match first.mapping_type() {
            PortMappingType::Pcp { external_ip, .. } => external_ip.to_canonical(),
            PortMappingType::NatPmp => {
                let ip = natpmp::external_address(router.into(), None).await.ok()?;
                self.told = Some((router, ip));
                ip.into()
            }
        };
        let path = (own.ip, (router, GATEWAY_PORT).into());
        self.epoch = Some(Epoch::new(path, first.gateway_epoch()));
        let outer = |(&own, mapping): (&Socket, &PortMapping)| Socket {
            ip,
            port: mapping.external_port().get(),
            ..own
        };
        let life = self.held.values().map(PortMapping::lifetime).min()?;
        Some(Grant {
            forwarding: Forwarding {
                ip: Some(ip),
                sockets: self.held.iter().map(outer).collect(),
            },
            life: Duration::from_secs(life.into()).min(LIFE),
        })
    }

    pub(super) fn stop_checking(&mut self) {
        self.epoch = None;
        self.told = None;
    }

    async fn has_same_address(&self) -> bool {
        match self.told {
            Some((router, ip)) => {
                natpmp::external_address(router.into(), None).await.ok() == Some(ip)
            }
            None => true,
        }
    }

    async fn release(&mut self) {
        let held = std::mem::take(&mut self.held).into_values();
        for dropped in join_all(held.map(PortMapping::try_drop)).await {
            if let Err((error, _)) = dropped {
                tracing::debug!(%error, "the router keeps a mapping until it expires");
            }
        }
    }
}

/// If another device has the port, the router chooses a free one.
async fn map(router: Ipv4Addr, own: Socket) -> Option<PortMapping> {
    let protocol = match own.transport {
        Transport::Tcp => InternetProtocol::Tcp,
        Transport::Quic => InternetProtocol::Udp,
    };
    let port = NonZeroU16::new(own.port)?;
    let options = PortMappingOptions {
        external_port: Some(port),
        lifetime_seconds: Some(LIFE.as_secs() as u32),
        ..PortMappingOptions::default()
    };
    let mapping = match PortMapping::new(router.into(), own.ip, protocol, port, options).await {
        Ok(mapping) => Ok(mapping),
        // After our crash, PCP misses the nonce of the mapping that is left. NAT-PMP has none.
        Err(_) => natpmp::port_mapping(router.into(), protocol, port, options).await,
    };
    mapping
        .inspect_err(|error| tracing::debug!(%error, "no port mapping"))
        .ok()
}

/// The holes in a firewall of IPv6.
pub(super) struct Pinholes {
    nonce: [u8; 12],
    held: BTreeMap<Socket, Path>,
    epoch: Option<Epoch>,
}

impl Pinholes {
    pub(super) async fn open(&mut self, sockets: &[Socket]) -> Option<Grant> {
        // The others stay, because the daemon may stop in the middle of their renewal.
        self.held.retain(|own, _| sockets.contains(own));
        self.epoch = None;
        let mut forwarding = Forwarding::default();
        let mut life = LIFE;
        for &own in sockets {
            let path = (own.ip, ipv6_router(own.ip)?);
            // A slow router opens the hole although its answer comes too late.
            self.held.insert(own, path);
            let response = exchange(path, &self.request(own, LIFE), PATIENT_ATTEMPTS).await?;
            let [VERSION, _, _, 0, ..] = response[..] else {
                tracing::debug!(result = response[3], "the router opens no pinhole");
                continue;
            };
            life = life.min(Duration::from_secs(number_at(&response, 4)?.into()));
            self.epoch = Some(Epoch::new(path, number_at(&response, 8)?));
            forwarding.sockets.insert(own);
        }
        self.epoch.map(|_| Grant { forwarding, life })
    }

    /// All at once, because the daemon does not wait long for a slow router.
    async fn close(&self) {
        let mut closing = Vec::new();
        for (&own, &path) in &self.held {
            let request = self.request(own, Duration::ZERO);
            closing.push(async move { exchange(path, &request, ATTEMPTS).await });
        }
        join_all(closing).await;
    }

    /// Source: RFC 6887 §11.1.
    fn request(&self, own: Socket, life: Duration) -> Vec<u8> {
        let protocol = match own.transport {
            Transport::Tcp => 6,
            Transport::Quic => 17,
        };
        let port = own.port.to_be_bytes();
        let header = header(MAP, life, own.ip);
        let ip = in_ipv6(own.ip).octets();
        [
            &header[..],
            &self.nonce,
            &[protocol, 0, 0, 0],
            &port,
            &port,
            &ip,
        ]
        .concat()
    }
}

/// Our address, and that of the router.
type Path = (IpAddr, SocketAddr);

/// For how long the router has kept its mappings. It starts again when they are lost.
#[derive(Clone, Copy)]
struct Epoch {
    path: Path,
    seconds: u32,
    read: Instant,
}

impl Epoch {
    fn new(path: Path, seconds: u32) -> Self {
        Self {
            path,
            seconds,
            read: Instant::now(),
        }
    }

    /// A router with NAT-PMP alone names its epoch in its refusal.
    async fn goes_on(&self) -> bool {
        let least = least_epoch(self.seconds, self.read.elapsed());
        let request = header(ANNOUNCE, Duration::ZERO, self.path.0);
        let response = exchange(self.path, &request, ATTEMPTS).await;
        let now = response.and_then(|it| number_at(&it, if it[0] == VERSION { 8 } else { 4 }));
        now.is_some_and(|now| u64::from(now) >= least)
    }
}

/// The epoch which shows that a router has not restarted since it stated `before`.
///
/// RFC 6886 §3.6 allows for a slow clock. That slack alone would hide the restart of a router that
/// had only just started, as after a power cut. So the epoch must also exceed the time since.
fn least_epoch(before: u32, passed: Duration) -> u64 {
    let passed = passed.as_secs();
    let by_rfc = (u64::from(before) + passed * 7 / 8).saturating_sub(ROUNDING_SECONDS);
    by_rfc.max(passed + ROUNDING_SECONDS + 1)
}

/// Source: RFC 6887 §7.1.
fn header(opcode: u8, life: Duration, own: IpAddr) -> Vec<u8> {
    let life = (life.as_secs() as u32).to_be_bytes();
    [&[VERSION, opcode, 0, 0], &life[..], &in_ipv6(own).octets()].concat()
}

/// Returns a response of at least eight bytes.
async fn exchange((own, router): Path, request: &[u8], attempts: [Duration; 2]) -> Option<Vec<u8>> {
    let socket = UdpSocket::bind((own, 0)).await.ok()?;
    socket.connect(router).await.ok()?;
    let mut buffer = [0; 64];
    for patience in attempts {
        socket.send(request).await.ok()?;
        if let Ok(received) = timeout(patience, socket.recv(&mut buffer)).await {
            let response = &buffer[..received.ok()?];
            let is_ours =
                response.len() >= 8 && (response[0] == 0 || response[1] == RESPONSE | request[1]);
            return is_ours.then(|| response.into());
        }
    }
    None
}

fn number_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn in_ipv6(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

/// The gateway of the default route in the kernel's table. Source: route(8).
fn ipv4_router(table: &str) -> Option<Ipv4Addr> {
    table.lines().find_map(|line| {
        let [_, "00000000", gateway, ..] = Vec::from_iter(line.split_whitespace())[..] else {
            return None;
        };
        Some(u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes().into())
    })
}

/// The gateway of the default route on the interface that has our address.
fn ipv6_router(own: IpAddr) -> Option<SocketAddr> {
    let address = |hex| u128::from_str_radix(hex, 16).ok().map(Ipv6Addr::from);
    let interfaces = fs::read_to_string("/proc/net/if_inet6").ok()?;
    let (index, name) = interfaces.lines().find_map(|line| {
        let [ip, index, .., name] = Vec::from_iter(line.split_whitespace())[..] else {
            return None;
        };
        let index = u32::from_str_radix(index, 16).ok()?;
        (address(ip)? == own).then_some((index, name))
    })?;
    let routes = fs::read_to_string("/proc/net/ipv6_route").ok()?;
    let gateway = routes.lines().find_map(|line| {
        let [_, "00", _, _, gateway, .., device] = Vec::from_iter(line.split_whitespace())[..]
        else {
            return None;
        };
        address(gateway).filter(|it| device == name && !it.is_unspecified())
    })?;
    Some(SocketAddrV6::new(gateway, GATEWAY_PORT, 0, index).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_restart_shows_and_a_router_that_runs_on_is_left_alone() {
        for before in [0, 2, 5, 60, 400, 100_000] {
            for passed in [0, 30, 240, 3600] {
                let least = least_epoch(before, Duration::from_secs(passed));
                let after_restart = passed + 1;
                assert!(after_restart < least, "{before} and {passed}");
                assert!(before < 5 || u64::from(before) + passed >= least);
            }
        }
    }
}
