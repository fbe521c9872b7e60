//! What a driver tells a peer: the left side of the seam.
//!
//! [`Input`] lists everything that can happen to a peer. [`Effect`](crate::Effect) is its
//! counterpart.

use crate::{
    admission::Admission, capacity::Equipment, consent::Grants, measures, record::RecordId,
    settlement::StoreId,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::{driver::Backing, priority::Unpaid, record::Payment};
use pocketmesh_types::{
    BlobId, Bytes, JobId, NoBidReason, PeerId, PerGib, Prefix, Price, Route, UnixTime,
};
use pocketmesh_wire::{Message, Verified};

/// Identifies a command, so that its reply reaches the person who gave it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandId(pub u64);

/// Content that can be fetched from other peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    Blob(BlobId),
    /// The list of a tree's files, and every file in it.
    Tree(BlobId),
}

/// Bulk data has moved to or from a connected peer. The driver reports it every few seconds.
#[derive(Debug, Clone, Copy)]
pub struct Transferred {
    pub peer: PeerId,
    /// Since the last report.
    pub bytes: u64,
    /// Whether our own line, or the owner's limit on it, has set the pace.
    pub is_line_full: bool,
}

/// The data of one of our jobs fills our line. The driver reports it every few seconds.
#[derive(Debug, Clone, Copy)]
pub struct Uploading {
    pub bytes_per_second: u64,
    /// What has yet to leave of the first copy of its program and files.
    pub file_bytes_left: u64,
}

