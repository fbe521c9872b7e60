//! Which links of an own site work, and why the others do not. specs/protocol/sites.md §6 and §7.

use crate::{
    api::{EdgeState, SiteEdge},
    reasons,
};
use pocketmesh_api::Finding;
use pocketmesh_sites::{Https, Origins, Own};
use pocketmesh_types::site::{Address, Domain};

/// The edges that serve a site, with what they give it.
pub struct Serving<'a> {
    own: &'a Own,
    edges: Vec<Edge<'a>>,
}

struct Edge<'a> {
    view: &'a SiteEdge,
    address: &'a Address,
    /// `None` unless the last visit has learned them.
    origins: Option<Origins>,
}

impl Edge<'_> {
    fn is_sandboxed(&self) -> bool {
        self.address.host.is_none() && self.origins.as_ref().is_none_or(|it| it.port.is_none())
    }

    fn https(&self, domain: &Domain) -> Option<&Https> {
        self.origins.as_ref()?.domains.get(domain)
    }
}

impl<'a> Serving<'a> {
    /// `views` are in the order of the roster.
    pub fn new(own: &'a Own, views: &'a [SiteEdge]) -> Self {
        let edges = views
            .iter()
            .zip(&own.head.body.roster)
            .map(|(view, edge)| Edge {
                view,
                address: &edge.address,
                origins: own.origins.lock().get(&edge.peer).cloned(),
            });
        let edges = edges
            .filter(|it| it.view.state == EdgeState::Serving)
            .collect();
        Self { own, edges }
    }

    /// The links to hand out.
    pub fn links(&self) -> Vec<String> {
        let secure = Vec::from_iter(self.own.domains().iter().filter_map(|it| self.link_at(it)));
        if !secure.is_empty() {
            return secure;
        }
        let best = self
            .edges
            .iter()
            .min_by_key(|it| (it.is_sandboxed(), !it.address.has_tls));
        Vec::from_iter(best.map(|edge| {
            // One edge needs no race.
            if self.own.head.body.roster.len() == 1 && edge.address.host.is_some() {
                edge.view.url.clone()
            } else {
                edge.view.near_url.clone()
            }
        }))
    }

    fn link_at(&self, domain: &Domain) -> Option<String> {
        let mut edges = self.edges.iter();
        edges.find_map(|it| Some(it.https(domain)?.origin(domain.as_str())? + "/"))
    }

    pub fn findings(&self) -> Vec<Finding> {
        let limping = self
            .edges
            .iter()
            .filter(|it| it.is_sandboxed() && self.own.needs_origin());
        let limping = limping.map(|edge| {
            let text = format!(
                "{} serves the site only in a sandbox, where storage, workers and links from / fail",
                edge.view.peer.short()
            );
            reasons::EDGE_SANDBOXED.saying(text)
        });
        let domains = self.own.domains().iter();
        let insecure = domains.filter(|it| !self.edges.is_empty() && self.link_at(it).is_none());
        limping
            .chain(insecure.map(|it| self.why_insecure(it)))
            .collect()
    }

    fn why_insecure(&self, domain: &Domain) -> Finding {
        let states = self
            .edges
            .iter()
            .filter_map(|it| Some((it.view.peer, it.https(domain)?)));
        match states.max_by_key(|(_, https)| **https == Https::Ordered) {
            Some((edge, Https::Missing { why })) => Finding::new(
                reasons::NO_HTTPS,
                format!(
                    "{domain} has no certificate at {} ({why:.400})",
                    edge.short()
                ),
                "the domain must lead to that edge's ports 80 and 443; `site status` tries again",
            ),
            Some(_) => {
                reasons::HTTPS_ORDERED.saying(format!("the certificate for {domain} is ordered"))
            }
            None => Finding::new(
                reasons::NO_HTTPS,
                format!("no edge serves {domain}"),
                "run `pocketmesh edge enable --https` in your fleet, \
                 or have an edge's owner add the domain with `edge allow --domain`",
            ),
        }
    }
}
