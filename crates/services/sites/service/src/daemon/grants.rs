//! Who may publish and read sites through this device.

use crate::settings::Edge;
use pocketmesh_api::Grant;

pub(super) fn all(edge: &Edge) -> Vec<Grant> {
    let mut grants = Vec::new();
    if let Some(address) = edge.listen {
        let may = format!("read your fleet's sites and the accepted ones at {address}");
        grants.push(Grant::new("anybody", may, "edge disable"));
    }
    for site in edge.sites.difference(&edge.denied_sites) {
        let may = format!("publish the site {site} here while the edge is on");
        grants.push(Grant::new(
            "the site's owner",
            may,
            format!("edge deny {site}"),
        ));
    }
    grants
}
