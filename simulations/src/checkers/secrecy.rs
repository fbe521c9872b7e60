//! No worker is asked to reveal a result before as many workers have committed as the policy
//! requires. specs/protocol/verification.md §2.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of, index_of},
};
use pocketmesh_types::{JobId, LeaseId, PeerId, RangeSet, TaskIndex};
use pocketmesh_wire::{Message, envelope};
use std::collections::{BTreeMap, BTreeSet};

/// Which workers have committed to which tasks.
#[derive(Debug, Default)]
pub struct Secrecy {
    bound: BTreeMap<(JobId, TaskIndex), BTreeSet<PeerId>>,
    finals: BTreeMap<JobId, RangeSet>,
    leases: BTreeMap<LeaseId, JobId>,
}

impl Secrecy {
    fn on_reveal(
        &self,
        truth: &Truth,
        to: u32,
        lease: LeaseId,
        tasks: &[TaskIndex],
        violations: &mut Violations,
    ) {
        let Some(job) = self.leases.get(&lease) else {
            return;
        };
        let Some(facts) = truth.job(job) else { return };
        let seats = facts.policy.seats();
        for &task in tasks {
            let is_final = self
                .finals
                .get(job)
                .is_some_and(|finals| finals.contains(task));
            let bound = self.bound.get(&(*job, task)).map_or(0, BTreeSet::len);
            if !is_final && bound < seats {
                violations.add(|| {
                    format!(
                        "peer {to} is asked to reveal task {task} of job {} after {bound} of \
                         {seats} commitments",
                        facts.job.name
                    )
                });
            }
        }
    }
}

impl Checker for Secrecy {
    fn name(&self) -> &'static str {
        "secrecy"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Sent {
                message: message @ Message::Lease(lease),
                ..
            } if lease.commit_first => {
                let job = id_of(&lease.job);
                self.leases.insert(LeaseId(envelope::id(message)), job);
            }
            Observation::Received {
                to,
                name,
                message: Message::Commit(commit),
                ..
            } if truth
                .job(&commit.job)
                .is_some_and(|facts| facts.requester == *to) =>
            {
                for row in &commit.commits {
                    self.bound
                        .entry((commit.job, row.task))
                        .or_default()
                        .insert(**name);
                }
            }
            Observation::Received {
                to,
                message: Message::Reveal(reveal),
                ..
            } => {
                self.on_reveal(truth, *to, reveal.lease, &reveal.tasks, violations);
            }
            Observation::Sent {
                to,
                message: Message::Reveal(reveal),
                ..
            } => {
                self.on_reveal(truth, index_of(to), reveal.lease, &reveal.tasks, violations);
            }
            Observation::Final { job, tasks, .. } => {
                let finals = self.finals.entry(*job).or_default();
                for task in *tasks {
                    finals.insert(task.task);
                    self.bound.remove(&(*job, task.task));
                }
            }
            _ => {}
        }
    }
}
