//! The commands, the timer and the record of fleets, and what they hear of a closed mesh.

use alloc::{collections::BTreeSet, string::String};
use pocketmesh_types::PeerId;
use pocketmesh_wire::fleet::{Invitation, SignedList};
use serde::{Deserialize, Serialize};

nest!(Fleet: Command, Timer, Record);

/// What the owner can ask of a fleet.
#[derive(Debug, Clone)]
pub enum Command {
    /// Invite one device. If this device belongs to no fleet, it begins one.
    Invite {
        /// What this device is called in a fleet that it begins. Otherwise ignored.
        name: String,
    },
    /// Accept an invitation.
    Join {
        invitation: Invitation,
        /// The name that this device would like to have.
        name: String,
    },
    /// Remove the member with this name or peer id.
    Remove(String),
    /// End the membership of this device.
    Leave,
}

/// The other devices that a closed mesh has removed, and that have not returned.
#[derive(Debug)]
pub struct Removed {
    pub all: BTreeSet<PeerId>,
    /// Those of them that can never return.
    pub stolen: BTreeSet<PeerId>,
}

/// What a deadline is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The device that invited us to its fleet should have answered.
    Join,
}

/// This device belongs to a fleet with this list of members, until the next such record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// `None` if it belongs to no fleet.
    pub list: Option<SignedList>,
}
