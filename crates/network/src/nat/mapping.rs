//! Asks the router to forward our ports, by UPnP and by PCP or NAT-PMP. specs/protocol/nat.md §2.

use crate::{
    address::{Socket, Transport},
    discovery::backoff,
};
use crab_nat::{InternetProtocol, PortMapping, PortMappingOptions, PortMappingType, natpmp};
use futures::{
    StreamExt,
    stream::{self, BoxStream, SelectAll},
};
use igd_next::{
    AddPortError, PortMappingProtocol, SearchOptions,
    aio::{
        Gateway,
        tokio::{Tokio, search_gateway},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::{IpAddr, Ipv4Addr},
    num::NonZeroU16,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Each renewal also shows a new address, and brings back what a restart of the router has lost.
const RENEW_EVERY: Duration = Duration::from_secs(30);
/// The same for a frugal device, and the longest pause for a router that does not answer.
const RENEW_SELDOM: Duration = Duration::from_secs(900);
/// How long a mapping outlasts its last renewal, in seconds.
const LIFE_S: u32 = 3600;
const ROUND_WITHIN: Duration = Duration::from_secs(10);

/// What the router forwards to us.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Forwarding {
    /// Its outer address, which is private if it is behind another router.
    pub(crate) ip: IpAddr,
    ports: BTreeSet<(Transport, u16)>,
}

impl Forwarding {
    pub(crate) fn sockets(&self) -> impl Iterator<Item = Socket> {
        let ip = self.ip;
        self.ports.iter().map(move |&(transport, port)| Socket {
            transport,
            ip,
            port,
        })
    }
}

/// Yields the router's answer to each renewal, for as long as it is polled.
pub(crate) type Mappings = SelectAll<BoxStream<'static, Option<Forwarding>>>;

/// Keeps a mapping to each of `sockets`.
pub(crate) fn keep(sockets: Vec<Socket>, is_frugal: bool) -> Mappings {
    let client = Client {
        sockets,
        is_frugal,
        ..Client::default()
    };
    let rounds = stream::unfold(client, |mut client| async {
        Some((client.round().await, client))
    });
    stream::select_all([rounds.boxed()])
}

#[derive(Default)]
struct Client {
    sockets: Vec<Socket>,
    is_frugal: bool,
    pause: Duration,
    failures: u32,
    /// Kept because a PCP renewal must repeat the nonce of the first request.
    held: BTreeMap<Socket, PortMapping>,
    upnp: Option<Gateway<Tokio>>,
}

impl Client {
    async fn round(&mut self) -> Option<Forwarding> {
        sleep(self.pause).await;
        let answer = timeout(ROUND_WITHIN, self.ask()).await.ok().flatten();
        self.pause = match answer {
            Some(_) if self.is_frugal => RENEW_SELDOM,
            None if self.is_frugal => 4 * RENEW_SELDOM,
            Some(_) => RENEW_EVERY,
            // After a power cut, the router may need minutes longer than this device.
            None => backoff(RENEW_EVERY, self.failures / 8, RENEW_SELDOM),
        };
        self.failures = if answer.is_some() {
            0
        } else {
            self.failures + 1
        };
        answer
    }

    async fn ask(&mut self) -> Option<Forwarding> {
        let by_upnp = by_upnp(&self.sockets, &mut self.upnp);
        let by_pcp = by_pcp(&self.sockets, &mut self.held);
        // A router with both may refuse one the port that it has given to the other.
        let delayed = async {
            sleep(Duration::from_millis(500)).await;
            by_upnp.await
        };
        tokio::select! {
            Some(answer) = by_pcp => Some(answer),
            Some(answer) = delayed => Some(answer),
            else => None,
        }
    }
}

/// Many routers tell their address even if they forward nothing.
async fn by_upnp(sockets: &[Socket], known: &mut Option<Gateway<Tokio>>) -> Option<Forwarding> {
    let gateway = match known.take() {
        Some(gateway) => gateway,
        None => search_gateway(SearchOptions::default()).await.ok()?,
    };
    let ip = gateway.get_external_ip().await.ok()?;
    let mut ports = BTreeSet::new();
    for own in sockets {
        let protocol = match own.transport {
            Transport::Tcp => PortMappingProtocol::TCP,
            Transport::Quic => PortMappingProtocol::UDP,
        };
        let add = |life| {
            gateway.add_port(
                protocol,
                own.port,
                (own.ip, own.port).into(),
                life,
                "pocketmesh",
            )
        };
        let added = match add(LIFE_S).await {
            Err(AddPortError::OnlyPermanentLeasesSupported) => add(0).await,
            added => added,
        };
        ports.extend(added.ok().map(|()| (own.transport, own.port)));
    }
    *known = Some(gateway);
    Some(Forwarding { ip, ports })
}

async fn by_pcp(
    sockets: &[Socket],
    held: &mut BTreeMap<Socket, PortMapping>,
) -> Option<Forwarding> {
    let router = router(&fs::read_to_string("/proc/net/route").ok()?)?;
    let mut ports = BTreeSet::new();
    for &own in sockets {
        let is_renewed = match held.get_mut(&own) {
            Some(mapping) => mapping.renew().await.is_ok(),
            None => false,
        };
        if !is_renewed {
            held.insert(own, map(router, own).await?);
        }
        ports.insert((own.transport, held[&own].external_port().get()));
    }
    let ip = match held.values().next()?.mapping_type() {
        PortMappingType::Pcp { external_ip, .. } => external_ip.to_canonical(),
        PortMappingType::NatPmp => natpmp::external_address(router.into(), None)
            .await
            .ok()?
            .into(),
    };
    Some(Forwarding { ip, ports })
}

async fn map(router: Ipv4Addr, own: Socket) -> Option<PortMapping> {
    let protocol = match own.transport {
        Transport::Tcp => InternetProtocol::Tcp,
        Transport::Quic => InternetProtocol::Udp,
    };
    let port = NonZeroU16::new(own.port)?;
    let options = PortMappingOptions {
        external_port: Some(port),
        lifetime_seconds: Some(LIFE_S),
        ..PortMappingOptions::default()
    };
    let mapping = match PortMapping::new(router.into(), own.ip, protocol, port, options).await {
        Ok(mapping) => Ok(mapping),
        // After our restart, PCP misses the nonce of the mapping that is left. NAT-PMP has none.
        Err(_) => natpmp::port_mapping(router.into(), protocol, port, options).await,
    };
    mapping
        .inspect_err(|error| tracing::debug!(%error, "no port mapping"))
        .ok()
}

/// The gateway of the default route in the kernel's table. Source: route(8).
fn router(table: &str) -> Option<Ipv4Addr> {
    table.lines().find_map(|line| {
        let mut columns = line.split_whitespace();
        columns
            .nth(1)
            .filter(|destination| *destination == "00000000")?;
        Some(
            u32::from_str_radix(columns.next()?, 16)
                .ok()?
                .to_ne_bytes()
                .into(),
        )
    })
}
