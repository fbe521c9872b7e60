//! The projects to which the owner gives a share of this device. specs/protocol/support.md.

use pocketmesh_types::{PeerId, Price};
use serde::{Deserialize, Serialize};

/// All slots, in percent.
pub const WHOLE: u8 = 100;
/// What a worker asks of a project. A gift costs its giver no credit, so this is the least price at
/// which each voucher is still higher than the one before.
pub const GIFT_PRICE: Price = Price(1);

/// What the owner gives to one project.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Support {
    /// The requester.
    pub project: PeerId,
    /// Its part of the time that own jobs and the fleet leave, in percent.
    pub share: u8,
    /// Whether its tasks may take longer than those of strangers.
    #[serde(default)]
    pub long_tasks: bool,
}
