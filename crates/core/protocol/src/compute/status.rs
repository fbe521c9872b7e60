//! What a driver reads about the jobs of a peer: plain values, each true at one moment.
//! specs/protocol/jobs.md §1, §11.
//!
//! A driver gets copies of them, so changing one changes no job.

use super::dispatch::leases::relation::Relation;
use crate::{compute::verification::groups::Census, reputation::BatchCounts};
use core::time::Duration;
use pocketmesh_types::{Credits, NoBidReason, PeerId, Price, Regime, TaskIndex, UnixTime, bytes};
use pocketmesh_wire::message::{DeclineReason, EndReason};
use serde::{Deserialize, Serialize};

/// A job's progress, at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub phase: Phase,
    pub tasks: TaskIndex,
    /// Tasks whose results are final.
    pub done: TaskIndex,
    /// Tasks whose results are here, and held until their audits agree.
    pub held: TaskIndex,
    /// Tasks that somebody is working on.
    pub running: usize,
    /// Workers that take its tasks.
    pub workers: usize,
    pub counts: Counts,
}

/// How far a job is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Running,
    /// The job has ended, and the record of it is to be written.
    Closing(End),
    /// The record is on its way to the disk.
    Storing(End),
    /// The record is on disk. Late claims are accepted for a few seconds.
    Over(End),
}

/// How a job ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// Every task has a final outcome.
    Complete,
    /// Some tasks could not be decided.
    Partial,
    /// Its owner stopped it.
    Stopped,
    /// Its deadline passed. Some tasks are not done.
    Expired,
    /// As many tasks have failed as its owner has allowed. The others may not be done.
    FailedTooOften,
}

/// What a job has counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// Assignments with a claim or a commitment.
    pub executions: u64,
    /// Claims refuted by our own run.
    pub refuted: u64,
    /// Claims dropped because another claim of the same worker was refuted.
    pub dropped: u64,
    pub own_runs: u64,
    /// Results drawn for audits.
    pub audits: u64,
    /// Those of them that the checking program has confirmed.
    #[serde(skip_serializing_if = "bytes::is_zero")]
    pub checks: u64,
    /// Audit batches that became final.
    pub windows: u32,
    /// Audit batches that were invalidated.
    pub voided_windows: u32,
    /// Unused. Stored records have it.
    pub convicted: u32,
    /// Refutations whose second run had another outcome than the first.
    pub contradictions: u32,
    /// Final tasks whose program failed.
    pub unsuccessful: u32,
    /// Final tasks without an outcome.
    pub unresolved: u32,
    /// Final results that name no worker, because none had delivered them.
    #[serde(skip_serializing_if = "bytes::is_zero")]
    pub unclaimed: u64,
    /// Results that had been final on the word of a worker that was then refuted.
    #[serde(skip_serializing_if = "bytes::is_zero")]
    pub reopened: u64,
}

/// What a job's error bound and cost follow from, besides its [`Counts`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    pub regime: Regime,
    /// Whether workers did audits that were meant for this device.
    pub has_delegated: bool,
    /// The groups of its last workers, if any had several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crowd: Option<Census>,
    /// Whether workers checked each other. In a stored middle job without it, each task had
    /// [two assignments](super::jobs::pairs) instead.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_cross_checked: bool,
    /// Whether some tasks of such a job had only one assignment, for lack of independent workers.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub was_unpaired: bool,
    /// Whether such a job was begun before an upgrade, and ended after it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub has_some_pairs: bool,
    /// How the audit batches of all jobs had ended when this job did.
    pub seen: BatchCounts,
    /// The share of the assignments that a clique of the assumed size gets if it has the fastest
    /// workers.
    pub fastest_ppm: u32,
    /// Workers that delivered a result.
    pub workers: u64,
    /// Workers that are distrusted.
    pub caught: u64,
    /// Assignments whose outcome is final.
    pub paid: u64,
    /// What these assignments cost, without fees.
    pub owed: Credits,
    /// The estimated time on this device alone, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alone_ms: Option<u64>,
    /// The final results that only one device outside the fleet has computed. A stored summary
    /// may lack it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ran_once: Option<u64>,
    /// The highest price that was paid only because nobody else took the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dear_price: Option<Price>,
    /// Whether what workers did before a restart is missing in these figures.
    pub since_restart: bool,
}

/// What one worker did for a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerView {
    pub worker: PeerId,
    /// What it was hired as, and what it asked.
    pub relation: Relation,
    pub ask: Price,
    /// The price of its last lease.
    pub price: Price,
    /// Assignments with a commitment or a claim.
    pub done: u64,
    /// Tasks that it holds.
    pub running: usize,
    /// Assignments whose outcome is final.
    pub accepted: u64,
    /// Accepted assignments that came late.
    pub late: u64,
    /// Claims that were refuted, or dropped because of that.
    pub voided: u64,
    pub owed: Credits,
    /// Whether it has a lease now.
    pub leased: bool,
    /// Whether a claim of it was refuted, or it broke the protocol.
    pub excluded: bool,
}

