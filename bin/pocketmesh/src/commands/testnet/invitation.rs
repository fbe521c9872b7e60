//! The lines with which other machines join an open testnet.

use crate::peers::mesh::{Mesh, Opening};
use pocketmesh_api::mesh::Scope;
use pocketmesh_cli::{outcome::Error, ui::qr};
use pocketmesh_home::address::scope;
use std::io::IsTerminal;

/// The peers whose addresses are printed. With two, a newcomer does not depend on the first.
const ADDRESSES: usize = 2;

/// Where others find a testnet.
#[derive(Debug)]
pub struct Invitation {
    /// As in `/ip4/203.0.113.7`.
    host: String,
    ports: std::ops::RangeInclusive<u16>,
    /// The value of `join --chain`, if the testnet has a chain.
    pub chain: Option<String>,
}

impl Invitation {
    /// Without a host name, takes the address of this machine that reaches furthest.
    pub fn new(opening: &Opening, mesh: &Mesh) -> Result<Self, Error> {
        let listens = mesh.peers()[0].listens.iter();
        let own = listens.min_by_key(|address| (scope(address), address.starts_with("/ip6")));
        let address = opening.named_address(0).or(own.cloned());
        let address = address.filter(|it| opening.host.is_some() || scope(it) != Scope::Machine);
        let address = address.ok_or_else(|| {
            Error::failed("this machine has no network address: connect it, or leave out --open")
        })?;
        Ok(Self {
            host: address.split('/').take(3).collect::<Vec<_>>().join("/"),
            ports: opening.port_of(0)..=opening.port_of(mesh.peers().len() - 1),
            chain: None,
        })
    }

    /// The host as a URL names it.
    pub fn url_host(&self) -> String {
        match self.host.strip_prefix("/ip6/") {
            Some(ip) => format!("[{ip}]"),
            None => self.host.rsplit('/').next().unwrap_or_default().into(),
        }
    }

    /// The bootstrap addresses.
    pub fn addresses(&self) -> Vec<String> {
        let ports = self.ports.clone().take(ADDRESSES);
        Vec::from_iter(ports.map(|port| format!("{}/tcp/{port}", self.host)))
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
        let (first, last) = (self.ports.start(), self.ports.end());
        let who = match scope(&self.host) {
            Scope::Internet => format!(
                "anybody who reaches the ports {first} to {last}, over TCP and UDP, can join. On a \
                 laptop, or in Termux:"
            ),
            Scope::LocalNetwork | Scope::Machine => format!(
                "for the internet, forward the ports {first} to {last}, and use `--open HOST`.\n\
                 devices on your local network can join. On a laptop, or in Termux:"
            ),
        };
        Ok(format!(
            "{picture}{who}\n  {line}\nthen see the mesh work:\n  pocketmesh testnet try"
        ))
    }
}
