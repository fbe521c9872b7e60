//! The settings for storage at other peers: `[keep]` and `[rent]`.

use crate::reasons::KEEPING_RESTRICTED;
use pocketmesh_api::Finding;
use pocketmesh_home::{
    Config,
    grants::Kind,
    settings::{PeerList, Settings, Table},
};
use pocketmesh_protocol::services::storage::{KeepTerms, RentTerms};
use pocketmesh_types::{LockerId, PeerId, factors::Requirements, size::Size, span::Span};
use serde::Deserialize;
use std::collections::BTreeSet;

pub const TABLES: &[Table] = &[
    Table::of::<Keep>("keep", &["price"]),
    Table::of::<Rent>("rent", &[]),
];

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

impl Settings for Rent {}

impl Settings for Keep {
    fn check(&self) -> Result<(), &'static str> {
        match self.price {
            1..=1_000_000 => Ok(()),
            _ => Err("keep.price: use 1 to 1000000"),
        }
    }

    fn peer_lists(&self) -> Vec<PeerList<'_>> {
        let lists = [
            (Kind::Keep, "keep.friends", &self.friends),
            (Kind::KeepForever, "keep.forever", &self.forever),
        ];
        lists
            .map(|(kind, key, peers)| PeerList { kind, key, peers })
            .into()
    }
}

/// Says so if the device gives disk space, while a setting for all services excludes clients.
pub fn keeping_restriction(config: &Config) -> Option<Finding> {
    let excluded = if config.provide.private {
        "this device is private (`provide.private`), so peers outside your fleet"
    } else if !config.allow.requesters.is_empty() {
        "peers outside your fleet and your allow list"
    } else {
        return None;
    };
    config.table::<Keep>().offered_space()?;
    Some(KEEPING_RESTRICTED.saying(format!(
        "{excluded} get no space here, and must move their stored files elsewhere"
    )))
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
