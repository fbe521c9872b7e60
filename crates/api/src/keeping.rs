//! What this device keeps for others. specs/storage.md §6.

use crate::{
    Finding,
    endpoint::{Endpoint, Parameter, Path, SUBMIT},
};
use pocketmesh_types::{LockerId, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_KEEPING: Endpoint<(), Keeping> =
    Endpoint::get("/v1/keep", "Show what this device keeps for others");
/// Its custodian sends it again, unless the setting `keep.refused` names it.
pub const DROP_KEPT: Endpoint<Path<LockerPath>, ()> =
    Endpoint::delete("/v1/keep/{id}", "Delete what is kept of a locker").within(SUBMIT);

/// This device as a keeper.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Keeping {
    /// The bytes that the owner gives. 0 if keeping is off.
    pub space: u64,
    pub used: u64,
    pub friends: Vec<PeerId>,
    pub rentals: Vec<Rental>,
    /// Why it takes nothing now.
    pub findings: Vec<Finding>,
}

/// One locker at this keeper.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Rental {
    pub locker: LockerId,
    /// The peer that pays.
    pub client: PeerId,
    pub used: u64,
    /// Nano-credits for a GiB and an hour. 0 for the own fleet.
    pub price: u64,
    /// Whether it is that of a friend or of the fleet.
    pub is_welcome: bool,
    /// Whether another keeper has taken its place.
    pub is_released: bool,
    /// When it goes at the earliest, without a further payment. Absent without an end.
    pub kept_until: Option<UnixTime>,
}

/// The locker that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct LockerPath {
    id: LockerId,
}

impl Parameter for LockerPath {
    type Value = LockerId;

    fn value(self) -> LockerId {
        self.id
    }
}
