//! Both sides risk little. A worker's unpaid results under a lease never exceed one slice and the
//! reserve. A requester never pays one worker for results in more than one window that is not final
//! yet.
//!
//! Two kinds of results are due at once, and therefore not counted:
//!
//! - Audits that agreed. They stay due when the audited window turns out void and they become
//!   results of their worker.
//! - Results that a worker claimed beside another, and delivers again after the other's windows
//!   were voided. They are paid with the window that they had then.

use super::{Checker, Violations};
use crate::{
    sealing::task_receipts,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::{
    payment_batches::Terms,
    record::{Content, Payment},
};
use pocketmesh_protocol::compute::{Record, verification::audit::batches::BatchId};
use pocketmesh_types::{JobId, LeaseId, PeerId, RangeSet, Tariff, TaskCharge, TaskIndex};
use pocketmesh_wire::{Message, envelope, message::Claim};
use std::collections::{BTreeMap, BTreeSet};

/// What each side has at stake.
#[derive(Debug, Default)]
pub struct Exposure {
    /// The tariff of each lease.
    tariffs: BTreeMap<LeaseId, Tariff>,
    /// Results that were claimed but not paid, by lease.
    unpaid: BTreeMap<LeaseId, BTreeSet<TaskIndex>>,
    claimed: BTreeMap<LeaseId, RangeSet>,
    /// Results in windows that are neither final nor void, with their worker and window.
    held: BTreeMap<JobId, BTreeMap<TaskIndex, (PeerId, BatchId)>>,
    /// Results that an audit confirmed.
    audited: BTreeSet<(JobId, TaskIndex)>,
    /// Results that a worker claimed beside another, who delivered them.
    beside: BTreeSet<(JobId, TaskIndex, PeerId)>,
    /// How many results each worker was paid for before their window was final.
    ahead: BTreeMap<(JobId, PeerId), BTreeMap<BatchId, u64>>,
    most_unpaid: usize,
    most_ahead: u64,
}

impl Exposure {
    fn on_claim(&mut self, truth: &Truth, from: u32, claim: &Claim, violations: &mut Violations) {
        let tariff = self.tariffs.get(&claim.lease).copied().unwrap_or_default();
        // Members of a fleet work for nothing.
        if tariff == Tariff::default() {
            return;
        }
        let claimed = self.claimed.entry(claim.lease).or_default();
        let unpaid = self.unpaid.entry(claim.lease).or_default();
        unpaid.extend(
            claim
                .results
                .iter()
                .map(|row| row.task)
                .filter(|&task| claimed.insert(task)),
        );
        self.most_unpaid = self.most_unpaid.max(unpaid.len());
        // The bound follows the costliest task that the worker knew of when it took its tasks,
        // which may have been the cheapest of these.
        let cheapest = truth.job(&claim.job).and_then(|facts| {
            let tasks = claimed
                .iter()
                .take(facts.fuel_p99.map_or(1, |_| usize::MAX));
            tasks.map(|task| tariff.in_fuel(facts.work(task))).min()
        });
        let most = Terms::default().exposure_tasks(cheapest);
        if unpaid.len() > most {
            let count = unpaid.len();
            violations.add(|| {
                format!(
                    "peer {from} has {count} unpaid results under one lease, and only {most} are \
                     allowed"
                )
            });
        }
    }

    fn on_received(&mut self, payment: &Payment) {
        for (_, charge) in task_receipts(payment) {
            if let Some(unpaid) = self.unpaid.get_mut(&charge.lease) {
                for task in tasks(&charge) {
                    unpaid.remove(&task);
                }
            }
        }
    }

    fn on_paid(&mut self, truth: &Truth, payment: &Payment, violations: &mut Violations) {
        for (receipt, charge) in task_receipts(payment) {
            let Some(held) = self.held.get(&charge.job) else {
                continue;
            };
            let ahead = self.ahead.entry((charge.job, receipt.payee)).or_default();
            for (owner, window) in tasks(&charge).filter_map(|task| held.get(&task)) {
                if *owner == receipt.payee {
                    *ahead.entry(*window).or_default() += 1;
                }
            }
            self.most_ahead = self.most_ahead.max(ahead.values().sum());
            if ahead.len() > 1 {
                let client = index_of(&receipt.client);
                let payee = index_of(&receipt.payee);
                let job = truth.number_of(&charge.job).unwrap_or_default();
                let windows: Vec<u32> = ahead.keys().map(|window| window.0).collect();
                violations.add(|| {
                    format!(
                        "job {job}: peer {client} paid peer {payee} for several windows that are \
                         not final: {windows:?}"
                    )
                });
            }
        }
    }

    fn on_record(&mut self, record: &Record) {
        match record {
            Record::Delivered {
                job,
                window,
                worker,
                tasks,
                ..
            } => {
                let held = self.held.entry(*job).or_default();
                let is_due = |task: TaskIndex| {
                    self.audited.contains(&(*job, task))
                        || self.beside.contains(&(*job, task, *worker))
                };
                let new = tasks.iter().filter(|task| !is_due(task.task));
                held.extend(new.map(|task| (task.task, (*worker, *window))));
                for task in tasks {
                    let others = task.workers.iter().filter(|other| *other != worker);
                    self.beside
                        .extend(others.map(|&other| (*job, task.task, other)));
                }
            }
            Record::Agreed { job, tasks, .. } => {
                self.audited.extend(tasks.iter().map(|&task| (*job, task)))
            }
            Record::WindowFinal { job, window } => self.close(*job, |_, of| of == *window),
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                self.close(*job, |owner, _| owner == *worker);
            }
            Record::Closed { job, .. } => self.close(*job, |_, _| true),
            _ => {}
        }
    }

    fn close(&mut self, job: JobId, is_meant: impl Fn(PeerId, BatchId) -> bool) {
        if let Some(held) = self.held.get_mut(&job) {
            held.retain(|_, (owner, window)| !is_meant(*owner, *window));
        }
        for ((_, owner), ahead) in self.ahead.iter_mut().filter(|((of, _), _)| *of == job) {
            ahead.retain(|window, _| !is_meant(*owner, *window));
        }
    }
}

fn tasks(charge: &TaskCharge) -> impl Iterator<Item = TaskIndex> + '_ {
    charge.tasks.iter().flat_map(|&(start, end)| start..end)
}

impl Checker for Exposure {
    fn name(&self) -> &'static str {
        "exposure"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                self.held.retain(|job, _| !jobs.contains(job));
                self.ahead.retain(|(job, _), _| !jobs.contains(job));
            }
            Observation::Sent {
                message: message @ Message::Lease(lease),
                ..
            } => {
                self.tariffs
                    .insert(LeaseId(envelope::id(message)), lease.tariff());
            }
            Observation::Sent {
                from,
                message: Message::Claim(claim),
                ..
            } => self.on_claim(truth, *from, claim, violations),
            Observation::CreditStored { record, .. } => match &record.content {
                Content::Received(payment) | Content::CaughtUp(payment) => {
                    self.on_received(payment)
                }
                Content::Paid(payment) => self.on_paid(truth, payment, violations),
                _ => {}
            },
            Observation::Stored { record, .. } => self.on_record(record),
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("most_unpaid_results", self.most_unpaid as f64),
            ("most_paid_ahead", self.most_ahead as f64),
        ]
    }
}
