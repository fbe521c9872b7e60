//! How a requester hires a worker that it trusts, without an auction. specs/protocol/trust.md §2.

use super::{BoundError, Check, Offer};
use pocketmesh_types::{OfferId, Price};
use serde::{Deserialize, Serialize};

/// An offer for the receiver alone. The answer is a [`Quote`] or a [`NoBid`](super::NoBid).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inquiry(pub Offer);

impl Inquiry {
    /// What the answer and the lease call it.
    pub fn id(&self) -> OfferId {
        OfferId(self.0.nonce_hash)
    }
}

impl Check for Inquiry {
    fn check(&self) -> Result<(), BoundError> {
        Check::check(&self.0)
    }
}

/// The price at which a worker would take a lease now. Unlike a bid, it reserves nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    pub inquiry: OfferId,
    pub price: Price,
    pub slots: u16,
    /// The speed of one core, for comparing devices. 0 if it is not known.
    pub speed: u32,
}

impl Check for Quote {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}
