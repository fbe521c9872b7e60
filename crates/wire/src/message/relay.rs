//! Paying a relay when one of the two peers is older than meters. specs/protocol/nat.md §4.

use super::{BoundError, Check, bounded};
use pocketmesh_types::{AgreementId, PerGib, Service, Usage, limits};
use serde::{Deserialize, Serialize};

/// A relay's bill for what it has carried since its last one, under no agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayBill {
    /// To the client and from it.
    pub bytes: u64,
    pub per_gib: PerGib,
}

impl Check for RelayBill {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the price of a relay",
            limits::RELAY_PRICES.contains(&self.per_gib.0),
        )
    }
}

impl From<RelayBill> for Usage {
    fn from(bill: RelayBill) -> Self {
        Self {
            service: Service::Relay,
            agreement: AgreementId::UNNAMED,
            units: 0..bill.bytes,
            price: bill.per_gib.into(),
        }
    }
}

impl From<&Usage> for RelayBill {
    /// Relays state their prices for a GiB.
    fn from(usage: &Usage) -> Self {
        Self {
            bytes: usage.count(),
            per_gib: PerGib(usage.price.nano),
        }
    }
}
