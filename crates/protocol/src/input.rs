//! What a driver tells a peer: the left side of the seam.
//!
//! [`Input`] lists everything that can happen to a peer. [`Effect`](crate::Effect) is its
//! counterpart.

use crate::{
    admission::Admission,
    compute::options::{Inputs, JobOptions, ReduceSpec},
    context::Terms,
    record::FinalTask,
    settlement::StoreId,
};
use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use core::time::Duration;
use pocketmesh_ledger::{driver::Backing, record::Payment};
use pocketmesh_types::{
    BlobId, Bytes, JobId, JobSpec, NoBidReason, Outcome, Output, PeerId, PerGib, Prefix, Relayed,
    TaskIndex, TaskInput, UnixTime,
};
use pocketmesh_wire::{Message, Verified, fleet::Invitation};

/// Identifies an execution that the peer has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(pub u64);

/// Identifies a record that is being written to the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId(pub u64);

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

/// Everything that can happen to a peer.
///
/// Some inputs report facts about the outside world: connections, messages, the time, the state of
/// the device. The others answer an [`Effect`](crate::Effect) and carry the id that came with it:
///
/// | effect | answer |
/// | --- | --- |
/// | [`Execute`](crate::Effect::Execute) | [`ExecutionsFinished`](Self::ExecutionsFinished) |
/// | [`Fetch`](crate::Effect::Fetch) | [`Fetched`](Self::Fetched) |
/// | [`ReadParts`](crate::Effect::ReadParts) | [`PartsRead`](Self::PartsRead) |
/// | [`ReadChecks`](crate::Effect::ReadChecks) | [`PartsRead`](Self::PartsRead) |
/// | [`Gather`](crate::Effect::Gather) | [`Gathered`](Self::Gathered) |
/// | [`Store`](crate::Effect::Store) | [`Stored`](Self::Stored) |
/// | [`Pay`](crate::Effect::Pay) | [`Paid`](Self::Paid) |
/// | [`StoreCredit`](crate::Effect::StoreCredit) | [`CreditStored`](Self::CreditStored) |
///
/// An answer may arrive late, or never. An answer that the peer no longer needs is ignored.
#[derive(Debug, Clone)]
pub enum Input {
    /// Direct messages can now be exchanged with this peer.
    PeerConnected {
        peer: PeerId,
        /// The prefix of its address, if that is public.
        prefix: Option<Prefix>,
    },
    /// Direct messages can no longer be exchanged with this peer.
    PeerDisconnected { peer: PeerId },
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
    /// Executions have ended. The driver hands in all that it knows of, so that their results share
    /// records and messages. An error means that this host could not bring a task to an outcome.
    ExecutionsFinished(Vec<(RunId, Result<Executed, NoOutcome>)>),
    /// How much processor time executions under way have received since they began. The driver
    /// reports it every few seconds. It leaves out executions that have not begun, and may leave
    /// out any other.
    ProcessorTime(Vec<(RunId, Duration)>),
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
    Double,
    /// The blobs that we have sent to a peer.
    Sent {
        peer: PeerId,
        /// The total since the start.
        bytes: u64,
    },
    /// What the meters of relayed bytes have counted since the last such input. The driver reports
    /// it from time to time, even if that is nothing, and before a peer connects or disconnects.
    Relayed {
        readings: BTreeMap<PeerId, Relayed>,
        /// What this peer asks as a relay.
        per_gib: PerGib,
    },
    /// Inputs of our own job were read, as [`Effect::ReadParts`](crate::Effect::ReadParts) asked.
    PartsRead {
        job: JobId,
        /// The input of each task. `None` if its bytes are no longer available. An input that is a
        /// blob is now in our store.
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    },
    /// Outputs were gathered for a reduce program, as [`Effect::Gather`](crate::Effect::Gather)
    /// asked.
    Gathered {
        /// The job whose reduction needs them.
        job: JobId,
        /// An error says, for the owner, why they could not be gathered.
        result: Result<Gathered, String>,
    },
    /// A record is on disk, synced.
    Stored { record: RecordId },
    /// A payment is signed and on disk, as [`Effect::Pay`](crate::Effect::Pay) asked.
    Paid {
        id: StoreId,
        /// The signed statements.
        payment: Payment,
    },
    /// A record about credit is on disk, as [`Effect::StoreCredit`](crate::Effect::StoreCredit)
    /// asked.
    CreditStored { id: StoreId },
    /// What the final blocks of a chain say. Nothing is secured by a peer that is not listed. The
    /// driver repeats it about once a second, if this peer has joined a chain.
    Backings(BTreeMap<PeerId, Backing>),
    /// The journal failed or was found damaged. From now on no payment is made or accepted, and
    /// nobody is served.
    CreditFailed { reason: String },
    /// The device's contribution has changed.
    DeviceChanged {
        /// How many tasks it runs at once; 0 while it may not work.
        slots: u16,
    },
    /// Whether the device only completes the tasks that it has begun for others. If so, the peer
    /// returns all their other tasks, and accepts no leases.
    Finishing(bool),
    /// The owner has changed the terms. Leases keep the price at which they were granted.
    TermsChanged(Terms),
    /// The owner has changed who and what is admitted. Leases that are no longer admitted end.
    AdmissionChanged(Admission),
    /// The reason that requesters are told while the device may not work. It decides nothing.
    PauseReason(NoBidReason),
    /// Whether the disk lacks room for new work. If so, the peer accepts and assigns no tasks, and
    /// makes no offers.
    DiskFull(bool),
    /// The driver has a durable copy of all final results of a job, outside the journal.
    ResultsSynced {
        job: JobId,
        /// The size of that copy.
        bytes: u64,
    },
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
}

