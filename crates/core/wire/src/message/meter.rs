//! What the payee of a service asks of its client. specs/protocol/meters.md §2.

use super::{BoundError, Check, bounded};
use pocketmesh_types::Usage;
use serde::{Deserialize, Serialize};

/// A bill for the units served since the last one. It also stands for all earlier units of its
/// agreement, so a bill that is repeated or overtaken changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Bill(pub Usage);

impl Check for Bill {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the units of a bill", self.0.names_its_units())?;
        bounded("the total of a bill", self.0.total().is_some())
    }
}
