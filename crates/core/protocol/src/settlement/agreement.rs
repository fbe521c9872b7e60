//! The name under which two peers count the units of a service.

use pocketmesh_types::{AgreementId, PeerId, Service, Usage};

/// An agreement, as one of its two sides knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Agreement {
    /// The other side.
    pub peer: PeerId,
    pub service: Service,
    pub id: AgreementId,
}

impl Agreement {
    /// The agreement that a bill or a receipt from `peer` is about.
    pub fn of(peer: PeerId, usage: &Usage) -> Self {
        Self {
            peer,
            service: usage.service,
            id: usage.agreement,
        }
    }
}
