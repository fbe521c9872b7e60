//! Sums up how a job was checked, and what that took. specs/protocol/jobs.md §2.

use super::life::Life;
use crate::{
    compute::{
        dispatch::{
            leases::{lease::GrantedLease, roster::Roster},
            own_runs::OwnRuns,
            parts::Parts,
            tasks::Tasks,
        },
        jobs::pairs::Paired,
        market::demand::Market,
        status::{Counts, Summary, WorkerView},
        verification::{audit::pending::Audits, plan::aim, reliance::Reliance, tally::Tally},
    },
    reputation::Reputation,
};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_ledger::payment_batches::Row;
use pocketmesh_types::{Credits, JobSpec, PeerId, Regime, Target};

/// The part of a job that sums it up. It changes nothing.
#[derive(Debug)]
pub struct Summing<'a> {
    pub(crate) spec: &'a JobSpec,
    /// From the journal, if the job has ended.
    pub(crate) stored: Option<&'a Summary>,
    pub(crate) audits: &'a Audits,
    pub(crate) counts: &'a Counts,
    pub(crate) life: &'a Life,
    pub(crate) market: &'a Market,
    pub(crate) own_runs: &'a OwnRuns,
    pub(crate) parts: &'a Parts,
    pub(crate) roster: &'a Roster,
    pub(crate) reliance: &'a Reliance,
    pub(crate) tally: &'a Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Summing<'_> {
    /// The summary that the journal has, or else that of the leases since the last start.
    pub fn summary(&self, reputation: &Reputation) -> Summary {
        if let Some(stored) = self.stored {
            return *stored;
        }
        let workers = self.workers();
        let plan = self.audits.plan();
        let seen = self.life.seen_at_end().unwrap_or(reputation.batch_counts());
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
            .chain(self.about_to_be_accepted().map(|cost| (1, cost)))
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
            alone_ms: self.alone_ms(),
            ran_once: Some(self.reliance.ran_once()),
            dear_price: self.market.dear_price(),
            since_restart: self.life.is_restored(),
        }
    }

    /// How long this device would have taken alone, by its own runs. Known only for a job that it
    /// has shared with others from the first task to the last, without a break.
    pub fn alone_ms(&self) -> Option<u64> {
        if let Some(stored) = self.stored {
            return stored.alone_ms;
        }
        let is_shared = self.own_runs.takes_part() && self.counts.executions > 0;
        let is_whole =
            self.tasks.is_complete() && !self.life.is_restored() && !self.life.was_paused();
        // The runs of a checking program would pass for short tasks.
        if !is_shared || !is_whole || self.counts.checks > 0 {
            return None;
        }
        let rounds = self.tasks.to_run().div_ceil(self.own_runs.slots().into());
        u64::try_from((self.own_runs.each()? * rounds).as_millis()).ok()
    }

    /// What each worker did, under all of its leases together.
    pub fn workers(&self) -> Vec<WorkerView> {
        let mut rows: BTreeMap<PeerId, WorkerView> = BTreeMap::new();
        for granted in self.roster.leases().values() {
            let worker = granted.worker();
            let price = granted.lessee().price;
            let row = rows.entry(worker).or_insert_with(|| WorkerView {
                worker,
                relation: granted.relation(),
                ask: granted.lessee().ask,
                price,
                done: 0,
                running: 0,
                accepted: 0,
                late: 0,
                voided: 0,
                owed: Credits::default(),
                leased: false,
                excluded: self.roster.is_excluded(&worker),
            });
            let service = granted.service();
            row.price = price;
            row.done += service.done;
            row.running += granted.running().len();
            row.accepted += service.accepted;
            row.late += service.late;
            row.voided += service.voided;
            row.owed = row.owed.checked_add(service.owed).unwrap_or(row.owed);
            row.leased |= !granted.has_ended();
        }
        rows.into_values().collect()
    }

    /// The cost of each assignment in the last results, which go to disk together with the job's
    /// end.
    fn about_to_be_accepted(&self) -> impl Iterator<Item = Credits> {
        let ballots = self.tally.task_states().iter();
        let last =
            ballots.filter(|&(&task, _)| !self.life.is_running() && self.tasks.is_storing(task));
        last.flat_map(move |(&task, ballot)| {
            ballot.unpaid().into_iter().map(move |(lease, outcome)| {
                let work = Row::of(task, &outcome, self.parts.len(task)).work();
                let price = self.roster.get(&lease).and_then(GrantedLease::price);
                price.map_or(Credits(0), |price| self.spec.tariff(price).cost(work))
            })
        })
    }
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
