//! Why a closed mesh does not let a device in. specs/protocol/membership.md §3.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a member refuses to admit a device. The numeric value is the code used on the wire.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, thiserror::Error,
)]
#[serde(rename_all = "snake_case")]
pub enum Exclusion {
    #[error("the mesh is closed: ask its founder for an invitation, and use `pocketmesh join`")]
    Uninvited = 1,
    #[error(
        "neither the founder of this mesh nor a deputy has signed the invitation: ask for a new one"
    )]
    Forged,
    #[error("the invitation has expired: ask for a new one")]
    Expired,
    #[error("the invitation is used up: ask for a new one")]
    UsedUp,
    #[error("the invitation was withdrawn: ask for a new one")]
    Withdrawn,
    #[error(
        "the device was removed from the mesh: only a new invitation lets it in again; if it was \
         removed as stolen, run `pocketmesh mesh leave` first"
    )]
    Removed,
    #[error("the mesh has no room for further members: its founder has to start another")]
    Full,
}

impl Exclusion {
    const ALL: [Self; 7] = [
        Self::Uninvited,
        Self::Forged,
        Self::Expired,
        Self::UsedUp,
        Self::Withdrawn,
        Self::Removed,
        Self::Full,
    ];

    /// The reason with this number, if this release knows it.
    pub fn of_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|it| *it as u8 == number)
    }
}
