//! What a peer asks its driver to do: the right side of the seam.
//!
//! [`Effect`] is the counterpart of [`Input`](crate::Input). It also carries the [`Event`]s that
//! people read in the log.

use crate::{
    input::{CommandId, Item},
    record::{Record, RecordId},
    settlement::{self, StoreId},
};
use alloc::{string::String, vec::Vec};
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{
    Acceptance, Bytes, JobId, OfferId, PeerId,
    payment::{PaymentAck, Receipt, Voucher},
};
use pocketmesh_wire::{Message, Payment, fleet::Invitation, invitation::Ticket};

/// Something for the driver to do.
///
/// [`Peer::handle`](crate::Peer::handle) returns effects as an ordered list. The driver carries
/// them out in that order, and may let slow ones run in the background. Some of them expect an
/// answer, which carries the same id: see the table at [`Input`](crate::Input). What one service
/// alone needs is in that service's own enum, and has one variant here.
///
/// An effect that relies on a record is never returned before the driver has confirmed that the
/// record is on disk. So a driver may be stopped between any two effects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a message to one peer.
    Send {
        to: PeerId,
        /// The driver signs it if messages of this kind carry a signature.
        message: Message,
        /// Small blobs to send with it.
        attached: Vec<Bytes>,
    },
    /// Gossip a message to the part of the mesh nearest to `near`.
    Publish {
        message: Message,
        /// The offer that the message is about.
        near: OfferId,
        /// 2^-depth of the mesh is to hear it; 0 means everybody.
        depth: u8,
    },
    /// Try to connect to this peer.
    Connect {
        peer: PeerId,
        /// Addresses that the peer has published, in the transport's own format.
        contacts: Vec<Bytes>,
    },
    /// Tell the network what to do with a gossiped message: pass it on, drop it, or penalise its
    /// sender.
    ReportGossip {
        token: u64,
        acceptance: Acceptance,
    },
    /// Fetch an item from one of these peers.
    Fetch {
        item: Item,
        /// Its length in bytes. For a tree, the length of the list of its files.
        len: u64,
        /// The most bytes that all files of a tree may have together.
        files_max: u64,
        /// Peers that should have it, best first.
        from: Vec<PeerId>,
        /// Peers that fetch the same item at the same time. They can exchange parts instead of
        /// loading all of them from `from`.
        co_fetchers: Vec<PeerId>,
        /// Whether it is the input or an output of one task. Then a search would find no provider
        /// besides `from`, and nobody needs to know that we have it.
        is_of_task: bool,
    },
    /// Append a record to the journal. Answer with [`Stored`](crate::Input::Stored) once it is
    /// synced.
    Store {
        /// Returned with `Stored`.
        id: RecordId,
        record: Record,
    },
    /// Sign these statements and append them to the journal as [`Content::Paid`]. Answer with
    /// [`Paid`](crate::Input::Paid).
    Pay {
        /// Returned with `Paid`.
        id: StoreId,
        /// To be signed in this order.
        receipts: Vec<Receipt>,
        /// The voucher that pays them.
        voucher: Voucher,
    },
    /// Append a record about credit to the journal. Answer with
    /// [`CreditStored`](crate::Input::CreditStored) once it is synced.
    StoreCredit {
        /// Returned with `CreditStored`.
        id: StoreId,
        content: Content,
    },
    /// Sign this acknowledgement, and send it to the client as the only statement of a
    /// [`Payment`].
    AckPayment(PaymentAck),
    /// Answer a command.
    Reply {
        command: CommandId,
        reply: Reply,
    },
    /// Disconnect from this peer and ban it for a while.
    Disconnect {
        peer: PeerId,
        /// For the log.
        reason: &'static str,
    },
    /// A peer no longer belongs to our fleet. Pause the jobs that it has handed over to us: they
    /// spend our credit, and a thief may have submitted them.
    FormerMember {
        peer: PeerId,
        /// For the log.
        reason: &'static str,
    },
    /// Report an event for the log.
    Notify(Event),
    Compute(crate::compute::Effect),
    Service(ServiceEffect),
    Membership(crate::membership::Effect),
}

impl From<settlement::Effect> for Effect {
    fn from(effect: settlement::Effect) -> Self {
        match effect {
            settlement::Effect::Pay {
                id,
                receipts,
                voucher,
            } => Self::Pay {
                id,
                receipts,
                voucher,
            },
            settlement::Effect::Store { id, content } => Self::StoreCredit { id, content },
            settlement::Effect::Send { to, statements } => Self::Send {
                to,
                message: Payment { statements }.into(),
                attached: Vec::new(),
            },
            settlement::Effect::Tell { to, message } => Self::Send {
                to,
                message: *message,
                attached: Vec::new(),
            },
            settlement::Effect::AckPayment(ack) => Self::AckPayment(ack),
            settlement::Effect::Notify(event) => Self::Notify(Event::Credit(event)),
        }
    }
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The job is on disk, and work on it has begun.
    Submitted(JobId),
    /// The job begins no more tasks, or had already ended.
    Stopped,
    /// It is on disk that the job is paused, or goes on.
    Steered,
    /// It is on disk that the outputs of the job need not be kept any more.
    Released,
    /// There is no such job.
    UnknownJob,
    /// A device can join our fleet with this invitation.
    Invited(Invitation),
    /// The list of our fleet is changed on disk, or this device has left it.
    FleetChanged,
    /// Devices can enter our closed mesh with this ticket.
    Ticket(Ticket),
    /// A change of the closed mesh is on disk, or its survey has ended.
    MeshUpdated,
    /// The command was refused, for this reason.
    Refused(String),
}

/// Something that people may want to read in the log. Events decide nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    Credit(settlement::Event),
    Compute(crate::compute::Event),
}

macro_rules! effects {
    ($($service:ident($effect:ty),)+) => {
        /// What the driver is to do for one service.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum ServiceEffect {
            $($service($effect),)+
        }

        $(impl From<$effect> for Effect {
            fn from(effect: $effect) -> Self {
                Self::Service(ServiceEffect::$service(effect))
            }
        })+
    };
}

effects! {
    Relay(crate::services::relay::Effect),
    Storage(crate::services::storage::Effect),
    Sites(crate::services::sites::Effect),
    Studies(crate::services::studies::Effect),
    Exit(crate::services::exit::Effect),
}
