//! Work that leaves no debt. specs/protocol/support.md §3.
//!
//! The project pays as usual, and its receipts are the record of the work. A gift then gives that
//! amount back. It is booked like a voucher in the other direction, and is set off like one. So it
//! does not matter in which order it meets payments, and it uses up nothing that the giver owes.

use super::{Accounts, Applied, Wrong};
use crate::{
    books::{Account, Book, Series},
    record::{Debtor, Gift},
};
use pocketmesh_types::PeerId;

impl Accounts {
    /// The gifts between us and `peer` that have cancelled debts of `debtor`.
    pub fn gift(&self, peer: &PeerId, debtor: Debtor) -> Gift {
        let gift = self.gifts.get(&(*peer, debtor));
        gift.copied().unwrap_or_default()
    }

    /// The same with all peers that have any.
    pub fn gifts(&self, debtor: Debtor) -> impl Iterator<Item = (PeerId, Gift)> {
        let gifts = self.gifts.iter();
        gifts.filter_map(move |(&(peer, of), &gift)| (of == debtor).then_some((peer, gift)))
    }

    pub(super) fn on_gift(
        &mut self,
        peer: PeerId,
        debtor: Debtor,
        total: Gift,
    ) -> Result<Applied, Wrong> {
        let before = self.gift(&peer, debtor);
        if total == before {
            return Ok(Applied::Before);
        }
        let standing = self.standing(&peer);
        let with = |book| Account::With(peer, book);
        let (promised, debit, credit) = match debtor {
            Debtor::Them => (standing.received, Account::Expense, with(Book::Payable)),
            Debtor::Us => (standing.given, with(Book::Receivable), Account::Revenue),
        };
        let added = total.amount.checked_sub(before.amount).ok_or(Wrong::Gift)?;
        if total.amount > promised || total.time_ms < before.time_ms {
            return Err(Wrong::Gift);
        }
        self.post(peer, Series::Closing, debit, credit, added)?;
        self.gifts.insert((peer, debtor), total);
        self.net(peer);
        self.shrink_favour(peer, debtor, &standing);
        Ok(Applied::Now)
    }
}
