//! The one signed statement about a site. specs/protocol/sites.md §1.

use pocketmesh_types::{
    Output, PeerId,
    factors::Requirements,
    limits,
    site::{Edge, Outline, SiteName},
};
use pocketmesh_wire::{Signable, Signed};
use serde::{Deserialize, Serialize};

pub const VERSION: u8 = 1;

/// What a site holds, and who serves it. It never expires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub v: u8,
    /// It rises with each command of the owner: to the time, if the clock allows.
    pub serial: u64,
    /// It rises with each roster. So a device that was off cannot bring its older files back.
    pub revision: u64,
    /// The device that challenges and pays.
    pub publisher: PeerId,
    /// `None` removes the site.
    pub content: Option<Content>,
    /// The number of edges that the owner wants.
    pub wanted: usize,
    /// If this names any peers, no other becomes an edge.
    pub chosen: Vec<PeerId>,
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub require: Requirements,
    pub roster: Vec<Edge>,
}

/// The files of one version of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The blobs that list the files.
    pub trees: Vec<Output>,
    /// The space of the trees and the files, each rounded up to 4 KiB.
    pub bytes: u64,
    /// Whether `index.html` stands in for pages that do not exist.
    pub is_spa: bool,
}

impl Signable for Head {
    const CONTEXT: &str = "pocketmesh/site/1";
}

impl Head {
    /// Whether this head is newer than `other`.
    pub fn follows(&self, other: &Self) -> bool {
        (self.serial, self.revision) > (other.serial, other.revision)
    }

    pub fn edges(&self) -> impl Iterator<Item = PeerId> {
        self.roster.iter().map(|edge| edge.peer)
    }

    pub fn has_edge(&self, peer: PeerId) -> bool {
        self.edges().any(|edge| edge == peer)
    }

    pub fn outline(&self) -> Outline {
        Outline {
            serial: self.serial,
            bytes: self.content.as_ref().map(|it| it.bytes),
            wanted: self.wanted,
            chosen: self.chosen.clone(),
            require: self.require,
            roster: self.roster.clone(),
        }
    }
}

/// Checks the bounds and the signature.
pub fn is_of(head: &Signed<Head>, name: SiteName) -> bool {
    let Head {
        v,
        content,
        wanted,
        chosen,
        roster,
        ..
    } = &head.body;
    *v == VERSION
        && roster.len().max(chosen.len()).max(*wanted) <= limits::EDGES_MAX
        && content
            .iter()
            .all(|it| it.trees.len() <= limits::SITE_TREES_MAX)
        && head.is_by(PeerId(name.0))
}
