//! The accounts that the books keep.

use pocketmesh_types::PeerId;

/// An account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Account {
    /// What all peers have promised us for work, or given back to us.
    Revenue,
    /// What we have promised all peers for work, or given back to them.
    Expense,
    /// An account with one counterparty.
    With(PeerId, Book),
}

/// The accounts with one counterparty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Book {
    /// What the peer owes us: debits less credits.
    Receivable,
    /// What we owe the peer: credits less debits.
    Payable,
    /// Debts of the peer that we have given up.
    WrittenOff,
    /// Debts that a settlement driver settled outside these books.
    Settled,
}
