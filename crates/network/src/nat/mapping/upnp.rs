//! Port mappings by UPnP's Internet Gateway Device.

use super::{Forwarding, Grant, LIFE};
use crate::address::{Socket, Transport};
use igd_next::{
    AddPortError, GetExternalIpError, PortMappingProtocol, RequestError, SearchOptions,
    aio::{
        Gateway, Provider,
        tokio::{Tokio, search_gateway},
    },
};
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
};

/// The ports that are tried if another device has ours. They lie above those that daemons choose.
const SPARE_PORTS: u16 = 8;
const SPARE_FROM: u16 = 32_768;
const SERVICE: &str = "urn:schemas-upnp-org:service:WANIPConnection:1";

#[derive(Default)]
pub(super) struct Upnp {
    gateway: Option<Gateway<Tokio>>,
    /// The router's outer address, while its mappings are in use.
    ip: Option<IpAddr>,
    /// The outer port of each socket.
    held: BTreeMap<Socket, u16>,
}

impl Upnp {
    /// Many routers tell their address even if they forward nothing.
    pub(super) async fn map(&mut self, sockets: &[Socket]) -> Option<Grant> {
        self.stop_checking();
        let (gateway, ip) = self.find(sockets.first()?).await?;
        // After a change from Wi-Fi to cable, our ports lead to the address that we have left.
        let stale = self.held.extract_if(.., |own, _| !sockets.contains(own));
        for (own, port) in Vec::from_iter(stale) {
            remove(&gateway, own, port).await;
        }
        let mut forwarding = Forwarding {
            ip: Some(ip),
            ..Forwarding::default()
        };
        for &own in sockets {
            match self.add(&gateway, own).await {
                Ok(port) => {
                    forwarding.sockets.insert(Socket { ip, port, ..own });
                }
                Err(error) => {
                    tracing::debug!(?own, %error, "UPnP maps no port");
                    self.held.remove(&own);
                }
            }
        }
        self.ip = Some(ip);
        Some(Grant {
            forwarding,
            life: LIFE,
        })
    }

    /// The router, and its outer address. After a restart, it may answer at another port.
    async fn find(&mut self, own: &Socket) -> Option<(Gateway<Tokio>, IpAddr)> {
        if let Some(gateway) = &self.gateway
            && pocketmesh_io::source_ip::towards(gateway.addr.ip()) == Some(own.ip)
            && let Some(ip) = outer_ip(gateway).await
        {
            return Some((gateway.clone(), ip));
        }
        self.gateway = None;
        let gateway = search_gateway(SearchOptions::default()).await.ok()?;
        let ip = outer_ip(&gateway).await?;
        Some((self.gateway.insert(gateway).clone(), ip))
    }

    /// Returns the outer port: the one that we hold, or our own, or a spare one.
    async fn add(&mut self, gateway: &Gateway<Tokio>, own: Socket) -> Result<u16, AddPortError> {
        let held = self.held.get(&own).copied();
        // The same after a restart, so that the members find us where they knew us.
        let spare = (0..SPARE_PORTS).map(|nth| SPARE_FROM + own.port % 16_384 + nth);
        for port in held.into_iter().chain([own.port]).chain(spare) {
            // The daemon may stop between the router's mapping and its answer.
            self.held.insert(own, port);
            let inner = (own.ip, own.port).into();
            let add = |life| gateway.add_port(protocol(own), port, inner, life, "pocketmesh");
            let added = match add(LIFE.as_secs() as u32).await {
                Err(AddPortError::OnlyPermanentLeasesSupported) => add(0).await,
                added => added,
            };
            match added {
                Err(AddPortError::PortInUse) => tracing::debug!(port, "the router's port is taken"),
                added => return added.map(|()| port),
            }
        }
        Err(AddPortError::PortInUse)
    }

    pub(super) fn stop_checking(&mut self) {
        self.ip = None;
    }

    pub(super) async fn is_intact(&self) -> bool {
        let Some((gateway, ip)) = self.gateway.as_ref().zip(self.ip) else {
            return true;
        };
        let is_there = match self.held.first_key_value() {
            Some((&own, &port)) => leads_to(gateway, own, port).await != Some(false),
            None => true,
        };
        is_there && outer_ip(gateway).await == Some(ip)
    }

    pub(super) async fn release(&mut self) {
        if let Some(gateway) = &self.gateway {
            for (own, port) in std::mem::take(&mut self.held) {
                remove(gateway, own, port).await;
            }
        }
    }
}

/// A router that is behind another one may answer without an address. That counts as 0.0.0.0.
async fn outer_ip(gateway: &Gateway<Tokio>) -> Option<IpAddr> {
    match gateway.get_external_ip().await {
        Err(GetExternalIpError::RequestError(RequestError::InvalidResponse(_))) => {
            Some(Ipv4Addr::UNSPECIFIED.into())
        }
        told => told.ok(),
    }
}

/// Leaves the mapping alone if it is another device's by now, or this is another router.
async fn remove(gateway: &Gateway<Tokio>, own: Socket, port: u16) {
    if leads_to(gateway, own, port).await != Some(false)
        && let Err(error) = gateway.remove_port(protocol(own), port).await
    {
        tracing::debug!(port, %error, "the router keeps a mapping until it expires");
    }
}

/// Whether the router forwards `port` to `own`. `None` if it does not say. `igd-next` lacks this
/// action. Source: WANIPConnection:1, §2.4.15.
async fn leads_to(gateway: &Gateway<Tokio>, own: Socket, port: u16) -> Option<bool> {
    let action = "GetSpecificPortMappingEntry";
    let body = format!(
        r#"<?xml version="1.0"?>
<s:Envelope s:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/" xmlns:s="http://schemas.xmlsoap.org/soap/envelope/">
<s:Body><u:{action} xmlns:u="{SERVICE}">
<NewRemoteHost></NewRemoteHost>
<NewExternalPort>{port}</NewExternalPort>
<NewProtocol>{}</NewProtocol>
</u:{action}></s:Body></s:Envelope>"#,
        protocol(own)
    );
    let header = format!("\"{SERVICE}#{action}\"");
    let answer = Tokio::send_async(&gateway.to_string(), &header, &body).await;
    let answer = answer.ok()?;
    match answer.contains("NewInternalClient") {
        true => Some(answer.contains(&format!(">{}<", own.ip))),
        // NoSuchEntryInArray
        false => answer.contains(">714<").then_some(false),
    }
}

fn protocol(own: Socket) -> PortMappingProtocol {
    match own.transport {
        Transport::Tcp => PortMappingProtocol::TCP,
        Transport::Quic => PortMappingProtocol::UDP,
    }
}
