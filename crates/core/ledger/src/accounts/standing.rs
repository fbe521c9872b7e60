//! What the accounts say about one peer. specs/protocol/ledger.md §2.

use pocketmesh_types::Credits;

/// The balance with one peer, in atto-credits.
///
/// Mutual debts are set off, so at most one of `owes_us` and `owed_by_us` is not zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// What the peer owes us.
    pub owes_us: Credits,
    /// What we owe the peer.
    pub owed_by_us: Credits,
    /// What the peer will owe us for results that we delivered and it has not paid yet.
    pub reserved_by_us: Credits,
    /// What we will owe the peer for results that it delivered and we have not paid yet.
    pub reserved_for_it: Credits,
    /// Everything that the peer ever promised us.
    pub received: Credits,
    /// Everything that we ever promised the peer: the value of its work for us.
    pub given: Credits,
    /// Debts of the peer that were settled outside the books.
    pub settled: Credits,
    /// Debts of ours that were settled outside the books.
    pub settled_by_us: Credits,
}

impl Standing {
    /// What the peer has done for us, by work or by settling its debts. Its promises do not count,
    /// because they cost it nothing.
    pub fn contributed(&self) -> Credits {
        self.given
            .checked_add(self.settled)
            .unwrap_or(Credits(u128::MAX))
    }

    /// What the peer owes us, including delivered results that it has not paid yet.
    pub fn debt(&self) -> Credits {
        self.owes_us
            .checked_add(self.reserved_by_us)
            .unwrap_or(Credits(u128::MAX))
    }
}
