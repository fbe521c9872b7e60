//! Asks the router to forward our ports, by UPnP and by PCP or NAT-PMP. specs/nat.md §2.

use crate::address::{Socket, Transport};
use crab_nat::{InternetProtocol, PortMapping, PortMappingOptions};
use futures::{
    StreamExt,
    stream::{self, BoxStream, SelectAll},
};
use libp2p::{
    core::transport::ListenerId,
    swarm::{FromSwarm, NetworkBehaviour, NewListenAddr, ToSwarm},
    upnp,
};
use std::{fs, future::ready, net::Ipv4Addr, num::NonZeroU16, time::Duration};
use tokio::time::sleep;

/// A mapping is not renewed sooner, whatever lifetime the router grants.
const RENEWAL_MIN: Duration = Duration::from_secs(30);

/// Yields each outer port that the router has agreed to forward. The mappings are renewed for as
/// long as the stream is polled.
pub(crate) type Mappings = SelectAll<Ports>;
type Ports = BoxStream<'static, (Transport, u16)>;

/// Asks for a mapping to each of `sockets`.
pub(crate) fn request(sockets: &[Socket]) -> Mappings {
    let by_pcp = sockets.iter().copied().map(by_pcp);
    stream::select_all(by_pcp.chain([by_upnp(sockets)]))
}

/// libp2p's UPnP looks for a router only once. So it runs outside the swarm, and is replaced when
/// the network changes.
fn by_upnp(sockets: &[Socket]) -> Ports {
    let mut upnp = upnp::tokio::Behaviour::default();
    for &socket in sockets {
        upnp.on_swarm_event(FromSwarm::NewListenAddr(NewListenAddr {
            listener_id: ListenerId::next(),
            addr: &socket.into(),
        }));
    }
    let actions = stream::poll_fn(move |cx| upnp.poll(cx).map(Some));
    let mapped = actions.filter_map(|action| match action {
        ToSwarm::ExternalAddrConfirmed(address) => ready(Socket::of(&address)),
        _ => ready(None),
    });
    mapped.map(|outer| (outer.transport, outer.port)).boxed()
}

fn by_pcp(socket: Socket) -> Ports {
    let next = move |held: Option<PortMapping>| async move {
        let mapping = match held {
            Some(mut mapping) => {
                let lifetime = Duration::from_secs(mapping.lifetime().into());
                sleep(RENEWAL_MIN.max(lifetime / 2)).await;
                mapping.renew().await.ok()?;
                mapping
            }
            None => map(socket).await?,
        };
        Some((
            (socket.transport, mapping.external_port().get()),
            Some(mapping),
        ))
    };
    stream::unfold(None, next).boxed()
}

async fn map(socket: Socket) -> Option<PortMapping> {
    let router = router(&fs::read_to_string("/proc/net/route").ok()?)?;
    let protocol = match socket.transport {
        Transport::Tcp => InternetProtocol::Tcp,
        Transport::Quic => InternetProtocol::Udp,
    };
    let port = NonZeroU16::new(socket.port)?;
    let options = PortMappingOptions {
        external_port: Some(port),
        ..PortMappingOptions::default()
    };
    let mapping = PortMapping::new(router.into(), socket.ip, protocol, port, options).await;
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
