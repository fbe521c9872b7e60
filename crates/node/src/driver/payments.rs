//! Carries out the protocol's effects on credit: seals payments, writes them to the journal, and
//! reports what is on disk. Also handles a failure of the journal. specs/settlement.md §7.

use super::Driver;
use crate::{clock::wall, home::Size};
use pocketmesh_ledger::record::{Content, Payment};
use pocketmesh_protocol::{
    Input, Reply,
    settlement::{Event, StoreId},
};
use pocketmesh_types::{PaymentAck, Receipt, Statement, Voucher};
use pocketmesh_wire::{self as wire, Envelope, statement};

impl Driver {
    /// Seals a payment and writes it to the journal. A payment has at most 65 signatures of 20 µs
    /// each, and usually only a few. So signing on another thread would cost more than it saves.
    pub(super) fn pay(&mut self, id: StoreId, receipts: Vec<Receipt>, voucher: Voucher) {
        let key = &*self.key;
        let receipts = receipts
            .into_iter()
            .map(|receipt| statement::seal(&Statement::Receipt(receipt), key))
            .collect();
        let payment = Payment {
            receipts,
            voucher: statement::seal(&Statement::Voucher(voucher), key),
        };
        self.payment_log.sealed.insert(id, payment.clone());
        self.store_credit(id, Content::Paid(payment));
    }

    /// Writes a credit record to the journal.
    pub(super) fn store_credit(&mut self, id: StoreId, content: Content) {
        if let Content::Acknowledged(sealed) = &content {
            self.payment_log.tail.on_acknowledged(sealed);
        }
        self.journal.append_credit(id, wall(), content);
    }

    /// Acknowledges a client's voucher.
    pub(super) fn acknowledge(&mut self, ack: PaymentAck) {
        let statements = vec![statement::seal(&Statement::PaymentAck(ack), &*self.key)];
        let message = wire::Message::Payment(wire::Payment { statements });
        let bytes = Envelope::seal(&message, Vec::new(), &*self.key).encode();
        if let Err(error) = self.network.send(ack.client, bytes) {
            // The client will show its voucher again, and then gets another acknowledgement.
            tracing::debug!(peer = %ack.client, %error, "failed to send an acknowledgement");
        }
    }

    /// Returns the protocol's input for a credit record that is now on disk.
    pub(super) fn on_credit_stored(&mut self, id: StoreId) -> Input {
        match self.payment_log.sealed.remove(&id) {
            Some(payment) => {
                self.payment_log.stored.send_replace(());
                let accounts = self.peer.settlement().accounts();
                self.payment_log.tail.on_paid(&payment, accounts);
                Input::Paid { id, payment }
            }
            None => Input::CreditStored { id },
        }
    }

    /// Turns an event about payments into a warning for the owner.
    pub(super) fn on_credit_event(&mut self, event: Event) {
        let (about, text) = match event {
            Event::Disputed { client, lease, why } => (
                Some(client),
                format!(
                    "rejected a receipt of {client} under lease {}: {why}",
                    lease.short()
                ),
            ),
            Event::Refused { peer, why } => {
                (Some(peer), format!("rejected a payment of {peer}: {why}"))
            }
            Event::Overbilled {
                relay,
                billed,
                metered,
            } => {
                let text = format!(
                    "left the relay {relay}: it billed {}, but carried only {}",
                    Size(billed),
                    Size(metered)
                );
                (Some(relay), text)
            }
            Event::Behind {
                payee,
                lane,
                ours,
                theirs,
            } => {
                let text = format!(
                    "{payee} has a voucher of ours for {theirs} credits on lane {}, but our \
                     journal knows only of {ours}: the journal is an old copy. The difference is \
                     still owed; restore the newest copy if there is one",
                    lane.0
                );
                (None, text)
            }
        };
        self.payment_log.warn(wall(), about, text);
    }

    /// Handles a failure of the journal, if there was one: refuses all waiting commands, and
    /// returns the protocol's input.
    pub(super) fn on_journal_failure(&mut self) -> Option<Input> {
        let failure = self.journal.take_failure()?;
        if failure.disk_full {
            self.space.require_restart();
        }
        let reason = failure.to_string();
        self.payment_log.sealed.clear();
        for (_, waiting) in std::mem::take(&mut self.replies) {
            // The caller may have disconnected.
            let _ = waiting.send(Reply::Refused(reason.clone()));
        }
        self.payment_log.warn(
            wall(),
            None,
            format!("PAYMENTS ARE STOPPED, and no job continues: {reason}"),
        );
        Some(Input::CreditFailed { reason })
    }

    /// Why payments are stopped, if they are.
    pub fn credit_stopped(&self) -> Option<String> {
        self.peer
            .settlement()
            .accounts()
            .halted()
            .map(str::to_owned)
    }
}
