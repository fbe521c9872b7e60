//! What this device keeps for others. specs/protocol/storage.md §6.

use crate::{
    Finding,
    endpoint::{Endpoint, Json, Parameter, Path, SUBMIT},
};
use pocketmesh_types::{LockerId, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const GET_KEEPING: Endpoint<(), Keeping> =
    Endpoint::get("/v1/keep", "Show what this device keeps for others");
/// Its custodian sends it again, unless the setting `keep.refused` names it.
pub const DROP_KEPT: Endpoint<Path<LockerPath>, ()> =
    Endpoint::delete("/v1/keep/{id}", "Delete what is kept of a locker").within(SUBMIT);
/// It answers when all lockers have moved. Their clients get no answer until then.
pub const MOVE_KEPT: Endpoint<Json<KeepDisk>, ()> =
    Endpoint::post("/v1/keep", "Move what is kept to another disk").within(Duration::MAX);

/// Where a keeper has its lockers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeepDisk {
    /// The absolute path of a folder that exists. The daemon makes its own in there.
    pub folder: String,
}

/// This device as a keeper.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Keeping {
    /// The bytes that the owner gives. 0 if keeping is off.
    pub space: u64,
    pub used: u64,
    /// The folder with the lockers.
    #[serde(default)]
    pub folder: String,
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
