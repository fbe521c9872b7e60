//! The devices of one owner, which trust each other.

use crate::endpoint::{DIAL, Endpoint, Json};
use pocketmesh_types::{PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_FLEET: Endpoint<(), Fleet> = Endpoint::get("/v1/fleet", "List the fleet's members");

/// The answer comes once the change is on disk.
pub const CHANGE_FLEET: Endpoint<Json<FleetChange>, Fleet> =
    Endpoint::post("/v1/fleet", "Join or leave a fleet, or remove a member").within(DIAL);

/// Begins a fleet if there is none.
pub const INVITE_DEVICE: Endpoint<Json<InviteDevice>, FleetCode> =
    Endpoint::post("/v1/fleet/invite", "Invite a device to the fleet");

/// The fleet of this device. Without members if the device belongs to none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fleet {
    /// The owner's device comes first.
    pub members: Vec<FleetMember>,
    /// When the members stop trusting each other, unless the owner's device renews the list before.
    pub expires: Option<UnixTime>,
}

/// A device of the fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FleetMember {
    pub name: String,
    pub peer: PeerId,
    /// Whether it can invite and remove others.
    pub is_owner: bool,
    /// Whether the member is this device.
    pub is_here: bool,
    pub is_connected: bool,
    /// Whether the closed mesh has removed it. Then it has no rights in the fleet.
    #[serde(default)]
    pub is_removed: bool,
}

/// A request to invite a device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct InviteDevice {
    /// The name of this device, if it begins a fleet now. The default is the computer's name.
    pub name: Option<String>,
}

/// The code with which one device can join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FleetCode {
    /// The argument for `pocketmesh fleet join`. Only the first device that uses it can join.
    pub code: String,
    pub expires: UnixTime,
}

/// A request to change the fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FleetChange {
    /// This device joins.
    Join {
        code: String,
        /// The name of this device. The default is the computer's name.
        name: Option<String>,
    },
    /// The member with this name or peer id is removed.
    Remove(String),
    /// This device leaves.
    Leave,
}
