//! Seals the payments that the protocol decides on, and holds each until it is on disk.
//! specs/protocol/settlement.md §7.

use super::{
    receipts::{SinceSubmission, Tail},
    warnings::Warnings,
};
use pocketmesh_io::now;
use pocketmesh_ledger::{
    Accounts,
    record::{Content, Payment},
};
use pocketmesh_protocol::{
    Input,
    compute::Record,
    settlement::{Event, StoreId},
};
use pocketmesh_types::{JobId, PaymentAck, Receipt, Statement, Voucher};
use pocketmesh_wire::{self as wire, Key, Message, envelope, statement};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// The daemon's own state on payments, beside the protocol's.
pub struct Payments {
    key: Arc<Key>,
    /// Sealed payments that are on their way to the disk. The protocol has at most one per payee.
    sealed: BTreeMap<StoreId, Payment>,
    stored: watch::Sender<()>,
    /// Our latest payments, for the receipts of their jobs.
    tail: Tail,
    warnings: Warnings,
}

impl Payments {
    pub fn new(key: Arc<Key>) -> Self {
        Self {
            key,
            sealed: BTreeMap::new(),
            stored: watch::Sender::default(),
            tail: Tail::default(),
            warnings: Warnings::default(),
        }
    }

    /// Seals a payment, and returns its record for the journal. A payment has at most 65 signatures
    /// of 20 µs each, and usually only a few. So signing on another thread would cost more than it
    /// saves.
    pub fn seal(&mut self, id: StoreId, receipts: Vec<Receipt>, voucher: Voucher) -> Content {
        let key = &*self.key;
        let receipts = receipts
            .into_iter()
            .map(|receipt| statement::seal(&Statement::Receipt(receipt), key))
            .collect();
        let payment = Payment {
            receipts,
            voucher: statement::seal(&Statement::Voucher(voucher), key),
        };
        self.sealed.insert(id, payment.clone());
        Content::Paid(payment)
    }

    /// The message that acknowledges a client's voucher. If it is lost, the client shows its
    /// voucher again, and then gets another one.
    pub fn acknowledgement(&self, ack: PaymentAck) -> Message {
        tracing::debug!(peer = %ack.client.short(), total = %ack.cumulative, "was paid");
        let statements = vec![statement::seal(&Statement::PaymentAck(ack), &*self.key)];
        Message::Payment(wire::Payment { statements })
    }

    /// A record of computing goes to the journal.
    pub fn on_record(&mut self, record: &Record) {
        if let Record::Submitted { job, .. } = record {
            self.tail
                .on_submitted(JobId(envelope::id(&job.clone().into())));
        }
    }

    /// A credit record goes to the journal.
    pub fn on_credit_record(&mut self, content: &Content) {
        if let Content::Acknowledged(sealed) = content {
            self.tail.on_acknowledged(sealed);
        }
    }

    /// Returns the protocol's input for a credit record that is on disk.
    pub fn on_stored(&mut self, id: StoreId, accounts: &Accounts) -> Input {
        match self.sealed.remove(&id) {
            Some(payment) => {
                self.stored.send_replace(());
                self.tail.on_paid(&payment, accounts);
                Input::Paid { id, payment }
            }
            None => Input::CreditStored { id },
        }
    }

    /// The journal has failed, so no sealed payment will reach the disk.
    pub fn on_journal_failure(&mut self, reason: String) -> Input {
        self.sealed.clear();
        let text = format!("PAYMENTS ARE STOPPED, and no job continues: {reason}");
        self.warnings.warn(now(), None, text);
        Input::CreditFailed { reason }
    }

    pub fn on_event(&mut self, event: Event) {
        self.warnings.on_event(event);
    }

    pub fn warnings(&self) -> &Warnings {
        &self.warnings
    }

    /// Our payments since a job was submitted, if they are all still in memory.
    pub fn since(&self, job: JobId) -> Option<SinceSubmission> {
        self.tail.since(job)
    }

    /// Changes whenever a payment of ours is on disk.
    pub fn stored(&self) -> watch::Receiver<()> {
        self.stored.subscribe()
    }
}
