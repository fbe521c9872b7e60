//! A seat is paid at most once, however often peers crash and messages are repeated, and the
//! payment matches what the task used.

use super::{Checker, Violations};
use crate::{
    sealing::task_receipts,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{JobId, PeerId, RangeSet, TaskCharge};
use std::collections::BTreeMap;

/// The seats that were paid, by what is on the payers' disks.
#[derive(Debug, Default)]
pub struct PaidOnce {
    paid: BTreeMap<(JobId, PeerId), RangeSet>,
    seats: u64,
    receipts: u64,
}

impl PaidOnce {
    fn on_receipt(
        &mut self,
        truth: &Truth,
        payee: PeerId,
        charge: &TaskCharge,
        violations: &mut Violations,
    ) {
        self.receipts += 1;
        self.seats += charge.count();
        let number = truth.number_of(&charge.job).unwrap_or_default();
        let paid = self.paid.entry((charge.job, payee)).or_default();
        for &(start, end) in &charge.tasks {
            if !paid.insert_range(start..end) {
                violations.add(|| {
                    format!(
                        "peer {} was paid twice for tasks {start} to {end} of job {number}",
                        index_of(&payee)
                    )
                });
            }
        }
        let Some(facts) = truth.job(&charge.job) else {
            return;
        };
        let tasks = charge.tasks.iter().flat_map(|&(start, end)| start..end);
        let work = tasks.map(|task| facts.work(task));
        if charge.fuel.0 != work.clone().map(|it| it.fuel.0).sum::<u64>() {
            violations.add(|| {
                format!("a receipt of job {number} has another fuel than its tasks burned")
            });
        }
        if charge.bytes != work.map(|it| it.bytes).sum::<u64>()
            || charge.per_gib != facts.job.per_gib
        {
            violations.add(|| {
                format!(
                    "a receipt of job {number} has other bytes than its tasks moved, or another \
                     rate"
                )
            });
        }
    }
}

impl Checker for PaidOnce {
    fn name(&self) -> &'static str {
        "paid-once"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        // `restores` judges what was paid before and after.
        if let Observation::Restored { jobs, .. } = observation {
            self.paid.retain(|(job, _), _| !jobs.contains(job));
        }
        let Observation::CreditStored { record, .. } = observation else {
            return;
        };
        let Content::Paid(payment) = &record.content else {
            return;
        };
        task_receipts(payment).for_each(|(receipt, charge)| {
            self.on_receipt(truth, receipt.payee, &charge, violations)
        });
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("seats_paid", self.seats as f64),
            ("receipts", self.receipts as f64),
        ]
    }
}
