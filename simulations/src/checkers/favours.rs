//! Only work earns precedence, for at most four times as much. A worker that was invited for its
//! debt checks no result. specs/protocol/settlement.md §5, specs/protocol/jobs.md §3.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_protocol::compute::Record;
use pocketmesh_types::{JobId, LeaseId, OfferId, PeerId, TaskIndex, limits};
use pocketmesh_wire::{Message, envelope};
use std::collections::{BTreeMap, BTreeSet};

/// For each unit of work.
const PRECEDENCE_MAX: u64 = 4;

#[derive(Debug, Default)]
pub struct Favours {
    /// By worker and requester.
    work: BTreeMap<(u32, u32), Work>,
    /// The payees and clients whose precedence may also come from a service, or is a gift.
    exempt: BTreeSet<(u32, u32)>,
    trusted: BTreeSet<(u32, PeerId)>,
    inquiries: BTreeSet<OfferId>,
    jobs: BTreeMap<JobId, Job>,
    leases: BTreeMap<LeaseId, JobId>,
    invitations: u32,
    most: f64,
}

/// In fuel.
#[derive(Debug, Clone, Copy, Default)]
struct Work {
    all: u64,
    with_precedence: u64,
}

/// A job that has invited workers.
#[derive(Debug, Default)]
struct Job {
    /// Who has delivered each result that is not void.
    delivered: BTreeMap<TaskIndex, PeerId>,
    /// The tasks of the invited workers, and whose result each had when it was assigned.
    given: BTreeMap<(LeaseId, TaskIndex), Option<PeerId>>,
}

impl Favours {
    fn on_executed(&mut self, pair: (u32, u32), fuel: u64, violations: &mut Violations) {
        let given = self.work.get(&(pair.1, pair.0)).map_or(0, |it| it.all);
        let work = self.work.entry(pair).or_default();
        work.with_precedence += fuel;
        if self.exempt.contains(&(pair.1, pair.0)) {
            return;
        }
        let slice = u64::from(limits::SLICE_TASKS_DEFAULT).saturating_mul(fuel);
        // A worker learns the fuel of a task only when it has run it.
        let before = work.with_precedence - fuel;
        self.most = self.most.max(before as f64 / given.max(1) as f64);
        if given == 0 || before > (PRECEDENCE_MAX * given).saturating_add(slice) {
            violations.add(|| {
                let (worker, requester) = pair;
                format!("peer {requester} has precedence at {worker} for {given} fuel of work")
            });
        }
    }

    fn on_sent(&mut self, (from, to): (u32, &PeerId), message: &Message, found: &mut Violations) {
        match message {
            Message::Inquiry(inquiry) if !self.trusted.contains(&(from, *to)) => {
                self.inquiries.insert(inquiry.id());
            }
            Message::Lease(lease) if self.inquiries.remove(&lease.offer) => {
                let job = crate::truth::id_of(&lease.job);
                self.jobs.entry(job).or_default();
                self.leases.insert(LeaseId(envelope::id(message)), job);
                self.invitations += 1;
            }
            Message::NoBid(no_bid) => drop(self.inquiries.remove(&no_bid.offer)),
            Message::Assign(assign) => {
                let job = self.leases.get(&assign.lease);
                if let Some(job) = job.and_then(|job| self.jobs.get_mut(job)) {
                    for assigned in &assign.tasks {
                        let author = job.delivered.get(&assigned.task).copied();
                        let seat = (assign.lease, assigned.task);
                        job.given.entry(seat).or_insert(author);
                    }
                }
            }
            // A task may be assigned anew before the void of its first result is on disk.
            Message::Claim(claim) => {
                let Some(job) = self.jobs.get(&claim.job) else {
                    return;
                };
                for row in &claim.results {
                    let author = job.given.get(&(claim.lease, row.task)).copied().flatten();
                    if author.is_some() && job.delivered.get(&row.task) == author.as_ref() {
                        found.add(|| format!("peer {from} was invited, and checks a result"));
                    }
                }
            }
            _ => {}
        }
    }

    fn on_record(&mut self, record: &Record) {
        match record {
            Record::Delivered {
                job, worker, tasks, ..
            } => {
                if let Some(job) = self.jobs.get_mut(job) {
                    job.delivered
                        .extend(tasks.iter().map(|it| (it.task, *worker)));
                }
            }
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                if let Some(job) = self.jobs.get_mut(job) {
                    job.delivered.retain(|_, author| author != worker);
                }
            }
            Record::Closed { job, .. } => drop(self.jobs.remove(job)),
            _ => {}
        }
    }
}

impl Checker for Favours {
    fn name(&self) -> &'static str {
        "favours"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match *observation {
            Observation::ExecutionFinished {
                at,
                job,
                task,
                has_precedence,
                ..
            } => {
                let facts = &truth.jobs[job as usize];
                let pair = (at, facts.requester);
                let fuel = facts.work(task).fuel.0;
                self.work.entry(pair).or_default().all += fuel;
                let is_gift = truth
                    .pledges
                    .get(&at)
                    .is_some_and(|it| it.project == pair.1);
                // A requester pays a cheat for work that it has not done.
                if has_precedence && !is_gift && truth.is_honest(pair.1) {
                    self.on_executed(pair, fuel, violations);
                }
            }
            Observation::Served { payee, client, .. } => {
                self.exempt.insert((index_of(&payee), index_of(&client)));
            }
            Observation::Trusted { at, worker } => drop(self.trusted.insert((at, worker))),
            Observation::Sent {
                from, to, message, ..
            } => self.on_sent((from, to), message, violations),
            Observation::Stored { record, .. } => self.on_record(record),
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        let figures = [
            ("invitations", self.invitations.into()),
            ("precedence_of_work_most", self.most),
        ];
        Vec::from_iter(figures.into_iter().filter(|&(_, it)| it > 0.0))
    }
}
