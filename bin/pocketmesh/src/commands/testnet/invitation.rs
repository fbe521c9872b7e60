//! The lines with which other machines join an open testnet.

use super::downloads::Downloads;
use crate::commands::mesh::install_line::Installer;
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
    pub downloads: Option<Downloads>,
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
            downloads: None,
        })
    }

    /// The host that reaches furthest, as a URL names it.
    pub fn url_host(&self) -> String {
        let host = self.hosts.iter().min_by_key(|it| scope(it));
        in_url(host.map_or("", String::as_str))
    }

    /// The bootstrap addresses.
    pub fn addresses(&self) -> Vec<String> {
        let of_host = |host| {
            let ports = self.ports.clone().take(ADDRESSES);
            ports.map(move |port| format!("{host}/tcp/{port}"))
        };
        self.hosts.iter().flat_map(of_host).collect()
    }

    fn join_arguments(&self) -> Vec<String> {
        let chain = self
            .chain
            .iter()
            .flat_map(|it| ["--chain".into(), it.clone()]);
        self.addresses().into_iter().chain(chain).collect()
    }

    /// The command for a newcomer that has pocketmesh.
    pub fn line(&self) -> String {
        format!("pocketmesh join {}", self.join_arguments().join(" "))
    }

    fn installer(&self) -> Option<Installer> {
        let Downloads {
            port, site, sha256, ..
        } = self.downloads.as_ref()?;
        let link = |host: &String| format!("http://{}:{port}/{site}/", in_url(host));
        let links = self.hosts.iter().map(link).collect();
        Some(Installer::new(sha256.clone(), links))
    }

    /// The command that also installs pocketmesh, and runs a first job.
    pub fn install_line(&self) -> Option<String> {
        Some(self.installer()?.line(&self.join_arguments()))
    }

    /// The text of the QR code, which is for a phone.
    pub fn scanned(&self) -> String {
        let has_phones = self
            .downloads
            .as_ref()
            .is_some_and(|it| it.missing.is_none());
        match self.installer().filter(|_| has_phones) {
            Some(installer) => installer.line_for_termux(&self.join_arguments()),
            None => self.line(),
        }
    }

    pub fn text(&self) -> Result<String, Error> {
        let mut text = String::new();
        if std::io::stdout().is_terminal() {
            text += &format!("{}\n", qr::picture(&self.scanned())?);
        }
        text += &format!(
            "{}. On a laptop, or in Termux:\n  {}\nthen see the mesh work:\n  pocketmesh testnet try\n",
            self.who_can_join(),
            self.line()
        );
        if let Some(line) = self.install_line() {
            text += &format!(
                "\non a device without pocketmesh, this line installs it and does both:\n  {line}\n"
            );
        }
        if let Some(missing) = self.downloads.as_ref().and_then(|it| it.missing.as_ref()) {
            text += &format!(
                "phones cannot use it yet. Copy their package from `just dist` to this path, and start again:\n  {}\n",
                missing.display()
            );
        }
        Ok(text)
    }

    fn who_can_join(&self) -> String {
        let last = self
            .downloads
            .as_ref()
            .map_or(*self.ports.end(), |it| it.port);
        let ports = format!("the ports {} to {last}", self.ports.start());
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

/// `[2001:db8::1]` of `/ip6/2001:db8::1`.
fn in_url(host: &str) -> String {
    match host.strip_prefix("/ip6/") {
        Some(ip) => format!("[{ip}]"),
        None => host.rsplit('/').next().unwrap_or_default().into(),
    }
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
                downloads: None,
            };
            let text = invitation.who_can_join();
            assert!(text.contains(who), "{text}");
            assert_eq!(text.contains("--open HOST"), has_advice, "{text}");
        }
    }
}