/// The outcome of an execution, with those of its outputs that are small enough to send along.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    pub outcome: Outcome,
    /// Standard output and standard error, each if it has at most
    /// [`limits::INLINE_BYTES_MAX`](pocketmesh_types::limits::INLINE_BYTES_MAX) bytes. Larger ones,
    /// output files and their list are blobs in this peer's store. A
    /// [reduction](crate::Run::is_reduction) has other rules.
    pub inline: Vec<Bytes>,
    /// Processor time on this device. It is not part of the outcome: only the worker itself uses
    /// it.
    pub took: Duration,
}

/// Why an execution produced no outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoOutcome {
    /// The profile does not allow this program, or this device could not compile it.
    ProgramRefused,
    /// The call stack was exhausted, the time limit was reached, or this host failed.
    HostFailed,
}

/// What the owner can ask for.
#[derive(Debug, Clone)]
pub enum Command {
    Submit(Box<Submission>),
    /// Stop this job, or the current level of its reduction. Accepted results remain.
    Stop(JobId),
    /// The outputs of this job, which has ended, need not be kept any more.
    Release {
        job: JobId,
        /// Whether to remove the job with everything about it. Otherwise its owner has the result.
        remove: bool,
    },
    Fleet(FleetCommand),
}

/// A job that is to be run. Its programs and inputs are already in the blob store.
#[derive(Debug, Clone)]
pub struct Submission {
    pub job: JobSpec,
    pub inputs: Inputs,
    /// How to merge the outputs, if they are to be merged.
    pub reduce: Option<ReduceSpec>,
    pub options: JobOptions,
    /// Results of an earlier job with the same inputs. Their tasks are not run again.
    pub results: Vec<FinalTask>,
    /// Small blobs of the job, which the driver wants to find in its record after a power cut.
    pub blobs: Vec<Bytes>,
}

/// What the owner can ask of a fleet.
#[derive(Debug, Clone)]
pub enum FleetCommand {
    /// Invite one device. If this device belongs to no fleet, it begins one.
    Invite {
        /// What this device is called in a fleet that it begins. Otherwise ignored.
        name: String,
    },
    /// Accept an invitation.
    Join {
        invitation: Invitation,
        /// The name that this device would like to have.
        name: String,
    },
    /// Remove the member with this name or peer id.
    Remove(String),
    /// End the membership of this device.
    Leave,
}

/// What a reduce program reads next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gathered {
    /// All outputs, joined. A single run on this device merges them.
    Joined(TaskInput),
    /// Groups of outputs. The tasks of the next level merge them.
    Groups(Groups),
    /// Nothing: the last level had a single task, and this is its outcome.
    Single(Outcome),
}

/// The inputs of a level's tasks. They are blobs in our store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Groups {
    /// The [table](pocketmesh_types::parts) of the inputs.
    pub table: Output,
    pub tasks: TaskIndex,
    pub inputs: Inputs,
}
