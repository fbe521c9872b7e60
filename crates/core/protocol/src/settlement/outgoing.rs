//! Our payments that are on disk, until their payees acknowledge them.
//!
//! Functions without a comment here are documented in [`State`](super::State), under the same
//! names.

use super::{Effect, bookkeeper::Bookkeeper};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_ledger::record::{Content, Entry, Open, Opened, Payment, Unreadable};
use pocketmesh_types::{Bytes, Lane, LeaseId, PaymentAck, PeerId, Voucher};

/// After this many intervals a payment is resent for the last time. From then on it is resent only
/// when the payee connects.
const RETRANSMIT_INTERVALS_MAX: u32 = 64;

/// Our unacknowledged payments, and the channel that we use with each payee.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    /// At most one payment to each payee. It is resent until the payee acknowledges it.
    sent: BTreeMap<PeerId, Sent>,
    /// The current channel with each payee. We open only channel 0, but a journal may have later
    /// ones.
    lanes: BTreeMap<PeerId, Lane>,
}

/// A payment that is on disk and may leave.
#[derive(Debug)]
pub(super) struct Sent {
    payment: Payment,
    voucher: Voucher,
    /// The number of tasks that it pays under each lease.
    tasks: BTreeMap<LeaseId, u64>,
    /// The number of retransmission intervals since it was sent.
    intervals: u32,
}

impl Sent {
    pub(super) fn new(payment: Payment, opened: &Opened) -> Self {
        let mut tasks = BTreeMap::new();
        for charge in opened.tasks() {
            *tasks.entry(charge.lease).or_default() += charge.count();
        }
        Self {
            payment,
            voucher: opened.voucher,
            tasks,
            intervals: 0,
        }
    }

    fn statements(&self) -> Vec<Bytes> {
        self.payment
            .receipts
            .iter()
            .chain([&self.payment.voucher])
            .cloned()
            .collect()
    }
}

impl Outgoing {
    /// Whether this payee has not acknowledged a payment yet.
    pub(super) fn is_paying(&self, payee: &PeerId) -> bool {
        self.sent.contains_key(payee)
    }

    /// Whether a payment to this payee has gone unacknowledged for a whole interval.
    pub(super) fn is_overdue(&self, payee: &PeerId) -> bool {
        // All payments share one timer, so the first interval may be very short.
        self.sent.get(payee).is_some_and(|sent| sent.intervals > 1)
    }

    /// Adds unacknowledged payments to the records of a checkpoint.
    pub(super) fn add_unacknowledged(&self, records: &mut [Content]) {
        for record in records {
            if let Content::Opening(opening) = record {
                let sent = self.sent.get(&opening.peer);
                opening.unacknowledged = sent.map(|sent| sent.payment.clone());
            }
        }
    }

    /// The number of tasks that the unacknowledged payment to this payee pays under a lease.
    pub(super) fn tasks_of(&self, payee: &PeerId, lease: &LeaseId) -> u64 {
        let sent = self.sent.get(payee);
        sent.and_then(|sent| sent.tasks.get(lease).copied())
            .unwrap_or(0)
    }

    /// The current channel with this payee.
    pub(super) fn lane(&self, payee: &PeerId) -> Lane {
        self.lanes.get(payee).copied().unwrap_or_default()
    }

    /// Sends a payment for the first time.
    pub(super) fn send(&mut self, bookkeeper: &mut Bookkeeper, sent: Sent) {
        let to = sent.voucher.payee;
        let statements = sent.statements();
        self.sent.insert(to, sent);
        bookkeeper.emit(Effect::Send { to, statements });
    }

    /// Replays one record of the journal.
    pub(super) fn restore(
        &mut self,
        content: &Content,
        entry: &Entry,
        open: &impl Open,
    ) -> Result<(), Unreadable> {
        match (content, entry) {
            (Content::Paid(payment), Entry::Paid(opened)) => self.await_ack(payment, opened),
            (_, Entry::Acknowledged(ack)) => self.on_ack(ack),
            // A voucher to us names ourselves as its payee, and so changes no channel in use.
            (_, Entry::CaughtUp(opened)) => self.on_caught_up(&opened.voucher),
            (Content::Opening(opening), _) => {
                if let Some(lane) = opening.given.iter().map(|state| state.lane).max() {
                    self.lanes.insert(opening.peer, Lane(lane));
                }
                if let Some(payment) = &opening.unacknowledged {
                    self.await_ack(payment, &payment.open(open)?);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Resends a payment from before the restart until the payee acknowledges it.
    fn await_ack(&mut self, payment: &Payment, opened: &Opened) {
        let Voucher { payee, lane, .. } = opened.voucher;
        self.sent.insert(payee, Sent::new(payment.clone(), opened));
        self.lanes.insert(payee, lane);
    }

    pub(super) fn on_connected(&mut self, bookkeeper: &mut Bookkeeper, payee: PeerId) -> bool {
        let Some(sent) = self.sent.get_mut(&payee) else {
            return false;
        };
        sent.intervals = 0;
        bookkeeper.emit(Effect::Send {
            to: payee,
            statements: sent.statements(),
        });
        true
    }

    pub(super) fn retransmit(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        is_here: impl Fn(&PeerId) -> bool,
    ) -> bool {
        let mut more = false;
        for (&to, sent) in self.sent.iter_mut().filter(|(payee, _)| is_here(payee)) {
            sent.intervals = sent.intervals.saturating_add(1);
            more |= sent.intervals < RETRANSMIT_INTERVALS_MAX;
            if sent.intervals.is_power_of_two() && sent.intervals <= RETRANSMIT_INTERVALS_MAX {
                let statements = sent.statements();
                bookkeeper.emit(Effect::Send { to, statements });
            }
        }
        more
    }

    /// Stops resending the payment that this acknowledges.
    pub(super) fn on_ack(&mut self, ack: &PaymentAck) {
        let PaymentAck {
            payee,
            lane,
            cumulative,
            ..
        } = *ack;
        if let Some(Sent { voucher, .. }) = self.sent.get(&payee)
            && voucher.lane == lane
            && voucher.cumulative <= cumulative
        {
            self.sent.remove(&payee);
        }
    }

    /// Our channel has caught up with a voucher. That covers the payment under way, unless this is
    /// on a later channel.
    pub(super) fn on_caught_up(&mut self, voucher: &Voucher) {
        if voucher.lane >= self.lane(&voucher.payee) {
            self.lanes.insert(voucher.payee, voucher.lane);
            self.sent.remove(&voucher.payee);
        }
    }
}
