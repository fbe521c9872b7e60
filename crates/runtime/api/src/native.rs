//! Where native tasks may run. No request can change that: specs/protocol/native.md §1.

use crate::{endpoint::Endpoint, trust::Lender};
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_NATIVE: Endpoint<(), NativeStatus> =
    Endpoint::get("/v1/native", "Show where native tasks may run");

/// Whose native tasks this device runs, and who runs its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NativeStatus {
    /// How many native tasks of this device can run at once now, here and on members.
    pub slots: u32,
    /// This device, and then the other members of its fleet.
    pub devices: Vec<NativeDevice>,
    /// Whether the daemon runs as root. Then no native task runs here.
    pub is_root: bool,
    /// The cores of the connected lenders that this device trusts. Only a job with `trusted_only`
    /// gets them.
    #[serde(default)]
    pub lent_slots: u32,
    #[serde(default)]
    pub lenders: Vec<Lender>,
}

/// This device, or a member of its fleet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NativeDevice {
    /// `self` for this device.
    pub name: String,
    pub peer: PeerId,
    /// Whether the owner allows it to run commands here.
    pub is_allowed: bool,
    /// Whether it is connected, and allows this device to run commands there.
    pub allows_us: bool,
    /// How many of this device's native tasks the device can run at once. 0 while its rules pause
    /// it.
    pub slots: u16,
}
