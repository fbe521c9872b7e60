//! What settlement asks its caller to do, and what it reports.

use super::agreement::Agreement;
use alloc::{boxed::Box, vec::Vec};
use pocketmesh_ledger::{
    accounts::Wrong,
    payment_batches::Dispute,
    record::{Content, Unreadable},
};
use pocketmesh_types::{Bytes, Credits, Lane, LeaseId, PaymentAck, PeerId, Receipt, Voucher};
use pocketmesh_wire::Message;

/// Identifies a record that is being written to the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoreId(pub u64);

/// Something for the caller to do, in this order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Sign these statements and append them to the journal as [`Content::Paid`]. Then call
    /// [`State::on_paid`](super::State::on_paid) with the signed statements.
    Pay {
        id: StoreId,
        receipts: Vec<Receipt>,
        /// The voucher that pays the receipts.
        voucher: Voucher,
    },
    /// Append this record to the journal, then call [`State::on_stored`](super::State::on_stored).
    Store { id: StoreId, content: Content },
    /// Send these signed statements.
    Send { to: PeerId, statements: Vec<Bytes> },
    /// Send a notice about the accounts.
    Tell { to: PeerId, message: Box<Message> },
    /// Sign this acknowledgement and send it to its client.
    AckPayment(PaymentAck),
    /// Report an event for the log.
    Notify(Event),
}

/// Something that people may want to read in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A client's receipt does not match the delivered results. We reject the payment. As long as
    /// it is unpaid, the client gets no more work than was already at stake.
    Disputed {
        client: PeerId,
        lease: LeaseId,
        why: Dispute,
    },
    /// A payment is invalid, or does not follow from those before it. We reject it.
    Refused { peer: PeerId, why: Refusal },
    /// We have left the payee of a service.
    Overbilled(Overbilled),
    /// A payee holds a voucher of ours that is missing from our journal, because somebody restored
    /// an older copy of it. We have booked the difference.
    Behind {
        payee: PeerId,
        lane: Lane,
        /// The sum that our journal says we have promised.
        ours: Credits,
        /// The sum that we have really promised.
        theirs: Credits,
    },
    /// A client's voucher did not follow from our journal, because one of us was restored from a
    /// backup. We have accepted its sum.
    CaughtUp {
        client: PeerId,
        /// The part of that sum for which we have no receipts.
        missing: Credits,
    },
}

/// Why a payment was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A statement cannot be opened.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    /// The accounts do not accept it.
    #[error(transparent)]
    Wrong(#[from] Wrong),
    #[error("its sender is not a party to it")]
    Sender,
    /// It pays for leases that we do not know, and we have accepted many such payments since the
    /// start. The limit keeps others from filling the journal with them.
    #[error("it pays for unknown leases, and no more such payments are accepted before a restart")]
    UnknownLeases,
}

/// A payee has billed far more than we have confirmed, for longer than units take to arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overbilled {
    pub agreement: Agreement,
    pub billed: u64,
    pub confirmed: u64,
}
