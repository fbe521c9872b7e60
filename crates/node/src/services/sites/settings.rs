//! The settings for sites: `[edge]` and `[site]`.

use pocketmesh_protocol::services::sites::Terms;
use pocketmesh_sites::{Certificate, Settings};
use pocketmesh_types::{
    BlobId, PeerId, limits,
    site::{Domain, EdgePrices, SiteName},
    size::Size,
    span::Span,
};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::PathBuf,
};

/// What this device serves in public.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Edge {
    pub listen: Option<SocketAddr>,
    pub public: Option<SocketAddr>,
    pub domain: Option<Domain>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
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
            domain: None,
            cert: None,
            key: None,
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

impl Edge {
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        const _: () = assert!(limits::SITES_MAX == 48);
        if self.sites.len() > limits::SITES_MAX {
            return Err("edge.sites: accept at most 48 sites");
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

    /// Without a key, the file of the certificate has to hold that too.
    pub fn certificate(&self) -> Option<Certificate> {
        let chain = self.cert.clone()?;
        Some(Certificate {
            key: self.key.clone().unwrap_or_else(|| chain.clone()),
            chain,
        })
    }

    pub(crate) fn settings(&self, is_paused: bool, denied: &BTreeSet<PeerId>) -> Settings {
        let mut domains = BTreeMap::from_iter(self.own_domains.clone());
        Settings {
            listen: self.listen,
            public: self.public,
            domain: self.domain.clone(),
            certificate: self.certificate(),
            space: self.space.0,
            sites: self
                .sites
                .iter()
                .map(|name| (*name, domains.remove(name)))
                .collect(),
            denied_sites: self.denied_sites.clone(),
            denied_files: self.denied_files.clone(),
            denied_publishers: denied.clone(),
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
