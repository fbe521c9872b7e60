//! Our latest payments, in memory. So the receipts of a job that has just ended need no scan of the
//! journal.

use crate::statements::open_unchecked;
use pocketmesh_ledger::{Accounts, record::Payment};
use pocketmesh_types::{Bytes, JobId, Signed, Statement, merkle::Frontier};
use std::collections::VecDeque;

/// *Measured*: enough for 180,000 tasks. A larger job takes much longer than a scan.
const BYTES_MAX: usize = 2 << 20;

/// The end of the journal, as far as it is about what we pay.
#[derive(Debug, Default)]
pub struct Tail {
    events: VecDeque<Event>,
    bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) enum Event {
    Submitted(JobId),
    /// A payment, and the receipts before it on its lane.
    Paid(Payment, Frontier),
    Acknowledged(Bytes),
}

/// All payments since a job was submitted.
#[derive(Debug)]
pub struct SinceSubmission(pub(super) Vec<Event>);

impl Tail {
    /// A job was submitted.
    pub fn on_submitted(&mut self, job: JobId) {
        self.push(Event::Submitted(job));
    }

    /// A payment is on disk, and not in the `accounts` yet.
    pub fn on_paid(&mut self, payment: &Payment, accounts: &Accounts) {
        if let Ok(Signed {
            statement: Statement::Voucher(voucher),
            ..
        }) = open_unchecked(&payment.voucher)
        {
            let (lane, _) = accounts.given(&voucher.payee, voucher.lane);
            self.push(Event::Paid(payment.clone(), lane.frontier().clone()));
        }
    }

    /// A payee has acknowledged a voucher.
    pub fn on_acknowledged(&mut self, sealed: &Bytes) {
        self.push(Event::Acknowledged(sealed.clone()));
    }

    /// `None` if the job is older than the tail.
    pub fn since(&self, job: JobId) -> Option<SinceSubmission> {
        let mut events = self.events.iter();
        events.find(|event| matches!(event, Event::Submitted(other) if *other == job))?;
        Some(SinceSubmission(events.cloned().collect()))
    }

    fn push(&mut self, event: Event) {
        self.bytes += event.bytes();
        self.events.push_back(event);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

impl Event {
    fn bytes(&self) -> usize {
        let on_heap = match self {
            Self::Submitted(_) => 0,
            Self::Paid(Payment { receipts, voucher }, before) => {
                let receipts: usize = receipts.iter().map(Bytes::len).sum();
                receipts + voucher.len() + size_of_val(before.peaks())
            }
            Self::Acknowledged(sealed) => sealed.len(),
        };
        size_of::<Self>() + on_heap
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credit::rig::job;

    #[test]
    fn a_job_whose_first_payments_are_dropped_is_unknown() {
        let mut tail = Tail::default();
        for name in ["old", "new"] {
            tail.on_submitted(job(name));
            tail.on_acknowledged(&Bytes(vec![0; BYTES_MAX / 2]));
        }
        assert!(tail.since(job("old")).is_none());
        assert_eq!(tail.since(job("new")).expect("known").0.len(), 1);
    }
}