/// Everything that can happen to a peer.
///
/// Some inputs report facts about the outside world: connections, messages, the time, the state of
/// the device. The others answer an [`Effect`](crate::Effect) and carry the id that came with it:
///
/// | effect | answer |
/// | --- | --- |
/// | [`Fetch`](crate::Effect::Fetch) | [`Fetched`](Self::Fetched) |
/// | [`Store`](crate::Effect::Store) | [`Stored`](Self::Stored) |
/// | [`Pay`](crate::Effect::Pay) | [`Paid`](Self::Paid) |
/// | [`StoreCredit`](crate::Effect::StoreCredit) | [`CreditStored`](Self::CreditStored) |
///
/// An answer may arrive late, or never. An answer that the peer no longer needs is ignored.
///
/// What concerns one service alone is in that service's own enum, and has one variant here.
#[derive(Debug, Clone)]
pub enum Input {
    /// Direct messages can now be exchanged with this peer.
    PeerConnected {
        peer: PeerId,
        /// The prefix whose limits it shares: that of its address or its relay, if that is public.
        prefix: Option<Prefix>,
        /// What shows its address to jobs.
        route: Route,
        /// Whether it has our protocol number. If not, the driver passes only messages of the base,
        /// in both directions. specs/protocol/network.md §9.
        is_compatible: bool,
    },
    /// The network has measured the line to a connected peer.
    RoundTrip {
        peer: PeerId,
        time: Duration,
    },
    Transferred(Transferred),
    Uploading(JobId, Uploading),
    /// Direct messages can no longer be exchanged with this peer.
    PeerDisconnected {
        peer: PeerId,
    },
    /// A peer sent a message to us alone.
    MessageReceived {
        /// The sender. If the message carries a signature, it is the sender's own.
        from: PeerId,
        message: Verified<Message>,
    },
    /// A gossiped message arrived. The driver passes it on only if
    /// [`Effect::ReportGossip`](crate::Effect::ReportGossip) says so.
    GossipHeard {
        /// The network's handle for this message.
        token: u64,
        /// The depth of the topic on which it arrived: the number of leading bits that our name
        /// shares with the offer's id.
        depth: u8,
        message: Verified<Message>,
    },
    /// A fetch ended.
    Fetched {
        item: Item,
        /// Whether the complete item is now in our store.
        found: bool,
    },
    /// Our store has no room for an item that we fetch. [`Fetched`](Self::Fetched) follows.
    NoRoom(Item),
    /// What the network knows about the mesh. The driver reports it at the start and from time to
    /// time.
    Mesh {
        /// The estimated number of other peers.
        peers: usize,
        /// Addresses at which this peer can be reached, in the transport's own format. Only the
        /// first few are used.
        contacts: Vec<Bytes>,
    },
    /// A neighbour says that another device has our identity. It is shown, and decides nothing.
    DuplicateIdentity,
    /// The blobs that we have sent to a peer.
    Sent {
        peer: PeerId,
        /// The total since the start.
        bytes: u64,
    },
    /// A record is on disk, synced.
    Stored {
        record: RecordId,
    },
    /// A payment is signed and on disk, as [`Effect::Pay`](crate::Effect::Pay) asked.
    Paid {
        id: StoreId,
        /// The signed statements.
        payment: Payment,
    },
    /// A record about credit is on disk, as [`Effect::StoreCredit`](crate::Effect::StoreCredit)
    /// asked.
    CreditStored {
        id: StoreId,
    },
    /// What the final blocks of a chain say. Nothing is secured by a peer that is not listed. The
    /// driver repeats it about once a second, if this peer has joined a chain.
    Backings(BTreeMap<PeerId, Backing>),
    /// The journal failed or was found damaged. From now on no payment is made or accepted, and
    /// nobody is served.
    CreditFailed {
        reason: String,
    },
    /// The device's contribution has changed.
    DeviceChanged {
        /// How many tasks it runs at once; 0 while it may not work.
        slots: u16,
    },
    /// Whether the device only completes the tasks that it has begun for others. If so, the peer
    /// returns all their other tasks, and accepts no leases.
    Finishing(bool),
    /// How long begun tasks stay suspended while the device has no slots. With zero, which holds at
    /// first, the peer returns them at once.
    ShortPause(core::time::Duration),
    /// The longest time that a task of a new offer is expected to take here. At first, any will do.
    TaskTime(Option<core::time::Duration>),
    /// The owner has changed the terms. Leases keep the price at which they were granted.
    TermsChanged(Terms),
    /// The owner has changed who and what is admitted. Leases that are no longer admitted end.
    AdmissionChanged(Admission),
    /// The peers whose native tasks the owner allows on this device. Those of all others end.
    ConsentChanged(BTreeSet<PeerId>),
    /// Whom the owner trusts, and who may borrow this device. After a start, this must precede the
    /// first connection: otherwise lenders would be told to drop the tasks that they have kept.
    GrantsChanged(Grants),
    EquipmentChanged(Equipment),
    /// The reason that requesters are told while the device may not work. It decides nothing.
    PauseReason(NoBidReason),
    /// Whether the disk lacks room for new work. If so, the peer accepts and assigns no tasks, and
    /// makes no offers.
    DiskFull(bool),
    /// The wall clock, reported at the start and from time to time. It only filters stale
    /// statements and never decides anything else.
    WallClock(UnixTime),
    /// The owner gives a command.
    Command {
        /// Returned with the reply.
        id: CommandId,
        command: Command,
    },
    /// The time of [`Peer::next_deadline`](crate::Peer::next_deadline) has come.
    DeadlineReached,
    Compute(crate::compute::Input),
    Relay(crate::services::relay::Input),
    Storage(crate::services::storage::Input),
    Sites(crate::services::sites::Input),
    Studies(crate::services::studies::Input),
    Deliveries(crate::services::deliveries::Input),
    Exit(crate::services::exit::Input),
    Measures(measures::Input),
    Membership(crate::membership::Input),
}

/// What the owner can ask for.
#[derive(Debug, Clone)]
pub enum Command {
    Compute(crate::compute::Command),
    Fleet(crate::fleet::Command),
    Membership(crate::membership::Command),
}

/// The fields of [`Config`](crate::Config) that the owner may change while the peer runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    pub ask: Price,
    pub floor_per_gib: PerGib,
    pub memory_max: u64,
    pub task_time_max: Duration,
    pub unpaid: Unpaid,
}
