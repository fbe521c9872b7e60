//! Who may do what on this device, across all services.

use crate::{
    ChangeSetting,
    endpoint::{Endpoint, Json},
};
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Includes the grants that the owner's rules suspend at the moment.
pub const LIST_GRANTS: Endpoint<(), Vec<Grant>> =
    Endpoint::get("/v1/grants", "List who may do what on this device");

pub const GET_GRANT_TABLE: Endpoint<(), Vec<DeviceGrant>> = Endpoint::get(
    "/v1/grants/table",
    "List the grants and denials for single devices",
);

/// No request gives a consent that the owner has not given to the same person before.
pub const CHANGE_GRANT: Endpoint<Json<GrantChange>, ()> = Endpoint::post(
    "/v1/grants/table",
    "Revoke a grant or a denial, or confirm a grant for a member's new device",
);

/// Names a row of the table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GrantKey {
    pub peer: PeerId,
    /// `deny`, `allow`, `support`, `keep`, `keep-forever`, `trust`, `lend`, `native`, `exit`, `model`,
    /// `guest`, `custodian` or `fleet`.
    pub kind: String,
    /// The name of a shared model. Empty for other kinds.
    #[serde(default)]
    pub subject: String,
}

/// What one device may do here, or that it is denied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeviceGrant {
    pub key: GrantKey,
    /// `OWNER/DEVICE` in a closed mesh, and else the name in the fleet or the short id.
    pub name: String,
    /// What is permitted, as text that follows "may".
    pub may: String,
    pub state: GrantState,
    /// While it awaits a confirmation: the name of the device that had it.
    pub earlier_device: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GrantState {
    Active,
    /// It gives nothing yet. The same person had it before a removal.
    AwaitsConfirmation,
    /// The mesh has removed the device. The row passes to the device that replaces it.
    DeviceRemoved,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum GrantChange {
    /// Ends a row, or declines one that awaits a confirmation. Without its last row, the allow list
    /// admits everybody.
    Revoke(GrantKey),
    /// Gives a grant that awaits a confirmation. For `native`, only the command line can.
    Confirm(GrantKey),
}

/// A permission that this device gives to others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The service that the permission belongs to, such as `computing`, `storage` or `exit`.
    pub service: String,
    /// Who has the permission, as text for people.
    pub who: String,
    /// The id of the device that has the permission. Null if a group has it.
    pub peer: Option<PeerId>,
    /// What is permitted, as text that follows "may".
    pub may: String,
    /// The arguments of the `pocketmesh` command that revokes the permission, quoted for a shell.
    pub revoke: String,
    /// The change of a setting that revokes it, if that is all that the command does.
    #[serde(default)]
    pub revoke_setting: Option<ChangeSetting>,
    /// Whether the table of grants for single devices lists it too.
    #[serde(default)]
    pub is_in_table: bool,
}

impl Grant {
    /// A grant to a group. The daemon adds the service with [`Grant::of`].
    pub fn new(who: impl Into<String>, may: impl Into<String>, revoke: impl Into<String>) -> Self {
        Self {
            service: String::new(),
            who: who.into(),
            peer: None,
            may: may.into(),
            revoke: revoke.into(),
            revoke_setting: None,
            is_in_table: false,
        }
    }

    /// A grant to a group, which ends if a setting gets this value.
    pub fn by_setting(
        who: impl Into<String>,
        may: impl Into<String>,
        key: &str,
        off: bool,
    ) -> Self {
        Self {
            revoke_setting: Some(ChangeSetting {
                key: key.into(),
                value: Some(off.to_string()),
            }),
            ..Self::new(who, may, format!("config set {key} {off}"))
        }
    }

    /// A grant to one device, which is a row of the table.
    pub fn of_row(peer: PeerId, may: impl Into<String>, revoke: impl Into<String>) -> Self {
        Self {
            is_in_table: true,
            ..Self::to_peer(peer, may, revoke)
        }
    }

    /// A grant to one device.
    pub fn to_peer(peer: PeerId, may: impl Into<String>, revoke: impl Into<String>) -> Self {
        Self {
            peer: Some(peer),
            ..Self::new(peer.short(), may, revoke)
        }
    }

    /// A grant that several devices have, and lose together. `None` if there are no devices.
    pub fn to_peers(peers: &[PeerId], may: &str, revoke: &str) -> Option<Self> {
        let names = Vec::from_iter(peers.iter().map(|peer| peer.short()));
        (!names.is_empty()).then(|| Self::new(names.join(", "), may, revoke))
    }

    /// Sets the service.
    pub fn of(self, service: &str) -> Self {
        Self {
            service: service.into(),
            ..self
        }
    }
}
