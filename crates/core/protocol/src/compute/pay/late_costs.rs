//! What a job that has ended may still cost. specs/protocol/jobs.md §5.
//!
//! This only reads the job, and tells its owner. Nothing is decided here.

use super::budget::Budget;
use crate::{
    compute::{
        dispatch::{
            leases::{lease::GrantedLease, roster::Roster},
            parts::Parts,
        },
        verification::tally::Tally,
    },
    settlement,
};
use pocketmesh_ledger::payment_batches::Row;
use pocketmesh_types::{Credits, JobSpec, LeaseId, Outcome, Price, TaskIndex};

/// The part of a job that prices the results which may still come.
#[derive(Debug)]
pub struct Late<'a> {
    pub(crate) spec: &'a JobSpec,
    pub(crate) budget: &'a Budget,
    pub(crate) parts: &'a Parts,
    pub(crate) roster: &'a Roster,
    pub(crate) tally: &'a Tally,
}

impl Late<'_> {
    /// The most that late results can add to the cost.
    pub fn may_follow(&self, settlement: &settlement::State) -> Credits {
        let leases = self.roster.leases().iter();
        let each =
            leases.filter_map(|(lease, granted)| self.under_lease(settlement, lease, granted));
        Credits(each.fold(0, u128::saturating_add))
    }

    /// In atto-credits. `None` if nothing can follow under this lease.
    fn under_lease(
        &self,
        settlement: &settlement::State,
        lease: &LeaseId,
        granted: &GrantedLease,
    ) -> Option<u128> {
        let price = granted.price()?;
        let seats = granted.assignments().iter().filter_map(|&task| {
            let ballot = self.tally.get(task)?;
            let outcome = ballot.decided().filter(|_| !ballot.is_disputed());
            (!ballot.assignments().get(lease)?.paid).then(|| self.most_for(price, task, outcome))
        });
        let work = seats.reduce(u128::saturating_add)?;
        // The fee of a lease is due with its first result.
        let fee = match granted.service().accepted {
            0 => settlement.fee_due(lease).0,
            _ => 0,
        };
        Some(work.saturating_add(fee))
    }

    /// Only the right outcome is paid. If that is known, so is the price of a late result.
    fn most_for(&self, price: Price, task: TaskIndex, outcome: Option<Outcome>) -> u128 {
        let Some(outcome) = outcome else {
            return self.budget.most_for(price);
        };
        let row = Row::of(task, &outcome, self.parts.len(task));
        self.spec.tariff(price).bound(row.work()).0
    }
}
