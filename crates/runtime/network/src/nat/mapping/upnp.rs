//! Port mappings by UPnP's Internet Gateway Device.

mod services;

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
            && !ip.is_unspecified()
        {
            return Some((gateway.clone(), ip));
        }
        self.gateway = None;
        let (gateway, ip) = discover(SearchOptions::default()).await?;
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

/// The router's service that is connected, or else its first one. A router for DSL may list an idle
/// service before the one that has its line.
async fn discover(options: SearchOptions) -> Option<(Gateway<Tokio>, IpAddr)> {
    let first = search_gateway(options).await.ok()?;
    let told = outer_ip(&first).await;
    if told.is_none_or(|ip| ip.is_unspecified()) {
        for other in services::beside(&first).await {
            if let Some(ip) = outer_ip(&other).await.filter(|ip| !ip.is_unspecified()) {
                return Some((other, ip));
            }
        }
    }
    Some((first, told?))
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
    let service = &gateway.service_type;
    let body = format!(
        r#"<?xml version="1.0"?>
<s:Envelope s:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/" xmlns:s="http://schemas.xmlsoap.org/soap/envelope/">
<s:Body><u:{action} xmlns:u="{service}">
<NewRemoteHost></NewRemoteHost>
<NewExternalPort>{port}</NewExternalPort>
<NewProtocol>{}</NewProtocol>
</u:{action}></s:Body></s:Envelope>"#,
        protocol(own)
    );
    let header = format!("\"{service}#{action}\"");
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

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, UdpSocket},
    };

    const IP: &str = "urn:schemas-upnp-org:service:WANIPConnection:1";
    const PPP: &str = "urn:schemas-upnp-org:service:WANPPPConnection:1";
    const OUTER: &str = "11.0.0.7";
    const SCHEMA: &str = "<scpd><actionList><action><name>AddPortMapping</name><argumentList>\
        <argument><name>NewExternalPort</name><direction>in</direction></argument>\
        </argumentList></action></actionList></scpd>";

    /// What a router says that has its line on PPP, and checks the type of each request.
    fn answer(listed: &[&str], request: &str) -> String {
        let path = request.split(' ').nth(1).unwrap();
        let Some(nth) = path.strip_prefix("/control/") else {
            let services = listed.iter().enumerate().map(|(nth, kind)| {
                format!(
                    "<service><serviceType>{kind}</serviceType><SCPDURL>/schema</SCPDURL>\
                     <controlURL>/control/{nth}</controlURL></service>"
                )
            });
            let services = String::from_iter(services);
            return match path {
                "/schema" => SCHEMA.into(),
                _ => format!("<root><device><serviceList>{services}</serviceList></device></root>"),
            };
        };
        let kind = listed[nth.parse::<usize>().unwrap()];
        let asks = |action| request.contains(&format!("{kind}#{action}"));
        let body = if asks("GetExternalIPAddress") {
            let ip = if kind == PPP { OUTER } else { "" };
            format!(
                "<GetExternalIPAddressResponse><NewExternalIPAddress>{ip}</NewExternalIPAddress>\
                 </GetExternalIPAddressResponse>"
            )
        } else if kind == PPP && asks("AddPortMapping") {
            "<AddPortMappingResponse/>".into()
        } else if kind == PPP && asks("GetSpecificPortMappingEntry") {
            "<NewInternalClient>127.0.0.1</NewInternalClient>".into()
        } else {
            "<Fault/>".into()
        };
        format!("<Envelope><Body>{body}</Body></Envelope>")
    }

    /// Starts such a router on loopback. Returns the search that finds it.
    async fn router(listed: &'static [&'static str]) -> SearchOptions {
        let search = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let web = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut options = SearchOptions::default();
        options.broadcast_address = search.local_addr().unwrap();
        options.allowed_gateway_ips = vec![Ipv4Addr::LOCALHOST.into()];
        tokio::spawn(async move {
            let (_, asker) = search.recv_from(&mut [0; 1500]).await.unwrap();
            let address = web.local_addr().unwrap();
            let found = format!("HTTP/1.1 200 OK\r\nLOCATION: http://{address}/root\r\n\r\n");
            search.send_to(found.as_bytes(), asker).await.unwrap();
            loop {
                let (mut stream, _) = web.accept().await.unwrap();
                let mut request = String::new();
                while !request.ends_with(match request.starts_with("GET") {
                    true => "\r\n\r\n",
                    false => "</s:Envelope>",
                }) {
                    request.push(stream.read_u8().await.unwrap().into());
                }
                let body = answer(listed, &request);
                let length = body.len();
                let reply = format!("HTTP/1.0 200 OK\r\nContent-Length: {length}\r\n\r\n{body}");
                stream.write_all(reply.as_bytes()).await.unwrap();
            }
        });
        options
    }

    #[tokio::test]
    async fn the_port_is_mapped_by_the_service_that_has_the_line() {
        let own = Socket::of(&"/ip4/127.0.0.1/tcp/4001".parse().unwrap()).unwrap();
        for listed in [&[PPP][..], &[IP, PPP]] {
            let (gateway, ip) = discover(router(listed).await).await.unwrap();
            assert_eq!(ip.to_string(), OUTER);
            assert_eq!(Upnp::default().add(&gateway, own).await.unwrap(), 4001);
            assert_eq!(leads_to(&gateway, own, 4001).await, Some(true));
        }
        let (_, ip) = discover(router(&[IP]).await).await.unwrap();
        assert!(ip.is_unspecified());
    }
}
