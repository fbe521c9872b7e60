//! The networks that this device reaches without a router. specs/protocol/exit.md §2.
//!
//! The kernel is asked anew for each connection, so the answer is never stale. Netlink shows all
//! routing tables, whereas `/proc/net/route` has only the main one, and Android hides it.

#[cfg(target_os = "linux")]
pub use netlink::networks;

/// An exit that does not know its own network goes nowhere.
#[cfg(not(target_os = "linux"))]
pub async fn networks() -> std::io::Result<Vec<ipnet::IpNet>> {
    Err(std::io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
mod netlink {
    use futures::TryStreamExt;
    use ipnet::IpNet;
    use rtnetlink::{
        Handle,
        packet_route::{
            AddressFamily,
            address::AddressAttribute,
            route::{
                RouteAddress, RouteAttribute, RouteFlags, RouteMessage, RouteNextHopAttribute,
                RouteType, RouteVia,
            },
        },
    };
    use std::{io, net::IpAddr, pin::pin};

    /// A wider route without a gateway leads to the internet, as those of PPP, VPNs and mobile data do.
    const IPV4_PREFIX_MIN: u8 = 8;
    const IPV6_PREFIX_MIN: u8 = 16;

    /// The subnets of all interfaces, the routes without a gateway, and the gateways themselves.
    pub async fn networks() -> io::Result<Vec<IpNet>> {
        let (connection, handle, _unsolicited) = rtnetlink::new_connection()?;
        tokio::select! {
            biased;
            ended = connection => Err(ended.map_or_else(io::Error::other, |()| io::ErrorKind::UnexpectedEof.into())),
            networks = dump(&handle) => networks.map_err(io::Error::other),
        }
    }

    async fn dump(handle: &Handle) -> Result<Vec<IpNet>, rtnetlink::Error> {
        let mut networks = Vec::new();
        let mut addresses = pin!(handle.address().dump().execute());
        while let Some(address) = addresses.try_next().await? {
            for attribute in address.attributes {
                if let AddressAttribute::Address(ip) | AddressAttribute::Local(ip) = attribute {
                    networks.extend(IpNet::new(ip, address.header.prefix_len));
                }
            }
        }
        // A socket that fails ends its answers without an error, and every device has an address.
        if networks.is_empty() {
            return Err(rtnetlink::Error::RequestFailed);
        }
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut routes = pin!(handle.route().dump().match_family(family).execute());
            while let Some(route) = routes.try_next().await? {
                networks.extend(neighbours(&route));
            }
        }
        Ok(networks)
    }

    /// For each path of a route: its gateway, or else the route's own destination.
    fn neighbours(route: &RouteMessage) -> Vec<IpNet> {
        // Old kernels also list each host that they have lately sent to.
        let is_cached = route.header.flags.contains(RouteFlags::Cloned);
        if is_cached || !matches!(route.header.kind, RouteType::Unicast | RouteType::Local) {
            return Vec::new();
        }
        let mut gateways = vec![None];
        let mut destination = None;
        for attribute in &route.attributes {
            match attribute {
                RouteAttribute::MultiPath(hops) => {
                    let hops = hops
                        .iter()
                        .map(|hop| hop.attributes.iter().find_map(gateway_of_hop));
                    gateways = hops.collect();
                }
                RouteAttribute::Gateway(address) => gateways = vec![gateway(address)],
                RouteAttribute::Via(address) => gateways = vec![via(address)],
                RouteAttribute::Destination(address) => {
                    destination = subnet(address, route.header.destination_prefix_length);
                }
                _ => {}
            }
        }
        gateways
            .into_iter()
            .filter_map(|gateway| gateway.or(destination))
            .collect()
    }

    fn subnet(address: &RouteAddress, prefix_len: u8) -> Option<IpNet> {
        let ip = match *address {
            RouteAddress::Inet(ip) if prefix_len >= IPV4_PREFIX_MIN => IpAddr::V4(ip),
            RouteAddress::Inet6(ip) if prefix_len >= IPV6_PREFIX_MIN => IpAddr::V6(ip),
            _ => return None,
        };
        IpNet::new(ip, prefix_len).ok()
    }

    fn gateway_of_hop(attribute: &RouteNextHopAttribute) -> Option<IpNet> {
        match attribute {
            RouteNextHopAttribute::Gateway(address) => gateway(address),
            RouteNextHopAttribute::Via(address) => via(address),
            _ => None,
        }
    }

    fn gateway(address: &RouteAddress) -> Option<IpNet> {
        match *address {
            RouteAddress::Inet(ip) => Some(IpAddr::V4(ip).into()),
            RouteAddress::Inet6(ip) => Some(IpAddr::V6(ip).into()),
            _ => None,
        }
    }

    /// A gateway of another family than its route.
    fn via(address: &RouteVia) -> Option<IpNet> {
        match *address {
            RouteVia::Inet(ip) => Some(IpAddr::V4(ip).into()),
            RouteVia::Inet6(ip) => Some(IpAddr::V6(ip).into()),
            _ => None,
        }
    }
}
