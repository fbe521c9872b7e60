//! The settings for sites: `[edge]` and `[site]`.

use pocketmesh_home::settings::{self, Table};
use pocketmesh_protocol::{Peer, services::sites::Terms};
use pocketmesh_sites::{Certificate, Settings};
use pocketmesh_types::{
    BlobId, UnixTime, limits,
    site::{Domain, EdgePrices, SiteName},
    size::Size,
    span::Span,
};
use serde::Deserialize;
use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf};

pub const TABLES: &[Table] = &[
    Table::of::<Edge>("edge", &["rent", "fee"]),
    Table::of::<Site>("site", &[]),
];

/// What this device serves in public.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Edge {
    pub listen: Option<SocketAddr>,
    pub public: Option<SocketAddr>,
    /// The first and the last, or none.
    pub site_ports: Vec<u16>,
    pub domain: Option<Domain>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub acme: Option<String>,
    pub https_port: u16,
    pub http_port: Option<u16>,
    pub space: Size,
    pub rent: u64,
    pub fee: u64,
    pub sites: BTreeSet<SiteName>,
    pub own_domains: Vec<(SiteName, Domain)>,
    pub denied_sites: BTreeSet<SiteName>,
    pub denied_files: BTreeSet<BlobId>,
}

/// How this device treats the edges of its own sites.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Site {
    pub max_rent: u64,
    pub max_fee: u64,
    pub patience: Span,
}

impl Default for Edge {
    fn default() -> Self {
        let EdgePrices { rent, fee } = Terms::default().prices;
        Self {
            listen: None,
            public: None,
            site_ports: vec![18100, 18199],
            domain: None,
            cert: None,
            key: None,
            acme: None,
            https_port: 443,
            http_port: None,
            space: Size(10 << 30),
            rent,
            fee,
            sites: BTreeSet::new(),
            own_domains: Vec::new(),
            denied_sites: BTreeSet::new(),
            denied_files: BTreeSet::new(),
        }
    }
}

impl Default for Site {
    fn default() -> Self {
        let Terms {
            prices_max,
            patience,
            ..
        } = Terms::default();
        Self {
            max_rent: prices_max.rent,
            max_fee: prices_max.fee,
            patience: Span(patience),
        }
    }
}

impl settings::Settings for Site {}

impl settings::Settings for Edge {
    fn check(&self) -> Result<(), &'static str> {
        const _: () = assert!(limits::SITES_MAX == 48);
        if self.sites.len() > limits::SITES_MAX {
            return Err("edge.sites: accept at most 48 sites");
        }
        match self.site_ports[..] {
            [] => {}
            [first @ 1..=u16::MAX, last] if first <= last && last - first < 10_000 => {}
            _ => return Err("edge.site_ports: write the first and the last of up to 10000 ports"),
        }
        if self
            .acme
            .as_ref()
            .is_some_and(|it| !it.starts_with("https://"))
        {
            return Err("edge.acme: write the link of a directory, which begins with https://");
        }
        if self.https_port == 0 || self.http_port == Some(0) {
            return Err("edge.https_port and edge.http_port: use 1 to 65535");
        }
        if self.rent.max(self.fee) > 1_000_000_000 {
            return Err("edge.rent and edge.fee: use at most 1000000000");
        }
        if BTreeSet::from_iter(self.own_domains.iter().map(|(_, domain)| domain)).len()
            < self.own_domains.len()
        {
            return Err("edge.own_domains: give a domain to one site only");
        }
        Ok(())
    }
}

impl Edge {
    /// Without a key, the file of the certificate has to hold that too.
    pub fn certificate(&self) -> Option<Certificate> {
        let chain = self.cert.clone()?;
        Some(Certificate {
            key: self.key.clone().unwrap_or_else(|| chain.clone()),
            chain,
        })
    }

    /// The domains that the owner has given to a site, in that order.
    pub fn domains_of(&self, name: SiteName) -> Vec<Domain> {
        let own = self.own_domains.iter().filter(|(site, _)| *site == name);
        own.map(|(_, domain)| domain.clone()).collect()
    }

    pub(crate) fn settings(&self, is_paused: bool, peer: &Peer, now: UnixTime) -> Settings {
        let fleet = peer.fleet().list();
        let members = fleet.iter().flat_map(|list| &list.members);
        Settings {
            site_ports: match self.site_ports[..] {
                // An edge without a fixed port has no lasting links anyway.
                [_, _] if self.listen.is_some_and(|it| it.port() == 0) => vec![0],
                [first, last] => (first..=last).collect(),
                _ => Vec::new(),
            },
            acme: self.acme.clone(),
            https_port: self.https_port,
            http_port: self.http_port.or(self.acme.as_ref().map(|_| 80)),
            fleet: members.map(|member| member.peer).collect(),
            is_fleet_expired: fleet.is_some_and(|it| it.expires + limits::CLOCK_SKEW < now),
            listen: self.listen,
            public: self.public,
            domain: self.domain.clone(),
            certificate: self.certificate(),
            space: self.space.0,
            sites: self
                .sites
                .iter()
                .map(|&name| (name, self.domains_of(name)))
                .collect(),
            denied_sites: self.denied_sites.clone(),
            denied_files: self.denied_files.clone(),
            denied_publishers: peer.denied().clone(),
            is_paused,
        }
    }
}

impl Site {
    pub(crate) fn terms(&self, edge: &Edge) -> Terms {
        Terms {
            prices: EdgePrices {
                rent: edge.rent,
                fee: edge.fee,
            },
            prices_max: EdgePrices {
                rent: self.max_rent,
                fee: self.max_fee,
            },
            patience: self.patience.0,
        }
    }
}
