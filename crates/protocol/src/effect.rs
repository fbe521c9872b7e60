//! What a peer asks its driver to do: the right side of the seam.
//!
//! [`Effect`] is the counterpart of [`Input`](crate::Input). It also carries the [`Event`]s that
//! people read in the log.

use crate::{
    compute::options::FanIn,
    input::{CommandId, Item, RecordId, RunId},
    record::{Record, ReduceError},
    settlement::{self, StoreId},
};
use alloc::{string::String, vec::Vec};
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{
    Acceptance, BlobId, Bytes, ClaimId, Hash, JobId, JobSpec, LeaseId, OfferId, Output, PeerId,
    Price, TaskIndex, TaskInput, UnixTime,
    job::TaskLimits,
    payment::{PaymentAck, Receipt, Voucher},
};
use pocketmesh_wire::{
    Message, Payment,
    fleet::Invitation,
    message::{EndReason, Needs, Refusal, Standing},
};

/// Something for the driver to do.
///
/// [`Peer::handle`](crate::Peer::handle) returns effects as an ordered list. The driver carries
/// them out in that order, and may let slow ones run in the background. Eight of them expect an
/// answer, which carries the same id: see the table at [`Input`](crate::Input).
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
    ReportGossip { token: u64, acceptance: Acceptance },
    /// Run a task.
    Execute(Run),
    /// Abandon this execution. Its result is no longer needed.
    Cancel(RunId),
    /// Suspend this execution, and let the next one run. Its time limit counts only the time during
    /// which it runs.
    Suspend(RunId),
    /// Continue this suspended execution before starting any new one.
    Resume(RunId),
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
    /// A task that we ran for another peer no longer needs this input or output of `len` bytes. The
    /// driver may remove it, unless anything else has asked for the same bytes.
    Discard { item: Item, len: u64 },
    /// Read the inputs of these tasks of our own job from its table. Put those that are too large
    /// to send along into our store. Answer with [`PartsRead`](crate::Input::PartsRead).
    ReadParts {
        job: JobId,
        table: Output,
        tasks: Vec<TaskIndex>,
    },
    /// The same for the inputs of checks. Each consists of a task's input and its delivered output.
    ReadChecks {
        job: JobId,
        table: Output,
        checks: Vec<Check>,
    },
    /// These inputs of our own job are no longer needed.
    ReleaseParts {
        job: JobId,
        /// Another task may still need an equal input, which is then read again.
        blobs: Vec<BlobId>,
    },
    /// Gather final outputs for the reduce program of our own job, and put them into our store. The
    /// driver decides by their number and size whether one run merges them all. Answer with
    /// [`Gathered`](crate::Input::Gathered).
    Gather {
        /// The job that is being reduced.
        job: JobId,
        /// The job whose outputs are merged next: the same one, or the last level.
        from: JobId,
        fan_in: FanIn,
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
    /// Keep the claim that is being handled in its original bytes. If it is refuted later, they are
    /// the evidence.
    KeepClaim { job: JobId, claim: ClaimId },
    /// Sign this acknowledgement, and send it to the client as the only statement of a
    /// [`Payment`].
    AckPayment(PaymentAck),
    /// Relay this many more bytes for a client, because it has paid for them.
    ExtendRelay { client: PeerId, bytes: u64 },
    /// Answer a command.
    Reply { command: CommandId, reply: Reply },
    /// Disconnect from this peer and ban it for a while.
    Disconnect {
        peer: PeerId,
        /// For the log.
        reason: &'static str,
    },
    /// Report an event for the log.
    Notify(Event),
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
            settlement::Effect::AckPayment(ack) => Self::AckPayment(ack),
            settlement::Effect::Bill { to, bill } => Self::Send {
                to,
                message: bill.into(),
                attached: Vec::new(),
            },
            settlement::Effect::ExtendRelay { client, bytes } => {
                Self::ExtendRelay { client, bytes }
            }
            settlement::Effect::LeaveRelay(peer) => Self::Disconnect {
                peer,
                reason: "a bill for bytes that it did not relay",
            },
            settlement::Effect::Notify(event) => Self::Notify(Event::Credit(event)),
        }
    }
}

/// What a check is about. specs/verification.md §11.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Check {
    /// The check's own [number](JobSpec::check_of).
    pub number: TaskIndex,
    pub task: TaskIndex,
    /// The claimed output. If the task's stored result has another one, the check's input is lost.
    pub stdout: Output,
}

/// One execution, with everything that its outcome depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// Returned with the result.
    pub run: RunId,
    pub program: BlobId,
    /// The program's argument 0: the name of the job.
    pub name: String,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Standard input. If it is a blob, it is already in our store.
    pub stdin: TaskInput,
    /// The list of the files under `/in`. It and the files are already in our store.
    pub files: Output,
    /// The name under which standard input also appears in `/in`. Empty if it does not.
    pub input_name: String,
    /// The most that the task may use.
    pub limits: TaskLimits,
    /// What the guest's clock shows at the start.
    pub epoch: UnixTime,
    /// The seed of the guest's random numbers.
    pub seed: [u8; 32],
    /// Whether the requester wants the standard output as it is written. It decides nothing.
    pub stream: bool,
    /// Whether this run merges the outputs of our own job. Then a record will rely on its standard
    /// output, so put that into our store and sync it before the answer. Of its other outputs only
    /// the end of standard error is needed, which is the only one inline.
    pub is_reduction: bool,
}

