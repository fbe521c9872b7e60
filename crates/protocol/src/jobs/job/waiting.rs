//! What a job waits for while nobody works on it. specs/jobs.md §11.
//!
//! This only reads the job, and tells its owner the true cause. Nothing is decided here.

use super::Job;
use crate::{
    context::Context,
    effect::LeaseEnded,
    jobs::{budget, progress::Phase, refusals::Refused},
};
use core::time::Duration;
use pocketmesh_types::{Instant, PeerId};

/// The time during which nobody works on a job.
#[derive(Debug, Default)]
pub struct Idle {
    /// When the current period began. `None` if somebody works on the job.
    since: Option<Instant>,
    /// What the job waited for when its deadline passed.
    at_deadline: Option<WaitReason>,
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
    /// This device has no room for results.
    DiskFull,
    /// Another device has this peer's identity, and answers may reach that one.
    IdentityElsewhere,
    NoPeers,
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
    /// There are workers, but fewer than must agree on a task.
    FewWorkers {
        workers: usize,
        /// The number that a task needs.
        seats: usize,
        /// Why other peers do not bid, if they have said so.
        refused: Option<Refused>,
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

impl Job {
    /// Notes whether anybody works on the job now.
    pub fn note_idleness(&mut self, now: Instant) {
        let is_busy = self.roster.is_working() || self.own_runs.running() > 0;
        let is_idle = self.phase == Phase::Running && !is_busy;
        self.idle.since = is_idle.then(|| self.idle.since.unwrap_or(now));
    }

    /// What the job waits for. `None` if somebody works on it, or if it has ended.
    pub fn wait(&self, context: &Context) -> Option<Wait> {
        let since = self.idle.since?;
        Some(Wait {
            reason: reason_of(self, context),
            lasts: context.now.since(since),
        })
    }

    /// Notes what the job waits for, because its deadline has passed.
    pub fn note_deadline(&mut self, context: &Context) {
        self.idle.at_deadline = self.wait(context).map(|wait| wait.reason);
    }

    /// What the job waited for when its deadline passed, if nobody worked on it.
    pub fn waited_for(&self) -> Option<WaitReason> {
        self.idle.at_deadline
    }
}

/// The first of these causes that applies. Each one hides those after it.
fn reason_of(job: &Job, context: &Context) -> WaitReason {
    let mesh = &context.mesh;
    let workers = job.roster.employed().count();
    let seats = job.tally.seats();
    // specs/fleet.md §5: the result of one member suffices.
    let mut employed = job.roster.employed();
    let has_member = employed.any(|(_, granted)| granted.is_member());
    if context.capacity.is_disk_full() {
        WaitReason::DiskFull
    } else if mesh.size() == 0 {
        WaitReason::NoPeers
    } else if has_member || workers >= seats {
        reason_of_workers(job, context, workers)
    } else if let Some(left) = job.market.until_turn(context.now) {
        WaitReason::Turn { left }
    } else if workers > 0 {
        WaitReason::FewWorkers {
            workers,
            seats,
            refused: job.market.refusals().main(),
        }
    } else {
        reason_of_market(job, context)
    }
}

/// Why nobody has a lease.
fn reason_of_market(job: &Job, context: &Context) -> WaitReason {
    let mesh = &context.mesh;
    let may_bid = |peer: &&PeerId| {
        job.roster.accepts(context.now, peer) && !context.reputation.is_distrusted(peer)
    };
    let peers = mesh.connected().filter(may_bid).count() + mesh.strangers();
    if peers == 0 {
        let peers = mesh.connected().count();
        return WaitReason::Distrusted { peers };
    }
    let refusals = job.market.refusals();
    let refused = refusals.main();
    let refused = refused.map(|refused| WaitReason::Refused { refused, peers });
    let history = job.market.history();
    let was_in_vain = history.last().is_some_and(|last| last.bids == 0);
    match refused {
        Some(refused) if was_in_vain || refusals.len() >= peers => refused,
        None if was_in_vain => WaitReason::NoAnswer {
            offers: history.len(),
        },
        _ if job.market.is_open() => WaitReason::Bids { peers: mesh.size() },
        _ => {
            let left = job.roster.last_end();
            left.map_or(WaitReason::NextOffer, WaitReason::Left)
        }
    }
}

/// Why the workers, of which there are enough, have nothing to do.
fn reason_of_workers(job: &Job, context: &Context, workers: usize) -> WaitReason {
    let settlement = &context.settlement;
    let mut is_unpaid = true;
    let mut is_resting = true;
    for (lease, granted) in job.roster.employed() {
        let unpaid = granted.seats().len() + settlement.unpaid(lease);
        let slice = budget::terms().slice(settlement.costliest(lease));
        is_unpaid &= !granted.is_member() && unpaid >= slice;
        is_resting &= granted.quota() == 0;
    }
    let results = job.audits.held().len();
    if is_resting {
        WaitReason::Resting { workers }
    } else if is_unpaid && settlement.accounts().halted().is_some() {
        WaitReason::PaymentsStopped
    } else if is_unpaid {
        WaitReason::Payments { workers }
    } else if results > 0 {
        WaitReason::Audits { results }
    } else {
        WaitReason::Results { workers }
    }
}
