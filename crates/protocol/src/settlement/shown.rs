//! Vouchers of ours that their payees show us, and what we do if our journal disagrees with them.
//! specs/protocol/settlement.md §8.

use super::{Effect, Event, bookkeeper::Bookkeeper, outgoing::Outgoing};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_ledger::{
    Accounts, Entry,
    record::{Content, Opened, Payment},
};
use pocketmesh_types::{Bytes, Lane, PeerId, Voucher, limits};

/// Compares shown vouchers with the accounts.
#[derive(Debug, Default)]
pub(super) struct Shown {
    /// The last voucher that each payee has shown, also as it was sealed. It waits while a payment
    /// with that payee is being written to the journal.
    waiting: BTreeMap<PeerId, (Voucher, Bytes)>,
    /// Connected peers that accept only vouchers which follow from all before them.
    strict: BTreeSet<PeerId>,
}

/// A shown voucher with which the accounts disagree.
#[derive(Debug)]
pub(super) struct Mismatch {
    voucher: Voucher,
    sealed: Bytes,
    /// Whether our journal lacks it.
    is_lost: bool,
    /// Whether its payee would accept no further voucher on our lane.
    pub needs_lane: bool,
}

impl Shown {
    pub(super) fn set_strict(&mut self, peer: PeerId, is_strict: bool) {
        if is_strict {
            self.strict.insert(peer);
        } else {
            self.strict.remove(&peer);
        }
    }

    pub(super) fn is_strict(&self, peer: &PeerId) -> bool {
        self.strict.contains(peer)
    }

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

    /// Takes the voucher that a payee has shown, and returns it if something has to be done.
    pub(super) fn take_mismatch(
        &mut self,
        bookkeeper: &Bookkeeper,
        outgoing: &Outgoing,
        payee: &PeerId,
    ) -> Option<Mismatch> {
        let accounts = bookkeeper.accounts();
        let is_lost = is_lost(accounts, &self.waiting.get(payee)?.0);
        // The payee's own voucher may set our lost one off, so it is booked first. Otherwise a
        // chain's driver could sign for a debt that does not exist.
        if bookkeeper.is_paying(payee) || (is_lost && bookkeeper.is_receiving(payee)) {
            return None;
        }
        let (voucher, sealed) = self.waiting.remove(payee)?;
        let needs_lane = self.is_strict(payee) && !is_in_step(accounts, outgoing, &voucher);
        (is_lost || needs_lane).then_some(Mismatch {
            voucher,
            sealed,
            is_lost,
            needs_lane,
        })
    }
}

impl Mismatch {
    /// Books what was lost, and chooses the lane on which payments continue.
    pub(super) fn resolve(self, bookkeeper: &mut Bookkeeper, outgoing: &mut Outgoing) {
        let voucher = self.voucher;
        let Voucher { payee, lane, .. } = voucher;
        if self.is_lost && bookkeeper.make_room_for(payee) {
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
        if self.needs_lane {
            let next = outgoing.lane(&payee).0.saturating_add(1);
            let next = ((next as usize) < limits::LANES_PER_PEER_MAX).then_some(Lane(next));
            if let Some(next) = next {
                outgoing.move_to(payee, next);
            }
            bookkeeper.emit(Effect::Notify(Event::LaneLeft { payee, next }));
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

/// Whether our next voucher, or the one under way, follows from what this voucher's payee holds.
fn is_in_step(accounts: &Accounts, outgoing: &Outgoing, voucher: &Voucher) -> bool {
    let current = outgoing.lane(&voucher.payee);
    let (lane, acknowledged) = accounts.given(&voucher.payee, current);
    if voucher.lane != current {
        return voucher.lane < current && acknowledged.0 == 0;
    }
    let is_newest = voucher.receipts_root == lane.root();
    is_newest || (outgoing.is_paying(&voucher.payee) && voucher.cumulative == acknowledged)
}
