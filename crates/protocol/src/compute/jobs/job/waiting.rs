//! What a job waits for while nobody works on it. specs/protocol/jobs.md §11.
//!
//! This only reads the job, and tells its owner the true cause. Nothing is decided here.

use super::{Job, direct_hiring::unpaid_workers};
use crate::{
    compute::{
        Course, LeaseEnded,
        jobs::{budget, heartbeats::MISSED_AFTER, lease::Relation, own_runs::Fitness},
        status::{Wait, WaitReason},
    },
    context::Context,
};
use core::time::Duration;
use pocketmesh_types::PeerId;
use pocketmesh_wire::message::DeclineReason;

/// Payments, audits and the last results take seconds. After this time, something is amiss. Guess.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// What a job waits for. `None` if somebody works on it, or if it has ended.
pub fn wait_of(job: &Job, context: &Context) -> Option<Wait> {
    let is_transferring = job.roster.is_transferring(context);
    let Some(since) = job.life.idle_since() else {
        let wait = silence_of(job, context).or_else(|| standstill_of(job, context));
        return wait.filter(|_| !is_transferring);
    };
    let lasts = context.now.since(since);
    let reason = match reason_of(job, context) {
        WaitReason::Payments { .. } | WaitReason::Audits { .. } | WaitReason::Results { .. }
            if lasts >= STALLED_AFTER && !is_transferring =>
        {
            let workers = job.roster.employed().count();
            WaitReason::Stalled { workers }
        }
        reason => reason,
    };
    Some(Wait { reason, lasts })
}

/// Why no peer helps with a job that has asked for help, unless that will pass by itself.
pub fn refusal_of(job: &Job, context: &Context) -> Option<WaitReason> {
    let is_alone = job.life.course() == Some(Course::Onward)
        && job
            .roster
            .employed()
            .all(|(_, it)| it.relation() == Relation::Member);
    if let Some(bottleneck) = job.bottleneck.filter(|_| is_alone) {
        return Some(WaitReason::NoGain(bottleneck));
    }
    match is_alone.then(|| reason_of_market(job, context))? {
        reason @ WaitReason::Refused { refused, .. } if refused.reason.is_lasting() => Some(reason),
        _ => None,
    }
}

/// Workers have tasks and answer, but compute nothing, and this device runs none.
fn standstill_of(job: &Job, context: &Context) -> Option<Wait> {
    let leases = job.roster.live();
    let lasts = leases
        .map(|(_, granted)| granted.standstill(context.now))
        .min()?;
    let is_stalled = job.life.is_running() && job.own_runs.running() == 0 && lasts >= STALLED_AFTER;
    let workers = job.roster.len();
    is_stalled.then_some(Wait {
        reason: WaitReason::Stalled { workers },
        lasts,
    })
}

/// Workers have tasks, but all of them have missed a heartbeat, and this device runs none.
fn silence_of(job: &Job, context: &Context) -> Option<Wait> {
    let silences = || {
        job.roster
            .live()
            .map(|(_, granted)| granted.silence(context.now))
    };
    let lasts = silences().min()?;
    let is_silent = job.life.is_running() && job.own_runs.running() == 0 && lasts > MISSED_AFTER;
    let workers = silences().count();
    is_silent.then_some(Wait {
        reason: WaitReason::Silent { workers },
        lasts,
    })
}

/// The first of these causes that applies. Each one hides those after it.
fn reason_of(job: &Job, context: &Context) -> WaitReason {
    let mesh = &context.mesh;
    let workers = job.roster.employed().count();
    // An audit that this device cannot run needs a second worker.
    let seats = job
        .tally
        .seats()
        .max(1 + usize::from(job.audits.plan().has_delegated()));
    // specs/protocol/fleet.md §5: the result of one believed worker suffices.
    let mut employed = job.roster.employed();
    let has_believed = employed.any(|(_, granted)| granted.is_believed());
    if job.life.course() == Some(Course::Paused) {
        WaitReason::Paused
    } else if context.capacity.is_disk_full() {
        WaitReason::DiskFull
    } else if workers == 0 && job.holders.are_awaited(context.now) {
        WaitReason::NextOffer
    } else if job.spec.is_native() && !has_believed {
        reason_of_native(job, context)
    } else if job.fleet_only && !has_believed {
        WaitReason::NoMember
    } else if job.trust.only && workers == 0 {
        let refused = job.market.refusals().main();
        WaitReason::NoTrusted { refused }
    } else if mesh.connected().next().is_none() {
        // The estimate of the mesh's size outlasts the last connection, so it does not count.
        WaitReason::NoPeers
    } else if has_believed || workers >= seats {
        reason_of_workers(job, context, workers)
    } else if let Some(denial) = denial_of(job, context) {
        denial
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

/// Why no other device has a lease of a native job.
fn reason_of_native(job: &Job, context: &Context) -> WaitReason {
    let willing = unpaid_workers(context, &job.spec, job.fleet_only);
    let is_unfit = job.own_runs.fitness() < Fitness::All || willing.iter().any(|it| it.slots == 0);
    match job.roster.last_end() {
        _ if context.now < job.waits_until => WaitReason::NextOffer,
        Some(LeaseEnded::Declined(DeclineReason::ProgramRefused)) => WaitReason::NeedsUnmet,
        _ if is_unfit => WaitReason::NeedsUnmet,
        _ => WaitReason::NoConsent,
    }
}

/// Only denied peers could take the missing seats.
fn denial_of(job: &Job, context: &Context) -> Option<WaitReason> {
    let is_free = |peer: &&PeerId| {
        job.roster.accepts(context.now, peer)
            && context.may_hire(peer)
            && job.roster.lease_of(peer).is_none()
    };
    let others = context.mesh.connected().filter(is_free).count() + context.mesh.strangers();
    let refusals = job.market.refusals();
    let peers = context.denied_neighbours();
    (peers > 0 && refusals.len() >= others).then(|| WaitReason::Denied {
        peers,
        refused: refusals.main().filter(|_| others > 0),
    })
}

/// Why nobody has a lease.
fn reason_of_market(job: &Job, context: &Context) -> WaitReason {
    let mesh = &context.mesh;
    let may_bid = |peer: &&PeerId| job.roster.accepts(context.now, peer) && context.may_hire(peer);
    let peers = mesh.connected().filter(may_bid).count() + mesh.strangers();
    if peers == 0 {
        let peers = mesh.connected().count();
        return WaitReason::Distrusted { peers };
    }
    if mesh.strangers() == 0
        && !mesh
            .connected()
            .filter(may_bid)
            .any(|it| context.meets(it, &job.require))
    {
        return WaitReason::Unfit { peers };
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
        is_unpaid &= granted.is_paid() && unpaid >= slice;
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
