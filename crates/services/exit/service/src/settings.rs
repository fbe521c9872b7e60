//! The settings `[exit]`. None of them turns an exit on.

use pocketmesh_exit::IpRange;
use pocketmesh_home::settings::{Settings, Table};
use pocketmesh_types::{PerGib, size::Size};
use serde::Deserialize;

pub const TABLES: &[Table] = &[Table::of::<Exit>("exit", &["price"])];

/// The prices and the daily limits of this exit, and the price that it pays at others.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Exit {
    pub price: PerGib,
    pub per_friend: Size,
    pub per_stranger: Size,
    pub max_price: PerGib,
    /// Addresses that no client reaches, beside the private ones and those on its own link.
    pub refuse: Vec<IpRange>,
}

impl Settings for Exit {}

impl Default for Exit {
    fn default() -> Self {
        // What both ends of a circuit pay a relay together. *Guess*.
        Self {
            price: PerGib(10_000),
            per_friend: Size(100 << 30),
            per_stranger: Size(1 << 30),
            max_price: PerGib(100_000),
            refuse: Vec::new(),
        }
    }
}