impl Run {
    /// How to run a task or a check. This is the same on every peer.
    pub fn of_task(
        run: RunId,
        job: &JobSpec,
        id: &JobId,
        task: TaskIndex,
        stdin: TaskInput,
    ) -> Self {
        let program = job.program_of(task);
        let stream = job.stream && job.checked_by(task).is_none();
        // A check draws the same random numbers as its task.
        let task = job.checked_by(task).unwrap_or(task);
        Self {
            run,
            program,
            name: job.name.clone(),
            args: job.args_of(task),
            env: job.env.clone(),
            stdin,
            files: job.files,
            input_name: job.input_name.clone(),
            limits: job.limits,
            epoch: job.epoch,
            seed: Hash::of_parts(
                "pocketmesh task seed 1",
                &[id.as_bytes(), &task.to_le_bytes()],
            )
            .0,
            stream,
            is_reduction: false,
        }
    }
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The job is on disk, and work on it has begun.
    Submitted(JobId),
    /// The job is stopped, or had already ended.
    Stopped,
    /// It is on disk that the outputs of the job need not be kept any more.
    Released,
    /// There is no such job.
    UnknownJob,
    /// A device can join our fleet with this invitation.
    Invited(Invitation),
    /// The list of our fleet is changed on disk, or this device has left it.
    FleetChanged,
    /// The command was refused, for this reason.
    Refused(String),
}

/// Something that people may want to read in the log. Events decide nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// We offered a job.
    Offered {
        job: JobId,
        offer: OfferId,
        /// The number of leases on offer.
        seats: u16,
        /// The estimated number of peers that hear the offer.
        peers: usize,
    },
    /// The auction for a job closed.
    AuctionClosed {
        job: JobId,
        bids: usize,
        leases: usize,
    },
    /// We granted a lease.
    Leased {
        job: JobId,
        worker: PeerId,
        price: Price,
    },
    /// A lease that we granted has ended.
    LeaseEnded {
        job: JobId,
        worker: PeerId,
        reason: LeaseEnded,
    },
    /// Two peers disagree about a task. We run it ourselves.
    Disputed {
        job: JobId,
        task: TaskIndex,
    },
    /// We refuted a claim.
    Refuted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
    },
    /// An unrelated peer confirmed that a refuted claim was wrong.
    Convicted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
    },
    /// The peer that we asked to confirm a refuted claim got another outcome than we did. Nobody is
    /// convicted.
    NotConvicted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
    },
    /// Two of our own runs of one task had different outcomes.
    NotDeterministic {
        job: JobId,
        task: TaskIndex,
    },
    /// Our own job has ended.
    JobClosed {
        job: JobId,
        end: crate::record::End,
    },
    /// The reduction of our own job has a new level, which is on disk.
    LevelSubmitted {
        job: JobId,
        /// The job that is the level.
        level: JobId,
        /// The number of the level, from 1.
        number: usize,
        tasks: TaskIndex,
    },
    /// The reduction of our own job has ended.
    Reduced {
        job: JobId,
        /// Why it failed, if it did.
        failure: Option<ReduceError>,
    },
    /// It is on disk that the outputs of our own job need not be kept any more.
    Released {
        job: JobId,
        /// Whether the owner has removed the job.
        removed: bool,
    },
    /// We heard an offer for the first time, or one of a neighbour that is out of date.
    OfferHeard {
        offer: OfferId,
        requester: PeerId,
        needs: Needs,
        tasks: TaskIndex,
    },
    /// We do not bid for an offer.
    NotBid {
        offer: OfferId,
        requester: PeerId,
        refusal: Refusal,
    },
    /// We sent a bid.
    BidSent {
        offer: OfferId,
    },
    /// A requester answered our bid.
    BidAnswered {
        offer: OfferId,
        requester: PeerId,
        standing: Standing,
        /// Whether the answer follows from the disclosed bids and nonce.
        honest: bool,
    },
    /// We accepted a lease.
    LeaseTaken {
        lease: LeaseId,
        requester: PeerId,
    },
    /// A requester rejected a correct result of ours. We stop serving it.
    Contested {
        requester: PeerId,
        job: JobId,
        task: TaskIndex,
    },
    /// Re-running a task gave another outcome than we had claimed: this device makes mistakes.
    Erred {
        job: JobId,
        task: TaskIndex,
    },
    Credit(settlement::Event),
    /// Our own job ends early, with the results that are final. More of them could exceed its
    /// budget.
    BudgetSpent {
        job: JobId,
    },
    /// A requester says that it refuted a claim of ours.
    Accused {
        requester: PeerId,
        job: JobId,
        task: TaskIndex,
    },
}

/// Why a lease that we granted has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseEnded {
    Ended(EndReason),
    /// The worker declined it or gave it up.
    Declined(pocketmesh_wire::message::DeclineReason),
    /// The worker disconnected and did not come back in time.
    Disconnected,
}
