//! What a payee tells its client about their accounts, beside acknowledgements.
//!
//! Both messages state a whole state and not a change, so the next one makes up for a lost one.

use super::{BoundError, Check, bounded};
use alloc::vec::Vec;
use pocketmesh_types::{Credits, Service};
use serde::{Deserialize, Serialize};

/// All that a worker has ever given to the receiver. specs/protocol/support.md §3.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gift {
    /// The part of the receiver's vouchers that it need not honour.
    pub amount: Credits,
    /// The processor time of the tasks. Nobody can check it.
    pub time_ms: u64,
}

impl Check for Gift {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The limits of debt that the receiver has reached at the sender. specs/protocol/settlement.md §5.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DebtLimits {
    /// Computing is `None`. The receiver has paid for each of these services, and so knows it.
    pub reached: Vec<Option<Service>>,
}

impl Check for DebtLimits {
    fn check(&self) -> Result<(), BoundError> {
        let fits = self.reached.len() <= Service::ALL.len() + 1;
        bounded("the number of limits", fits)
    }
}
