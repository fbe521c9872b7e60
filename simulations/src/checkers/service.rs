//! Where strangers are served only when nobody else waits, no worker starts a task for a requester
//! deep in debt while another requester's task waits.
//!
//! Debts are computed from claims, not from what the worker believes. The rule holds only in
//! scenarios whose jobs are so small that a worker never waits for a payment.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of},
};
use pocketmesh_types::{Credits, JobId, LeaseId, RangeSet, Tariff, TaskIndex};
use pocketmesh_wire::{Message, envelope};
use std::collections::{BTreeMap, BTreeSet};

/// A lease as its worker knows it.
#[derive(Debug)]
struct HeldLease {
    requester: u32,
    job: JobId,
    tariff: Tariff,
    assigned: BTreeSet<TaskIndex>,
    started: RangeSet,
    claimed: RangeSet,
    is_over: bool,
}

/// Which tasks wait at which workers, and what was claimed for them.
#[derive(Debug, Default)]
pub struct Service {
    /// The leases that workers have received.
    leases: BTreeMap<LeaseId, HeldLease>,
    by_worker: BTreeMap<u32, BTreeSet<LeaseId>>,
    for_debtors: u64,
    for_others: u64,
}

impl Service {
    fn on_received(&mut self, to: u32, from: u32, message: &Message) {
        match message {
            Message::Lease(lease) => {
                let id = LeaseId(envelope::id(message));
                let held = || HeldLease {
                    requester: from,
                    job: id_of(&lease.job),
                    tariff: lease.tariff(),
                    assigned: BTreeSet::new(),
                    started: RangeSet::default(),
                    claimed: RangeSet::default(),
                    is_over: false,
                };
                self.leases.entry(id).or_insert_with(held);
                self.by_worker.entry(to).or_default().insert(id);
            }
            Message::Assign(assign) => {
                if let Some(held) = self.leases.get_mut(&assign.lease) {
                    let new = assign.tasks.iter().map(|assigned| assigned.task);
                    held.assigned
                        .extend(new.filter(|&task| !held.started.contains(task)));
                }
            }
            Message::LeaseEnd(end) => self.end_lease(&end.lease),
            _ => {}
        }
    }

    fn on_sent(&mut self, message: &Message) {
        match message {
            Message::Claim(claim) => {
                if let Some(held) = self.leases.get_mut(&claim.lease) {
                    for row in &claim.results {
                        held.claimed.insert(row.task);
                    }
                }
            }
            Message::Decline(decline) => self.end_lease(&decline.lease),
            Message::ReturnTasks(back) => {
                if let Some(held) = self.leases.get_mut(&back.lease) {
                    held.assigned.retain(|task| !back.tasks.contains(task));
                }
            }
            _ => {}
        }
    }

    fn held_by(&self, worker: u32) -> impl Iterator<Item = &HeldLease> {
        let ids = self.by_worker.get(&worker).into_iter().flatten();
        ids.filter_map(|id| self.leases.get(id))
    }

    fn end_lease(&mut self, lease: &LeaseId) {
        if let Some(held) = self.leases.get_mut(lease) {
            held.is_over = true;
        }
    }

    fn on_execution_started(
        &mut self,
        truth: &Truth,
        at: u32,
        job: u32,
        task: TaskIndex,
        violations: &mut Violations,
    ) {
        let facts = &truth.jobs[job as usize];
        if facts.requester == at {
            return;
        }
        let here = self.by_worker.get(&at).into_iter().flatten();
        for id in here {
            let Some(held) = self.leases.get_mut(id).filter(|held| held.job == facts.id) else {
                continue;
            };
            if held.assigned.remove(&task) {
                held.started.insert(task);
            }
        }
        let Some(debt_limit) = truth.debt_limit else {
            return;
        };
        if self.owed(truth, at, facts.requester) <= debt_limit {
            self.for_others += 1;
            return;
        }
        self.for_debtors += 1;
        let waits = |held: &&HeldLease| {
            // A worker that has started a task of the job has its program.
            let is_ready = !held.is_over && !held.assigned.is_empty() && !held.started.is_empty();
            is_ready && held.requester != facts.requester
        };
        // Fees are unknown here. Half of the limit leaves room for them.
        let passed = self
            .held_by(at)
            .filter(waits)
            .find(|held| self.owed(truth, at, held.requester).0 <= debt_limit.0 / 2);
        if let Some(held) = passed {
            let debtor = facts.requester;
            let other = held.requester;
            violations.add(|| {
                format!(
                    "peer {at} started a task for peer {debtor}, which is deep in debt, while \
                     peer {other} waits"
                )
            });
        }
    }

    /// What a requester owes a worker for claimed results. Promised amounts count as owed, because
    /// in these scenarios requesters never work, and so nothing is settled.
    fn owed(&self, truth: &Truth, worker: u32, requester: u32) -> Credits {
        let here = self.held_by(worker);
        let owed = here.filter(|held| held.requester == requester).map(|held| {
            let each = truth
                .job(&held.job)
                .map_or(Credits::default(), |facts| held.tariff.cost(facts.work()));
            each.0 * held.claimed.len() as u128
        });
        Credits(owed.sum())
    }
}

impl Checker for Service {
    fn name(&self) -> &'static str {
        "service"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        if truth.debt_limit.is_none() {
            return;
        }
        match observation {
            Observation::Received {
                to, from, message, ..
            } => self.on_received(*to, *from, message),
            Observation::Sent { message, .. } => self.on_sent(message),
            Observation::ExecutionStarted { at, job, task } => {
                self.on_execution_started(truth, *at, *job, *task, violations)
            }
            Observation::Started { at, .. } => {
                let here = self.by_worker.get(at).cloned().unwrap_or_default();
                here.iter().for_each(|lease| self.end_lease(lease));
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("begun_for_debtors", self.for_debtors as f64),
            ("begun_within_credit", self.for_others as f64),
        ]
    }
}
