//! The lines with which other machines join an open testnet.

use crate::peers::mesh::{Mesh, Opening};
use pocketmesh_api::mesh::Scope;
use pocketmesh_cli::{outcome::Error, ui::qr};
use pocketmesh_home::address::scope;
use pocketmesh_io::source_ip;
use std::{io::IsTerminal, net::IpAddr};

/// The peers whose addresses are printed. With two, a newcomer does not depend on the first.
const ADDRESSES: usize = 2;

/// Where others find a testnet.
#[derive(Debug)]
pub struct Invitation {
    /// As in `/ip4/203.0.113.7`: a name, or at most one address of each family. Never empty.
    hosts: Vec<String>,
    ports: std::ops::RangeInclusive<u16>,
    /// The value of `join --chain`, if the testnet has a chain.
    pub chain: Option<String>,
}

impl Invitation {
    /// Without a host name, takes the addresses of this machine.
    pub fn new(opening: &Opening, mesh: &Mesh) -> Result<Self, Error> {
        let hosts = match opening.named_address(0) {
            Some(address) => vec![host_of(&address)],
            None => own_hosts(&mesh.peers()[0].listens, &source_ip::on_default_routes()),
        };
        if hosts.is_empty() {
            return Err(Error::failed(
                "this machine has no network address: connect it, or leave out --open",
            ));
        }
        Ok(Self {
            hosts,
            ports: opening.port_of(0)..=opening.port_of(mesh.peers().len() - 1),
            chain: None,
        })
    }

    /// The host that reaches furthest, as a URL names it.
    pub fn url_host(&self) -> String {
        let host = self.hosts.iter().min_by_key(|it| scope(it));
        let host = host.map_or("", String::as_str);
        match host.strip_prefix("/ip6/") {
            Some(ip) => format!("[{ip}]"),
            None => host.rsplit('/').next().unwrap_or_default().into(),
        }
    }

    /// The bootstrap addresses.
    pub fn addresses(&self) -> Vec<String> {
        let of_host = |host| {
            let ports = self.ports.clone().take(ADDRESSES);
            ports.map(move |port| format!("{host}/tcp/{port}"))
        };
        self.hosts.iter().flat_map(of_host).collect()
    }

    /// The command for a newcomer.
    pub fn line(&self) -> String {
        let chain = self.chain.as_ref().map(|it| format!(" --chain {it}"));
        let addresses = self.addresses().join(" ");
        format!("pocketmesh join {addresses}{}", chain.unwrap_or_default())
    }

    pub fn text(&self) -> Result<String, Error> {
        let line = self.line();
        let picture = if std::io::stdout().is_terminal() {
            qr::picture(&line)? + "\n"
        } else {
            String::new()
        };
        Ok(format!(
            "{picture}{}. On a laptop, or in Termux:\n  {line}\nthen see the mesh work:\n  \
             pocketmesh testnet try",
            self.who_can_join()
        ))
    }

    fn who_can_join(&self) -> String {
        let ports = format!("the ports {} to {}", self.ports.start(), self.ports.end());
        let reaches = format!("who reaches {ports}, over TCP and UDP, can join");
        let forward = format!("forward {ports}, and use `--open HOST`");
        let mut hosts = self.hosts.iter();
        match hosts.find(|it| scope(it) == Scope::Internet) {
            None => format!("for the internet, {forward}.\ndevices on your local network can join"),
            Some(host) if !host.starts_with("/ip6") => format!("anybody {reaches}"),
            Some(_) if self.hosts.len() == 1 => format!("anybody with IPv6 {reaches}"),
            Some(_) => format!(
                "for devices without IPv6, {forward}.\nanybody on your local network or with IPv6 \
                 {reaches}"
            ),
        }
    }
}

/// The hosts of the default routes, because bridges of containers have addresses too. In a network
/// without a router, it is the one that reaches furthest.
fn own_hosts(listens: &[String], routes: &[IpAddr]) -> Vec<String> {
    let mut listened = Vec::from_iter(listens.iter().map(|it| host_of(it)));
    listened.retain(|it| scope(it) != Scope::Machine && !it.starts_with("/ip6/fe80:"));
    let routed = routes.iter().map(|ip| match ip {
        IpAddr::V4(ip) => format!("/ip4/{ip}"),
        IpAddr::V6(ip) => format!("/ip6/{ip}"),
    });
    let routed = Vec::from_iter(routed.filter(|it| listened.contains(it)));
    if !routed.is_empty() {
        return routed;
    }
    let reach = |it: &String| (scope(it), it.starts_with("/ip6"));
    Vec::from_iter(listened.into_iter().min_by_key(reach))
}

/// `/ip4/203.0.113.7` of `/ip4/203.0.113.7/tcp/21001`.
fn host_of(address: &str) -> String {
    Vec::from_iter(address.split('/').take(3)).join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOCKER: &str = "/ip4/172.17.0.1";
    const WIFI: &str = "/ip4/192.168.1.20";
    const CLOUD: &str = "/ip4/9.9.9.9";
    const GLOBAL: &str = "/ip6/2a00::2";

    fn hosts(listened: &[&str], routes: &[&str]) -> Vec<String> {
        let listens = listened.iter().map(|it| format!("{it}/tcp/21001"));
        let routes = routes.iter().map(|it| it[5..].parse().expect("an address"));
        own_hosts(&Vec::from_iter(listens), &Vec::from_iter(routes))
    }

    #[test]
    fn the_line_has_the_default_route_of_each_family() {
        let (link, machine) = ("/ip6/fe80::2", "/ip4/127.0.0.1");
        let all = [machine, link, DOCKER, GLOBAL, WIFI];
        assert_eq!(hosts(&all, &[WIFI, GLOBAL]), [WIFI, GLOBAL]);
        assert_eq!(hosts(&all, &[WIFI, link]), [WIFI]);
        assert_eq!(hosts(&[machine, link, WIFI], &[]), [WIFI]);
        assert!(hosts(&[machine, link], &[]).is_empty());
    }

    #[test]
    fn the_text_says_who_can_join() {
        for (hosts, who, has_advice) in [
            (&[CLOUD, GLOBAL][..], "anybody who", false),
            (&["/dns/example.org"], "anybody who", false),
            (&[GLOBAL], "anybody with IPv6 who", false),
            (&[WIFI, GLOBAL], "local network or with IPv6", true),
            (&[WIFI], "devices on your local network can", true),
        ] {
            let invitation = Invitation {
                hosts: hosts.iter().map(ToString::to_string).collect(),
                ports: 21001..=21005,
                chain: None,
            };
            let text = invitation.who_can_join();
            assert!(text.contains(who), "{text}");
            assert_eq!(text.contains("--open HOST"), has_advice, "{text}");
        }
    }
}
