//! What the service of computing reports for the log.

use super::{
    record::ReduceError,
    status::{End, LeaseEnded},
};
use core::time::Duration;
use pocketmesh_types::{JobId, LeaseId, OfferId, PeerId, Price, TaskIndex};
use pocketmesh_wire::message::{Needs, Refusal, Standing};

/// Something that has happened to a job, an offer or a lease. Events decide nothing.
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
    /// A worker gets more than other bids justify, because nobody else takes the job.
    HiredDear {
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
    /// All workers of a job have vanished at once, so it waits for our own line.
    WorkersVanished { job: JobId },
    /// Two peers disagree about a task. We run it ourselves.
    Disputed { job: JobId, task: TaskIndex },
    /// We refuted a claim.
    Refuted {
        job: JobId,
        task: TaskIndex,
        worker: PeerId,
    },
    /// Results that only refuted workers had computed are no longer final, and run again.
    Reopened {
        job: JobId,
        worker: PeerId,
        tasks: TaskIndex,
    },
    /// Two of our own runs of one task had different outcomes.
    NotDeterministic { job: JobId, task: TaskIndex },
    /// Our own job has ended.
    JobClosed { job: JobId, end: End },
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
    BidSent { offer: OfferId },
    /// A requester answered our bid.
    BidAnswered {
        offer: OfferId,
        requester: PeerId,
        standing: Standing,
        /// Whether the answer follows from the disclosed bids and nonce.
        honest: bool,
    },
    /// We accepted a lease.
    LeaseTaken { lease: LeaseId, requester: PeerId },
    /// A requester rejected a correct result of ours. We stop serving it.
    Contested {
        requester: PeerId,
        job: JobId,
        task: TaskIndex,
    },
    /// Re-running a task gave another outcome than we had claimed: this device makes mistakes.
    Erred { job: JobId, task: TaskIndex },
    /// Our own job ends early, with the results that are final. More of them could exceed its
    /// budget.
    BudgetSpent { job: JobId },
    /// A requester says that it refuted a claim of ours.
    Accused {
        requester: PeerId,
        job: JobId,
        task: TaskIndex,
    },
    /// A native task has failed, and runs again.
    Retried {
        job: JobId,
        task: TaskIndex,
        device: PeerId,
        why: Retry,
    },
    /// A device fails tasks that another one finishes, so it gets no more of this job.
    SetAside { job: JobId, device: PeerId },
    /// Workers cannot continue a task from its checkpoint, so it begins anew.
    CheckpointLost {
        job: JobId,
        task: TaskIndex,
        /// How long the task had run until that checkpoint.
        progress: Duration,
    },
}

/// Why a native task that has failed runs again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// Its command could not start on that device.
    NotStarted,
    /// It has needed more disk or memory than that device lends.
    TooLarge,
    /// So many tasks have failed there that the device may be the cause.
    DeviceInDoubt,
    /// Its owner has asked for retries.
    Asked,
}
