//! Where the files of a site come from, for each of the three that fetch them.

use crate::Head;
use pocketmesh_blobs::{Options, Providers, Sharing};
use pocketmesh_types::PeerId;
use std::time::Duration;

/// Time for edges that have never met to find each other.
const EDGE_REACH: Duration = Duration::from_secs(10);

/// The peers to ask, and how long to wait for them.
pub struct Supply {
    peers: Vec<PeerId>,
    sharing: Option<Sharing>,
    pub options: Options,
}

impl Supply {
    /// An edge spares the publisher's line, and waits through its outages.
    pub fn for_edge(me: PeerId, head: &Head) -> Self {
        let others = head.edges().filter(|&it| it != me && it != head.publisher);
        Self {
            peers: [head.publisher].into_iter().chain(others).collect(),
            sharing: Some(Sharing::new(me, head.publisher)),
            options: Options {
                reach: EDGE_REACH,
                ..Options::default()
            },
        }
    }

    /// An owner who restores a site waits through outages too.
    pub fn for_owner(head: &Head) -> Self {
        Self {
            peers: head.edges().collect(),
            sharing: None,
            options: Options::default(),
        }
    }

    /// A browser needs an answer, even if all edges are gone.
    pub fn for_reader(edges: Vec<PeerId>) -> Self {
        let options = Options::default();
        Self {
            peers: edges,
            sharing: None,
            options: Options {
                absence: options.reach,
                ..options
            },
        }
    }

    pub fn providers(&self) -> Providers {
        Providers {
            known: self.peers.clone(),
            more: None,
            sharing: self.sharing.clone(),
        }
    }
}
