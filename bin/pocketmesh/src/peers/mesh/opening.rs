//! Where the peers of a mesh listen that other machines may join.

use std::net::{IpAddr, Ipv4Addr};

/// The addresses of an open testnet. They stay the same from start to start.
#[derive(Debug, Clone)]
pub struct Opening {
    /// The name or the address by which others reach this machine, if the person has given one.
    pub host: Option<String>,
    /// The public addresses of this name, behind which a router may translate.
    pub ips: Vec<Ipv4Addr>,
    /// The port of the first peer. The others follow it.
    pub port: u16,
    /// Peers of the same testnet on other machines.
    pub bootstrap: Vec<String>,
}

impl Opening {
    /// The port of a peer.
    pub fn port_of(&self, index: usize) -> u16 {
        self.port.saturating_add(index as u16)
    }

    /// The addresses at which a peer listens.
    pub fn listens(&self, index: usize) -> Vec<String> {
        let port = self.port_of(index);
        let of_host = |host| {
            [
                format!("{host}/tcp/{port}"),
                format!("{host}/udp/{port}/quic-v1"),
            ]
        };
        ["/ip4/0.0.0.0", "/ip6/::"]
            .into_iter()
            .flat_map(of_host)
            .collect()
    }

    /// The address of a peer under the host's name.
    pub fn named_address(&self, index: usize) -> Option<String> {
        let host = self.host.as_ref()?;
        let kind = match host.parse() {
            Ok(IpAddr::V4(_)) => "ip4",
            Ok(IpAddr::V6(_)) => "ip6",
            Err(_) => "dns",
        };
        Some(format!("/{kind}/{host}/tcp/{}", self.port_of(index)))
    }

    /// The value of a peer's setting `announce`. In an open mesh, peers pass on no names.
    pub fn announced(&self, index: usize) -> Option<String> {
        let port = self.port_of(index);
        let named = format!("{}:{port}", self.host.as_ref()?);
        let numeric = self.ips.iter().map(|ip| format!("{ip}:{port}"));
        let all = [named].into_iter().chain(numeric);
        Some(serde_json::Value::from_iter(all).to_string())
    }
}
