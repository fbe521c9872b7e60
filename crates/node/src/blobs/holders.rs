//! The peers from which a blob can be fetched.

use pocketmesh_types::PeerId;

/// The peers from which a blob can be fetched.
#[derive(Debug, Clone, Default)]
pub struct Holders {
    /// Peers that should have the blob, the preferred ones first.
    pub from: Vec<PeerId>,
    /// Peers that fetch the blob from the first one at the same time as we do.
    pub co_fetchers: Vec<PeerId>,
    /// Whether a fetch waits while the quota has no room for the blob. Otherwise it fails.
    pub waits_for_room: bool,
    /// Whether the blob comes from our fleet, or belongs to one task. Then nobody else is asked for
    /// it or told of it: a stranger who poses as a provider would learn its id, and could download
    /// it.
    pub is_private: bool,
}

impl From<Vec<PeerId>> for Holders {
    fn from(from: Vec<PeerId>) -> Self {
        Self {
            from,
            ..Self::default()
        }
    }
}