/// What a worker has done under a lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Service {
    /// Assignments with a commitment or a claim.
    pub done: u64,
    /// The time that these took, all together.
    pub busy: Duration,
    /// Tasks that it returned unfinished.
    pub returned: u64,
    /// Assignments whose outcome is final.
    pub accepted: u64,
    /// Accepted assignments whose claims arrived when the task was already final.
    pub late: u64,
    /// Claims that were refuted, or dropped because of that.
    pub voided: u64,
    /// What it is owed for the accepted assignments.
    pub owed: Credits,
}

/// How many results are audited, and by whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    pub count: u32,
    /// Whether the requester runs them itself.
    pub is_own: bool,
}

/// The number of results in an audit batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchSize {
    /// Each worker's share of the job, within the bounds.
    pub usual: u32,
    pub most: u32,
}

/// The result of one auction, for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Auctioned {
    pub bids: usize,
    pub leases: usize,
    /// How long bids were taken.
    pub open_for: Duration,
}

/// What a job waits for, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    pub reason: WaitReason,
    pub lasts: Duration,
}

/// Why nobody works on a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitReason {
    /// Its owner has paused it.
    Paused,
    /// This device has no room for results.
    DiskFull,
    /// Another device has this peer's identity, and answers may reach that one.
    IdentityElsewhere,
    NoPeers,
    /// The job may not leave the fleet, and no member works for it.
    NoMember,
    /// The owner has chosen no mesh, so no stranger is asked.
    NoMesh,
    /// The job is native, and no device that is free allows that.
    NoConsent,
    /// Some do, but lack what its tasks need.
    NeedsUnmet,
    /// Those that suit its tasks are busy with other native jobs of this device.
    Queued,
    /// The job is kept to trusted devices, and none works for it.
    NoTrusted {
        /// Why those that are connected do not, if they have said so.
        refused: Option<Refused>,
    },
    /// Other jobs of this peer were offered first.
    Turn {
        /// The time until the turn of this job.
        left: Duration,
    },
    /// The job was not offered yet, or is offered again soon.
    NextOffer,
    /// Bids are taken.
    Bids {
        /// The estimated number of peers that may hear the offer.
        peers: usize,
    },
    /// Peers do not bid, and have said why.
    Refused {
        refused: Refused,
        /// The number of peers that could bid.
        peers: usize,
    },
    /// Nobody has answered.
    NoAnswer {
        offers: usize,
    },
    /// All connected peers have returned a wrong result or withheld one.
    Distrusted {
        peers: usize,
    },
    /// The owner has denied connected peers, and no other peer is left that would bid.
    Denied {
        peers: usize,
        /// Why the other peers do not bid, if there are any.
        refused: Option<Refused>,
    },
    /// No connected peer meets the requirements of the job.
    Unfit {
        peers: usize,
    },
    /// Strangers are not hired, because the job would end no sooner.
    NoGain(Bottleneck),
    /// There are workers, but fewer than must agree on a task.
    FewWorkers {
        workers: usize,
        /// The number that a task needs.
        seats: usize,
        /// Why other peers do not bid, if they have said so.
        refused: Option<Refused>,
    },
    /// All workers have missed a heartbeat.
    Silent {
        workers: usize,
    },
    /// The workers answer, but none has computed anything for a while.
    Stalled {
        workers: usize,
    },
    /// All workers have left. This is how the last lease ended.
    Left(LeaseEnded),
    /// The workers have returned most of their tasks without a result, and rest.
    Resting {
        workers: usize,
    },
    /// The workers go on when they are paid for earlier results.
    Payments {
        workers: usize,
    },
    /// The same, but this peer can make no payments, because its journal has failed.
    PaymentsStopped,
    /// Results are held until their audits agree.
    Audits {
        results: usize,
    },
    /// The workers have finished their tasks, and not delivered all results.
    Results {
        workers: usize,
    },
}

/// Why peers do not bid: the reason that most of them give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Refused {
    pub reason: NoBidReason,
    /// The number of peers that have it.
    pub peers: usize,
    /// The limit of the peer that comes closest to bidding, in the unit of
    /// [`NoBid::limit`](pocketmesh_wire::message::NoBid::limit).
    pub limit: Option<u64>,
}

/// Why the outputs of a job need not be kept any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// The wall-clock time of the decision.
    pub at: UnixTime,
    /// Whether the owner has removed the job. Otherwise the owner has fetched its result.
    pub is_removed: bool,
}

/// Why a lease that we granted has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseEnded {
    Ended(EndReason),
    /// The worker declined it or gave it up.
    Declined(DeclineReason),
    /// The worker disconnected and did not come back in time.
    Disconnected,
}

/// Why strangers would not end a job sooner, however many and fast they were.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bottleneck {
    /// This device would have to run nearly all their tasks again.
    Checks,
    /// The job's data would not reach them in time.
    Line,
}
