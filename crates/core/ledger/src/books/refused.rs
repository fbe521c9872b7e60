//! Why the books refuse an entry.

use pocketmesh_types::{Credits, limits};

/// Why an entry was refused. A refused entry changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("debit and credit are not two accounts of one counterparty")]
    Accounts,
    #[error("a balance would exceed its limit")]
    Overflow,
    /// More would be taken out of an account than it holds.
    #[error(
        "the account holds {held} atto-credits, less than the {asked} requested",
        held = .held.0,
        asked = .asked.0
    )]
    Short {
        /// The balance of the account, less what is reserved.
        held: Credits,
        asked: Credits,
    },
    #[error("transfer {0} was posted with other contents")]
    Conflict(u64),
    #[error("transfer {found} arrived while {expected} is next")]
    Gap { expected: u64, found: u64 },
    #[error("the amount is not reserved")]
    NotReserved,
    #[error(
        "{max} reservations are open with this peer",
        max = limits::RESERVATIONS_PER_PEER_MAX
    )]
    TooManyReservations,
    #[error("there are accounts with {max} peers already", max = limits::COUNTERPARTIES_MAX)]
    TooManyPeers,
    #[error("debits and credits would differ; this is a bug, and nothing was entered")]
    Unbalanced,
}
