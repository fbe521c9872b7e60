//! How a site stands with its edges.

use crate::api::{EdgeState, Site};
use pocketmesh_api::Reason;

pub fn has(site: &Site, state: EdgeState) -> bool {
    site.edges.iter().any(|edge| edge.state == state)
}

pub fn finds(site: &Site, reason: Reason) -> bool {
    site.findings.iter().any(|it| it.is(reason))
}

pub fn serving(site: &Site) -> usize {
    site.edges
        .iter()
        .filter(|edge| edge.state == EdgeState::Serving)
        .count()
}

pub fn is_served(site: &Site) -> bool {
    serving(site) == site.edges.len().max(1)
}
