//! What the owner of an edge has set, and what the rules allow.

use crate::Certificate;
use pocketmesh_types::{
    BlobId, PeerId,
    site::{Domain, SiteName},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

/// All that the daemon tells an edge. By default, the edge is off.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The main port. `None` while the edge is off.
    pub listen: Option<SocketAddr>,
    /// Where readers reach that port, if a router or a proxy is in between.
    pub public: Option<SocketAddr>,
    /// Each site without a host gets one of these. With 0, the system chooses at each start.
    pub site_ports: Vec<u16>,
    /// Each site has the host `NAME.DOMAIN`.
    pub domain: Option<Domain>,
    pub certificate: Option<Certificate>,
    /// The directory of an authority to whose terms the owner has agreed.
    pub acme: Option<String>,
    /// The port for that authority's certificates.
    pub https_port: u16,
    /// The port for its proofs, and for redirects to HTTPS.
    pub http_port: Option<u16>,
    /// The most bytes of all accepted sites together.
    pub space: u64,
    /// The sites that the owner has named, each with its own domains.
    pub sites: BTreeMap<SiteName, Vec<Domain>>,
    /// The sites of these peers, and of this device, need not be named.
    pub fleet: BTreeSet<PeerId>,
    /// The sites of the fleet stay while its owner's device is off, but no new one is accepted.
    pub is_fleet_expired: bool,
    pub denied_sites: BTreeSet<SiteName>,
    pub denied_files: BTreeSet<BlobId>,
    /// The edge keeps the sites of these peers, but neither serves nor updates them.
    pub denied_publishers: BTreeSet<PeerId>,
    pub is_paused: bool,
}

impl Settings {
    /// The hosts that the owner gives to a site, the best first.
    pub(super) fn hosts_of(&self, name: SiteName) -> impl Iterator<Item = Domain> {
        let below = self
            .domain
            .as_ref()
            .and_then(|it| format!("{name}.{it}").parse().ok());
        self.sites
            .get(&name)
            .into_iter()
            .flatten()
            .cloned()
            .chain(below)
    }

    /// The site to which the owner gives this host.
    pub(super) fn site_at(&self, host: &str) -> Option<SiteName> {
        let is = |domain: &Domain, text: &str| domain.as_str().eq_ignore_ascii_case(text);
        let mut sites = self.sites.iter();
        if let Some((&name, _)) = sites.find(|(_, own)| own.iter().any(|it| is(it, host))) {
            return Some(name);
        }
        let (name, rest) = host.split_once('.')?;
        is(self.domain.as_ref()?, rest).then(|| name.parse().ok())?
    }
}
