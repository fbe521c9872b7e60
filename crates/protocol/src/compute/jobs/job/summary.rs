//! Sums up how a job was checked, and what that took. specs/protocol/jobs.md §2.

use super::{Job, view::JobView};
use crate::{
    compute::{
        jobs::{
            lease::GrantedLease,
            plan::{Paired, aim},
        },
        status::{Summary, WorkerView},
    },
    reputation::Reputation,
};
use alloc::vec::Vec;
use pocketmesh_ledger::slices::Row;
use pocketmesh_types::{Credits, Regime, Target};

/// The summary that the journal has, or else that of the leases since the last start.
pub(super) fn summary_of(job: &Job, reputation: &Reputation) -> Summary {
    if let Some(stored) = &job.summary {
        return **stored;
    }
    let (workers, plan) = (JobView::of(job).workers(), job.audits.plan());
    let seen = job.life.seen_at_end().unwrap_or(reputation.windows());
    let saboteurs_ppm = match plan.target() {
        Some(target) => aim(seen, target).saboteurs.0,
        None => Target::default().saboteurs_ppm,
    };
    let delivered = workers.iter().filter(|worker| worker.done > 0);
    let caught = workers
        .iter()
        .filter(|worker| reputation.is_distrusted(&worker.worker));
    let accepted = workers.iter().map(|worker| (worker.accepted, worker.owed));
    let (paid, owed) = accepted
        .chain(about_to_be_accepted(job).map(|cost| (1, cost)))
        .fold((0, 0), |(paid, owed), (seats, cost)| {
            (paid + seats, cost.0.saturating_add(owed))
        });
    Summary {
        regime: plan.regime(),
        has_delegated: plan.has_delegated(),
        crowd: Some(plan.census()).filter(|census| census.has_crowd()),
        is_cross_checked: plan.regime() == Regime::Middle,
        was_unpaired: false,
        has_some_pairs: plan.paired() == Paired::Some,
        seen,
        fastest_ppm: share_of_the_fastest(&workers, saboteurs_ppm),
        workers: delivered.count() as u64,
        caught: caught.count() as u64,
        paid,
        owed: Credits(owed),
        alone_ms: alone_ms(job),
        since_restart: job.life.is_restored(),
    }
}

/// How long this device would have taken alone, by its own runs. Known only for a job that it has
/// shared with others from the first task to the last, without a break.
pub(super) fn alone_ms(job: &Job) -> Option<u64> {
    if let Some(stored) = &job.summary {
        return stored.alone_ms;
    }
    let is_shared = job.own_runs.takes_part() && job.counts.executions > 0;
    let is_whole = job.tasks.is_complete() && !job.life.is_restored() && !job.life.was_paused();
    // The runs of a checking program would pass for short tasks.
    if !is_shared || !is_whole || job.counts.checks > 0 {
        return None;
    }
    let rounds = job.tasks.to_run().div_ceil(job.own_runs.slots().into());
    u64::try_from((job.own_runs.each()? * rounds).as_millis()).ok()
}

/// The cost of each seat in the last results, which go to disk together with the job's end.
fn about_to_be_accepted(job: &Job) -> impl Iterator<Item = Credits> {
    let ballots = job.tally.ballots().iter();
    let last = ballots.filter(|&(&task, _)| !job.life.is_running() && job.tasks.is_storing(task));
    last.flat_map(move |(&task, ballot)| {
        ballot.unpaid().into_iter().map(move |(lease, outcome)| {
            let work = Row::of(task, &outcome, job.parts.len(task)).work();
            let price = job.roster.get(&lease).and_then(GrantedLease::price);
            price.map_or(Credits(0), |price| job.spec.tariff(price).cost(work))
        })
    })
}

/// The share of the executions that the fastest workers have done, where `saboteurs_ppm` is their
/// share of all workers. Both are in parts per million.
fn share_of_the_fastest(workers: &[WorkerView], saboteurs_ppm: u32) -> u32 {
    const WHOLE: u128 = 1_000_000;
    let mut done: Vec<u128> = workers.iter().map(|worker| worker.done.into()).collect();
    done.sort_unstable_by(|one, other| other.cmp(one));
    let mut left = u128::from(saboteurs_ppm) * done.len() as u128;
    let theirs = done.iter().map(|count| {
        let part = left.min(WHOLE);
        left -= part;
        part * count
    });
    let share = theirs.sum::<u128>().checked_div(done.iter().sum());
    share.map_or(saboteurs_ppm, |share| share as u32)
}
