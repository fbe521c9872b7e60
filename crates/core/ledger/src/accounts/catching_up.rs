//! Brings a channel up to a voucher that does not follow from it, because one side was restored
//! from a backup. specs/protocol/settlement.md §8.
//!
//! The highest voucher of a channel counts. Only the client can have signed it, so neither side has
//! to believe anything that the other says about its past.

use super::{Accounts, Applied, Wrong, totals_of};
use crate::{
    channels::{Broken, Channel},
    record::{Debtor, Opened},
};
use pocketmesh_types::{Credits, Voucher};

impl Accounts {
    /// Whether a payment does not continue its channel as we know it, but can replace it.
    pub fn skips(&self, payment: &Opened) -> bool {
        let (Ok(lane), Ok(totals)) = (self.lane_of(&payment.voucher), totals_of(payment)) else {
            return false;
        };
        match lane.step(&payment.voucher, &totals) {
            Err(Broken::Root | Broken::NoReceipts) => true,
            Err(Broken::Sum { found, .. }) => found > lane.cumulative(),
            _ => false,
        }
    }

    /// What a voucher adds to its channel, if the channel may catch up with it. That must cover the
    /// receipts beside it. Otherwise a client could pay with what it had promised already.
    pub fn check_catch_up(&self, payment: &Opened) -> Result<Credits, Wrong> {
        self.check_running()?;
        let lane = self.lane_of(&payment.voucher)?;
        let before = lane.cumulative();
        let found = payment.voucher.cumulative;
        let added = found.checked_sub(before);
        let added = added.ok_or(Broken::NotMonotone { before, found })?;
        let expected = lane.with(totals_of(payment)?)?.cumulative();
        if found < expected {
            return Err(Broken::Sum { expected, found }.into());
        }
        self.check_room(payment, added)?;
        Ok(added)
    }

    pub(super) fn on_caught_up(&mut self, payment: &Opened) -> Result<Applied, Wrong> {
        let added = self.check_catch_up(payment)?;
        let Voucher {
            payee,
            lane,
            cumulative,
            ..
        } = payment.voucher;
        match self.debtor_of(payment) {
            Debtor::Them => self.enter_received(payment, Channel::at(&payment.voucher), added),
            Debtor::Us => {
                let next = self.given(&payee, lane).0.caught_up(&payment.voucher);
                // The payee has shown the voucher, which is as good as an acknowledgement.
                self.enter_given(payment, (next, cumulative), added)
            }
        }
    }
}
