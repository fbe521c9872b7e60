//! What a job that has ended may still cost. specs/protocol/jobs.md §5.
//!
//! This only reads the job, and tells its owner. Nothing is decided here.

use super::Job;
use crate::{compute::jobs::lease::GrantedLease, settlement};
use pocketmesh_ledger::slices::Row;
use pocketmesh_types::{Credits, LeaseId, Outcome, Price, TaskIndex};

/// The most that late results can add to the cost. `None` until the job has ended.
pub fn may_follow(job: &Job, settlement: &settlement::State) -> Option<Credits> {
    let leases = job.roster.leases().iter();
    let each = leases.filter_map(|(lease, granted)| under_lease(job, settlement, lease, granted));
    job.life
        .is_over()
        .then(|| Credits(each.fold(0, u128::saturating_add)))
}

/// In atto-credits. `None` if nothing can follow under this lease.
fn under_lease(
    job: &Job,
    settlement: &settlement::State,
    lease: &LeaseId,
    granted: &GrantedLease,
) -> Option<u128> {
    let price = granted.price()?;
    let seats = granted.seats().iter().filter_map(|&task| {
        let ballot = job.tally.get(task)?;
        let outcome = ballot.decided().filter(|_| !ballot.is_disputed());
        (!ballot.seats().get(lease)?.paid).then(|| most_for(job, price, task, outcome))
    });
    let trials = job.trials.without_witness().into_iter();
    let testimonies = trials
        .filter(|_| !granted.has_ended())
        .map(|(task, _)| most_for(job, price, task, job.trials.unconfirmed(task)));
    let work = seats.chain(testimonies).reduce(u128::saturating_add)?;
    // The fee of a lease is due with its first result.
    let fee = match granted.service().accepted {
        0 => settlement.fee_due(lease).0,
        _ => 0,
    };
    Some(work.saturating_add(fee))
}

/// Only the right outcome is paid. If that is known, so is the price of a late result.
fn most_for(job: &Job, price: Price, task: TaskIndex, outcome: Option<Outcome>) -> u128 {
    let Some(outcome) = outcome else {
        return job.budget.most_for(price);
    };
    let row = Row::of(task, &outcome, job.parts.len(task));
    job.spec.tariff(price).bound(row.work()).0
}
