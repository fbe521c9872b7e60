//! The settings for storage at other peers: `[keep]` and `[rent]`.

use pocketmesh_protocol::services::storage::{KeepTerms, RentTerms};
use pocketmesh_types::{LockerId, PeerId, factors::Requirements, size::Size, span::Span};
use serde::Deserialize;
use std::collections::BTreeSet;

/// What this device keeps for others.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Keep {
    pub space: Option<Size>,
    /// Nano-credits for a GiB and an hour.
    pub price: u64,
    pub friends: BTreeSet<PeerId>,
    pub forever: BTreeSet<PeerId>,
    pub refused: BTreeSet<LockerId>,
    pub leaving: bool,
}

/// How this device treats its own keepers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Rent {
    pub max_price: u64,
    pub patience: Span,
    pub require: Requirements,
}

impl Default for Keep {
    fn default() -> Self {
        Self {
            space: None,
            // A stored GiB then costs in a month what a core earns in 6 minutes. *Guess*.
            price: 50,
            friends: BTreeSet::new(),
            forever: BTreeSet::new(),
            refused: BTreeSet::new(),
            leaving: false,
        }
    }
}

impl Default for Rent {
    fn default() -> Self {
        let terms = RentTerms::default();
        Self {
            max_price: terms.price_max,
            patience: Span(terms.patience),
            require: terms.require,
        }
    }
}

impl Keep {
    /// `None` if the device takes no data of others.
    pub(crate) fn offered_space(&self) -> Option<Size> {
        self.space.filter(|space| space.0 > 0 && !self.leaving)
    }

    pub(crate) fn terms(&self, welcomes_members: bool, is_paused: bool) -> KeepTerms {
        KeepTerms {
            space: self.space.map_or(0, |space| space.0),
            price: self.price,
            friends: &self.friends | &self.forever,
            welcomes_members,
            forever: self.forever.clone(),
            refused: self.refused.clone(),
            is_leaving: self.leaving,
            is_paused,
        }
    }
}

impl Rent {
    pub(crate) fn terms(&self) -> RentTerms {
        RentTerms {
            price_max: self.max_price,
            patience: self.patience.0,
            require: self.require,
        }
    }
}
