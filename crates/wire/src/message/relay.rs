//! What a relay asks of its clients. specs/nat.md §4.

use super::{BoundError, Check, bounded};
use pocketmesh_types::{PerGib, limits};
use serde::{Deserialize, Serialize};

/// A relay's bill for what it has carried since its last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayBill {
    /// To the client and from it.
    pub bytes: u64,
    pub per_gib: PerGib,
}

impl Check for RelayBill {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the price of a relay",
            limits::RELAY_PRICES.contains(&self.per_gib.0),
        )
    }
}
