//! Who may do what on this device, across all services.

use crate::endpoint::Endpoint;
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Includes the grants that the owner's rules suspend at the moment.
pub const LIST_GRANTS: Endpoint<(), Vec<Grant>> =
    Endpoint::get("/v1/grants", "List who may do what on this device");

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
