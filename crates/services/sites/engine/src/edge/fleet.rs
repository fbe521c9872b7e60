//! The sites that an edge serves because their publishers are its owner's devices.
//!
//! Any head can name any publisher. So a site counts only once that device has shown the head
//! itself, which this record remembers.

use pocketmesh_io::Folder;
use pocketmesh_types::{
    PeerId,
    site::{Domain, SiteName},
};
use serde::{Deserialize, Serialize};
use std::io;

pub const FILE: &str = "fleet";

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetSites {
    pub sites: Vec<FleetSite>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetSite {
    pub name: SiteName,
    pub publisher: PeerId,
    /// The domains that it has asked for, and got.
    pub domains: Vec<Domain>,
}

impl FleetSites {
    pub fn load(folder: &Folder) -> io::Result<Self> {
        Ok(folder.load(FILE)?.unwrap_or_default())
    }

    pub fn get(&self, name: SiteName) -> Option<&FleetSite> {
        self.sites.iter().find(|it| it.name == name)
    }

    pub fn add(&mut self, name: SiteName, publisher: PeerId) {
        match self.sites.iter_mut().find(|it| it.name == name) {
            Some(site) => site.publisher = publisher,
            None => self.sites.push(FleetSite {
                name,
                publisher,
                domains: Vec::new(),
            }),
        }
    }

    /// Gives a site those of these domains that no other has, and takes its others away.
    pub fn grant(&mut self, name: SiteName, mut domains: Vec<Domain>) {
        domains.retain(|it| self.site_at(it.as_str()).is_none_or(|it| it == name));
        if let Some(site) = self.sites.iter_mut().find(|it| it.name == name) {
            site.domains = domains;
        }
    }

    pub fn site_at(&self, host: &str) -> Option<SiteName> {
        let is_host = |domain: &Domain| domain.as_str().eq_ignore_ascii_case(host);
        let site = self.sites.iter().find(|it| it.domains.iter().any(is_host));
        site.map(|it| it.name)
    }
}
