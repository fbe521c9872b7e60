//! What this device keeps for others. specs/protocol/storage.md §6.

use pocketmesh_api::{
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
    Endpoint::delete("/v1/keep/{id}", "Delete the data of another peer's storage").within(SUBMIT);
/// It answers when all lockers have moved. Their clients get no answer until then.
pub const MOVE_KEPT: Endpoint<Json<KeepDisk>, ()> =
    Endpoint::post("/v1/keep", "Move other peers' data to another disk").within(Duration::MAX);

/// The location at which this device stores other peers' data.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeepDisk {
    /// The absolute path of an existing folder. The daemon creates a subfolder in it.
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
    /// Why this device accepts no new data.
    pub findings: Vec<Finding>,
}

/// One storage of another peer, of which this device keeps shards.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Rental {
    pub locker: LockerId,
    /// The peer that pays.
    pub client: PeerId,
    pub used: u64,
    /// Nano-credits for a GiB and an hour. 0 for the own fleet.
    pub price: u64,
    /// Whether the storage belongs to a friend or to the fleet.
    pub is_welcome: bool,
    /// Whether another keeper has taken its place.
    pub is_released: bool,
    /// The earliest time at which the data is deleted without further payment. Absent if there is
    /// no limit.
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
