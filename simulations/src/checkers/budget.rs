//! No job promises more than its budget, and no task earns more than its fuel limit allows. The
//! figures show that lying does not pay: they compare the earnings of liars with those of honest
//! workers. specs/protocol/settlement.md §4.

use super::{Checker, Violations};
use crate::{
    sealing::task_receipts,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{Credits, JobId, PeerId, TaskCharge, TaskIndex};
use pocketmesh_wire::{Message, message::Claim};
use std::collections::{BTreeMap, BTreeSet};

/// What was promised, by job and by worker.
#[derive(Debug, Default)]
pub struct Budget {
    by_job: BTreeMap<JobId, u128>,
    by_peer: BTreeMap<u32, u128>,
    /// Promised for wrong results.
    for_wrong: u128,
    wrong: BTreeSet<(JobId, TaskIndex, PeerId)>,
    leased: BTreeSet<u32>,
    liars: BTreeSet<u32>,
}

impl Budget {
    fn on_claim(&mut self, truth: &Truth, name: &PeerId, claim: &Claim) {
        let Some(facts) = truth.job(&claim.job) else {
            return;
        };
        for row in claim
            .results
            .iter()
            .filter(|row| truth.correct_outcome(facts, row.task) != row.outcome)
        {
            self.wrong.insert((claim.job, row.task, *name));
        }
    }

    fn on_receipt(
        &mut self,
        truth: &Truth,
        payee: PeerId,
        charge: &TaskCharge,
        violations: &mut Violations,
    ) {
        let Some(facts) = truth.job(&charge.job) else {
            return;
        };
        let total = charge.total().unwrap_or(Credits(u128::MAX)).0;
        if u128::from(charge.fuel.0)
            > u128::from(facts.job.limits.fuel.0) * u128::from(charge.count())
        {
            violations.add(|| {
                format!(
                    "peer {} is paid for more fuel than its tasks were allowed to burn",
                    index_of(&payee)
                )
            });
        }
        let sum = self.by_job.entry(charge.job).or_default();
        *sum = sum.saturating_add(total);
        if facts.job.budget.is_some_and(|budget| *sum > budget.0) {
            let number = truth.number_of(&charge.job).unwrap_or_default();
            violations
                .add(|| format!("job {number} promised {sum}, which is more than its budget"));
        }
        *self.by_peer.entry(index_of(&payee)).or_default() += total;
        let tasks = charge.tasks.iter().flat_map(|&(start, end)| start..end);
        let wrong = tasks
            .filter(|&task| self.wrong.contains(&(charge.job, task, payee)))
            .count();
        self.for_wrong += total / u128::from(charge.count().max(1)) * wrong as u128;
    }

    /// The average promised to each liar, or to each honest worker.
    fn mean(&self, liars: bool) -> f64 {
        let peers = self
            .leased
            .iter()
            .filter(|peer| self.liars.contains(peer) == liars);
        let sums: Vec<f64> = peers
            .map(|peer| self.by_peer.get(peer).copied().unwrap_or_default() as f64)
            .collect();
        sums.iter().sum::<f64>() / sums.len().max(1) as f64
    }
}

impl Checker for Budget {
    fn name(&self) -> &'static str {
        "budget"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                self.by_job.retain(|job, _| !jobs.contains(job));
            }
            Observation::Sent {
                to,
                message: Message::Lease(_),
                ..
            } => {
                let worker = index_of(to);
                self.leased.insert(worker);
                if truth.peer(to).behaviour.may_lie() {
                    self.liars.insert(worker);
                }
            }
            Observation::Sent {
                name,
                message: Message::Claim(claim),
                ..
            } if truth.peer(name).behaviour.may_lie() => {
                self.on_claim(truth, name, claim);
            }
            Observation::CreditStored { record, .. } => {
                let Content::Paid(payment) = &record.content else {
                    return;
                };
                task_receipts(payment).for_each(|(receipt, charge)| {
                    self.on_receipt(truth, receipt.payee, &charge, violations)
                });
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        let honest = self.mean(false).max(1.0);
        let per_liar = self.for_wrong as f64 / self.liars.len().max(1) as f64;
        vec![
            ("liars_pay", self.mean(true) / honest),
            ("pay_for_wrong_results", per_liar / honest),
        ]
    }
}
