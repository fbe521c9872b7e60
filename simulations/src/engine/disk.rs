//! The journal: signs payments, appends records, and tells the peer when they are on disk.

use super::{Core, Local, Model, State, handle_input};
use crate::sealing::seal;
use pocketmesh_ledger::{
    self as ledger,
    record::{Content, Payment},
};
use pocketmesh_protocol::{Input, Record, RecordId, compute, settlement::StoreId};
use pocketmesh_types::{Receipt, Statement, Voucher};

/// How disks behave.
pub trait Disk: State {
    /// Decides when an entry is written, with [`Core::write_at`], or crashes the peer.
    fn write(&mut self, at: u32, entry: Entry);

    /// Sees an entry as it reaches the disk. If this stops the peer, the entry stays, and the peer
    /// does not learn of it.
    fn on_written(&mut self, at: u32, entry: &mut Entry);

    /// A starting peer has found that a credit record contradicts the earlier ones.
    fn on_journal_refused(&mut self, reason: &str);
}

/// A record for the journal, with the id by which the peer waits for it.
#[derive(Debug, Clone)]
#[expect(
    clippy::large_enum_variant,
    reason = "it is boxed while it waits in the queue"
)]
pub enum Entry {
    Record(RecordId, Record),
    Credit(StoreId, ledger::Record),
}

impl Entry {
    pub(super) fn credit(id: StoreId, content: Content) -> Self {
        Self::Credit(id, ledger::Record::new(content))
    }

    pub(super) fn payment(id: StoreId, receipts: Vec<Receipt>, voucher: Voucher) -> Self {
        let receipts = receipts.into_iter().map(Statement::Receipt);
        let payment = Payment {
            receipts: receipts.map(|receipt| seal(&receipt)).collect(),
            voucher: seal(&Statement::Voucher(voucher)),
        };
        Self::credit(id, Content::Paid(payment))
    }

    /// The record, if it is about computing.
    pub fn as_compute(&self) -> Option<&compute::Record> {
        match self {
            Self::Record(_, record) => record.as_compute(),
            Self::Credit(..) => None,
        }
    }

    /// The input that reports this entry as written.
    fn report(&self) -> Input {
        match *self {
            Self::Record(record, _) => Input::Stored { record },
            Self::Credit(id, ref record) => match &record.content {
                Content::Paid(payment) => Input::Paid {
                    id,
                    payment: payment.clone(),
                },
                _ => Input::CreditStored { id },
            },
        }
    }
}

/// What becomes of an entry. A sound disk keeps it and reports it.
#[derive(Debug)]
pub struct Write {
    pub entry: Entry,
    pub is_kept: bool,
    pub is_reported: bool,
}

impl<T, E> Core<T, E> {
    /// Completes a write at the time `due`, unless the peer stops before.
    pub fn write_at(&mut self, at: u32, due: u64, write: Write) {
        self.schedule_local(at, due, Local::Written(Box::new(write)));
    }
}

/// Completes a write now.
pub fn written(model: &mut impl Model, at: u32, mut write: Write) {
    let report = write.is_reported.then(|| write.entry.report());
    if write.is_kept {
        model.on_written(at, &mut write.entry);
        let host = model.core_mut().host_mut(at);
        match write.entry {
            Entry::Record(_, record) => host.disk.push(record),
            Entry::Credit(_, record) => host.credit.push(record),
        }
    }
    if let Some(report) = report {
        handle_input(model, at, report);
    }
}
