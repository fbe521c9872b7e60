//! The messages between the members of a closed mesh. specs/protocol/membership.md §4, §6.

use super::{BoundError, Check, bounded};
use crate::{fleet::is_name, membership::Statement};
use alloc::{string::String, vec::Vec};
use pocketmesh_types::{Hash, PeerId, UnixTime};
use serde::{Deserialize, Serialize};

/// The services that a [`Card`] can name.
const SERVICES_MAX: usize = 8;

/// Which statements the sender has. The receiver answers with its own in each part that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshDigest {
    pub parts: Vec<Hash>,
}

impl MeshDigest {
    /// With more parts, each connection would cost more, and each change less.
    pub const PARTS: usize = 32;
}

impl Check for MeshDigest {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the number of parts", self.parts.len() == Self::PARTS)
    }
}

/// Statements that the receiver may lack. Each one precedes those that rely on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshStatements {
    pub statements: Vec<Statement>,
}

impl MeshStatements {
    /// Of at most 330 bytes each.
    pub const MAX: usize = 256;
}

impl Check for MeshStatements {
    fn check(&self) -> Result<(), BoundError> {
        let count = self.statements.len();
        bounded("the number of statements", count <= Self::MAX)
    }
}

/// When members were last seen. Nobody signs it: it is shown, and decides nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshSightings {
    pub sightings: Vec<Sighting>,
    pub turn: Turn,
}

impl MeshSightings {
    pub const MAX: usize = 2048;
}

/// Why [`MeshSightings`] are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Turn {
    /// The sender has connected, or its card has changed.
    News,
    /// The sender asks for all that the receiver has.
    Question,
    Answer,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub peer: PeerId,
    pub at: UnixTime,
    pub card: Card,
}

/// What a member says about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    pub version: String,
    /// How many tasks of others it runs at once.
    pub cores: u16,
    /// What else it gives, such as `relay`.
    pub services: Vec<String>,
}

impl Check for MeshSightings {
    fn check(&self) -> Result<(), BoundError> {
        let count = self.sightings.len();
        bounded("the number of sightings", count <= Self::MAX)?;
        let fits = |Sighting { card, .. }: &Sighting| {
            let mut words = card.services.iter().chain([&card.version]);
            card.services.len() <= SERVICES_MAX && words.all(|word| is_name(word))
        };
        bounded("a card", self.sightings.iter().all(fits))
    }
}
