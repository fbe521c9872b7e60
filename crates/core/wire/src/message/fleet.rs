//! The messages between the devices of one owner. specs/protocol/fleet.md.

use super::{BoundError, Check, bounded};
use crate::fleet::{SignedList, is_name};
use alloc::string::String;
use pocketmesh_types::Hash;
use serde::{Deserialize, Serialize};

/// An invited device asks the owner's device to put it on the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetJoin {
    /// The secret of the invitation.
    pub secret: Hash,
    /// The name that the device would like to have.
    pub name: String,
}

impl Check for FleetJoin {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the name of a device", is_name(&self.name))
    }
}

/// The newest list of the fleet to which sender and receiver belong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetList {
    /// `None` if they do not belong to one fleet, or no longer do.
    pub list: Option<SignedList>,
    /// How many tasks of other members the sender runs at once. Left out if zero.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub slots: u16,
}

fn is_zero(slots: &u16) -> bool {
    *slots == 0
}

impl Check for FleetList {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}
