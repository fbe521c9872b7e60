//! Vouchers of ours that their payees show us, and what we do if our journal disagrees with them.
//! specs/protocol/settlement.md §8.

use super::{Effect, Event, bookkeeper::Bookkeeper, outgoing::Outgoing};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_ledger::{
    Accounts, Entry,
    record::{Content, Opened, Payment},
};
use pocketmesh_types::{Bytes, PeerId, Voucher};

/// Compares shown vouchers with the accounts.
#[derive(Debug, Default)]
pub(super) struct Shown {
    /// The last voucher that each payee has shown, also as it was sealed. It waits while a payment
    /// with that payee is being written to the journal.
    waiting: BTreeMap<PeerId, (Voucher, Bytes)>,
}

/// A shown voucher that our journal lacks.
#[derive(Debug)]
pub(super) struct Lost {
    voucher: Voucher,
    sealed: Bytes,
}

impl Shown {
    /// Whether a voucher that this payee has shown is not compared yet.
    pub(super) fn is_waiting(&self, payee: &PeerId) -> bool {
        self.waiting.contains_key(payee)
    }

    /// Whether that voucher is one that our journal lacks.
    pub(super) fn is_lost(&self, accounts: &Accounts, payee: &PeerId) -> bool {
        let shown = self.waiting.get(payee);
        shown.is_some_and(|(voucher, _)| is_lost(accounts, voucher))
    }

    /// The payee of a voucher of ours shows it to us.
    pub(super) fn insert(&mut self, voucher: Voucher, sealed: Bytes) {
        self.waiting.insert(voucher.payee, (voucher, sealed));
    }

    /// Takes the voucher that a payee has shown, and returns it if our journal lacks it.
    pub(super) fn take_lost(&mut self, bookkeeper: &Bookkeeper, payee: &PeerId) -> Option<Lost> {
        let is_lost = self.is_lost(bookkeeper.accounts(), payee);
        // The payee's own voucher may set our lost one off, so it is booked first. Otherwise a
        // chain's driver could sign for a debt that does not exist.
        if bookkeeper.is_paying(payee) || (is_lost && bookkeeper.is_receiving(payee)) {
            return None;
        }
        let (voucher, sealed) = self.waiting.remove(payee)?;
        is_lost.then_some(Lost { voucher, sealed })
    }
}

impl Lost {
    /// Books the difference, so that payments continue from this voucher.
    pub(super) fn book(self, bookkeeper: &mut Bookkeeper, outgoing: &mut Outgoing) {
        let voucher = self.voucher;
        let Voucher { payee, lane, .. } = voucher;
        if !bookkeeper.make_room_for(payee) {
            return;
        }
        let behind = Event::Behind {
            payee,
            lane,
            ours: bookkeeper.accounts().given(&payee, lane).0.cumulative(),
            theirs: voucher.cumulative,
        };
        let entry = Entry::CaughtUp(Opened {
            receipts: Vec::new(),
            voucher,
        });
        let content = Content::CaughtUp(Payment {
            receipts: Vec::new(),
            voucher: self.sealed.clone(),
        });
        if bookkeeper.record(&entry, content) {
            bookkeeper.set_newest(&voucher, self.sealed);
            outgoing.on_caught_up(&voucher);
            bookkeeper.emit(Effect::Notify(behind));
        }
    }
}

/// Whether a voucher promises more than the accounts know, or as much as a different payment that
/// waits for its acknowledgement. A lower one proves nothing: anybody can keep old vouchers.
fn is_lost(accounts: &Accounts, voucher: &Voucher) -> bool {
    let (lane, acknowledged) = accounts.given(&voucher.payee, voucher.lane);
    let ours = lane.cumulative();
    let is_rival = acknowledged < ours && voucher.receipts_root != lane.root();
    voucher.cumulative > ours || (voucher.cumulative == ours && is_rival)
}
