//! Opens the accounts with one counterparty from the sums of a checkpoint, and closes them.
//!
//! The stated sums must balance by themselves: among the accounts with this peer and its part of
//! revenue and expense, debits equal credits. So the books balance after every opening, as after
//! every entry.

use super::{
    Account, Balance, Book, Books, Counterparty, Refused, balance::Totals, check_limits,
    series::Progress,
};
use pocketmesh_types::{Credits, PeerId, limits};
use serde::{Deserialize, Serialize};

/// The accounts with a peer, in the order of [`Sums`].
const BOOKS: [Book; 4] = [
    Book::Receivable,
    Book::Payable,
    Book::WrittenOff,
    Book::Settled,
];

/// Everything ever posted to the accounts with one peer, in the order receivable, payable, written
/// off, settled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sums {
    /// In atto-credits.
    pub debits: [Credits; 4],
    /// In atto-credits.
    pub credits: [Credits; 4],
    /// The number of transfers in each [`Series`](super::Series).
    pub transfers: [u64; 4],
}

impl Books {
    /// All counterparties, the one with the oldest last transfer first.
    pub fn peers_by_age(&self) -> impl Iterator<Item = PeerId> {
        let mut peers: alloc::vec::Vec<_> = self
            .counterparties
            .iter()
            .map(|(peer, counterparty)| (counterparty.last_post, *peer))
            .collect();
        peers.sort_unstable();
        peers.into_iter().map(|(_, peer)| peer)
    }

    /// Whether an amount is reserved with `peer`.
    pub fn has_reservations(&self, peer: &PeerId) -> bool {
        self.counterparties
            .get(peer)
            .is_some_and(|counterparty| !counterparty.reservations.is_empty())
    }

    /// Whether `peer` has accounts, or could get them while `entering` other peers get theirs.
    pub fn has_room_for(&self, peer: &PeerId, entering: usize) -> bool {
        self.counterparties.len() + entering < limits::COUNTERPARTIES_MAX
            || self.counterparties.contains_key(peer)
    }

    /// The sums of the accounts with `peer`.
    pub fn sums(&self, peer: &PeerId) -> Sums {
        let Some(counterparty) = self.counterparties.get(peer) else {
            return Sums::default();
        };
        Sums {
            debits: BOOKS.map(|book| counterparty.balances[book as usize].debits),
            credits: BOOKS.map(|book| counterparty.balances[book as usize].credits),
            transfers: core::array::from_fn(|series| counterparty.series[series].next()),
        }
    }

    /// Opens the accounts with `peer` at these sums. There must be none yet.
    pub fn open(&mut self, peer: PeerId, sums: &Sums) -> Result<(), Refused> {
        if self.counterparties.contains_key(&peer) {
            return Err(Refused::Accounts);
        }
        if !self.has_room_for(&peer, 0) {
            return Err(Refused::TooManyPeers);
        }
        let mut counterparty = Counterparty {
            series: sums.transfers.map(Progress::at),
            ..Counterparty::default()
        };
        let mut totals = self.totals;
        for (at, book) in BOOKS.into_iter().enumerate() {
            let balance = Balance {
                debits: sums.debits[at],
                credits: sums.credits[at],
                ..Balance::default()
            };
            check_limits(Account::With(peer, book), balance, Credits::default())?;
            totals = totals.with(Balance::default(), balance)?;
            counterparty.balances[book as usize] = balance;
        }
        let (revenue, expense) = self
            .own_with(sums, Credits::checked_add)
            .ok_or(Refused::Overflow)?;
        self.replace_own(totals, revenue, expense)?;
        self.posts += 1;
        counterparty.last_post = self.posts;
        self.counterparties.insert(peer, counterparty);
        Ok(())
    }

    /// Closes the accounts with `peer` and takes its part out of revenue and expense. Refused while
    /// either side owes anything or an amount is reserved.
    pub fn close(&mut self, peer: &PeerId) -> Result<(), Refused> {
        let sums = self.sums(peer);
        let Some(counterparty) = self
            .counterparties
            .get(peer)
            .filter(|counterparty| counterparty.reservations.is_empty())
        else {
            return Err(Refused::Accounts);
        };
        let is_owed = |book: Book| {
            let balance = counterparty.balances[book as usize];
            balance.debits != balance.credits
        };
        if is_owed(Book::Receivable) || is_owed(Book::Payable) {
            return Err(Refused::Accounts);
        }
        let mut totals = self.totals;
        for balance in counterparty.balances {
            totals = totals.with(balance, Balance::default())?;
        }
        let (revenue, expense) = self
            .own_with(&sums, Credits::checked_sub)
            .ok_or(Refused::Overflow)?;
        self.replace_own(totals, revenue, expense)?;
        self.counterparties.remove(peer);
        Ok(())
    }

    /// Revenue and expense after a peer's part is added or subtracted: what it ever promised us,
    /// and what we ever promised it.
    fn own_with(
        &self,
        sums: &Sums,
        change: impl Fn(Credits, Credits) -> Option<Credits>,
    ) -> Option<(Balance, Balance)> {
        let revenue = Balance {
            credits: change(self.revenue.credits, sums.debits[0])?,
            ..self.revenue
        };
        let expense = Balance {
            debits: change(self.expense.debits, sums.credits[1])?,
            ..self.expense
        };
        Some((revenue, expense))
    }

    fn replace_own(
        &mut self,
        totals: Totals,
        revenue: Balance,
        expense: Balance,
    ) -> Result<(), Refused> {
        let totals = totals
            .with(self.revenue, revenue)?
            .with(self.expense, expense)?;
        if !totals.are_balanced() {
            return Err(Refused::Unbalanced);
        }
        self.totals = totals;
        self.revenue = revenue;
        self.expense = expense;
        Ok(())
    }
}
