//! The inputs, commands, effects and the record of a closed mesh.

use super::Person;
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use pocketmesh_types::{Exclusion, PeerId, Prefix};
use pocketmesh_wire::{
    Key,
    invitation::Terms,
    membership::{Pass, Statement},
    message::{Card, Sighting},
};
use serde::{Deserialize, Serialize};

nest!(Membership: Input, Command, Effect, Record);

/// What the data folder has for a closed mesh. The driver hands it over at each start.
#[derive(Debug)]
pub struct Papers {
    /// That with which this device has entered. `None` in an open mesh, or if it was lost.
    pub pass: Option<Pass>,
    /// The key of this peer, with which it signs if it is a deputy.
    pub device: Key,
    /// The key of the mesh, on a device of its founder.
    pub founder: Option<Key>,
}

#[derive(Debug, Clone)]
pub enum Input {
    /// The other end of a new connection shows its pass. [`Effect::Answer`] follows at once.
    Knock { peer: PeerId, pass: Vec<u8> },
    /// What this device gives now.
    Card(Card),
    /// The sightings that were saved before the restart.
    Remembered(Vec<Sighting>),
    /// The names that devices have taken since they entered. Each has signed its own.
    Renamed(BTreeMap<PeerId, String>),
}

/// What the owner can ask of a closed mesh.
#[derive(Debug, Clone)]
pub enum Command {
    /// The terms have the owner's name, and the ticket will have its id.
    Invite(Terms, Person),
    /// Make a member of the undecided device with this name or id.
    Admit(String),
    /// Remove the device with this name or id, or all devices and invitations of this owner.
    Remove(String),
    /// Withdraw the open invitations of this owner.
    Withdraw(String),
    /// Remove a stolen device permanently, and undo what its key has decided as a deputy.
    Disown(String),
    /// Make a device a deputy, or end that.
    Appoint { member: String, is_deputy: bool },
    /// Ask some neighbours whom they have seen. The reply follows their answers.
    Survey,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// From now on the network keeps connections only with these peers, and shows this pass.
    Members {
        owners: BTreeMap<PeerId, Prefix>,
        pass: Vec<u8>,
    },
    /// Whether the peer that has just knocked may connect.
    Answer(Result<(), Exclusion>),
}

/// Statements that this peer has checked and accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub mesh: PeerId,
    pub statements: Vec<Statement>,
}
