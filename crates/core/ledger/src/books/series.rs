//! Ids of transfers, so that each posts once, in bounded memory.
//!
//! Numbers within a series count up without gaps. A number below the next one was therefore posted,
//! even if its contents are forgotten. The contents of the last few are remembered, which reveals
//! an id that was used for two different transfers.

use super::account::Account;
use alloc::collections::VecDeque;
use pocketmesh_types::{Credits, Hash, PeerId};

/// Transfers of each series whose contents are remembered. A repetition of an older one is
/// recognised by its number alone.
const REMEMBERED: usize = 8;

/// The id of a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransferId {
    pub peer: PeerId,
    pub series: Series,
    /// From 0, without gaps.
    pub number: u64,
}

/// What causes a transfer. Each series counts for itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Series {
    /// We gave a voucher.
    Given,
    /// We received a voucher.
    Received,
    /// Mutual debts were set off against each other.
    Netting,
    /// A debt was written off, given back, or settled outside the books.
    Closing,
}

impl Series {
    /// The number of series.
    pub(super) const COUNT: usize = 4;
}

/// The progress of one series.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Progress {
    next: u64,
    /// Digests of the last transfers before `next`, oldest first.
    recent: VecDeque<Hash>,
}

/// How the number of a transfer relates to its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seen {
    Next,
    Before,
    Conflict,
    Gap(u64),
}

impl Seen {
    /// For a series that has no transfers yet.
    pub(super) fn of_none(number: u64) -> Self {
        if number == 0 {
            Self::Next
        } else {
            Self::Gap(0)
        }
    }
}

impl Progress {
    /// A series that a checkpoint restored. The contents of its last transfers are unknown.
    pub(super) fn at(next: u64) -> Self {
        Self {
            next,
            recent: VecDeque::new(),
        }
    }

    pub(super) fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn seen(&self, number: u64, transfer: &Transfer) -> Seen {
        if number >= self.next {
            return if number == self.next {
                Seen::Next
            } else {
                Seen::Gap(self.next)
            };
        }
        let back = usize::try_from(self.next - number).unwrap_or(usize::MAX);
        let known = self
            .recent
            .len()
            .checked_sub(back)
            .and_then(|at| self.recent.get(at));
        if known.is_none_or(|known| *known == digest(transfer)) {
            Seen::Before
        } else {
            Seen::Conflict
        }
    }

    pub(super) fn record(&mut self, transfer: &Transfer) {
        self.next += 1;
        if self.recent.len() == REMEMBERED {
            self.recent.pop_front();
        }
        self.recent.push_back(digest(transfer));
    }
}

fn digest(transfer: &Transfer) -> Hash {
    let account = |account: super::Account| match account {
        super::Account::Revenue => [0, 0],
        super::Account::Expense => [1, 0],
        super::Account::With(_, book) => [2, book as u8],
    };
    Hash::of_parts(
        "pocketmesh transfer 1",
        &[
            &account(transfer.debit),
            &account(transfer.credit),
            &transfer.amount.0.to_be_bytes(),
        ],
    )
}

/// An amount that moves from one account to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    pub id: TransferId,
    pub debit: Account,
    pub credit: Account,
    pub amount: Credits,
}
