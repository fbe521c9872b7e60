//! No honest worker goes on with a job that has ended. specs/protocol/jobs.md §5.

use super::{Checker, Violations};
use crate::{engine::SECOND, seen::Observation, truth::Truth};
use pocketmesh_protocol::compute::Record;
use pocketmesh_types::JobId;
use std::collections::{BTreeMap, BTreeSet};

/// The end of a lease may be lost. The worker then learns of it by the answer to a heartbeat, or
/// gives up on a requester that has gone.
const PATIENCE: u64 = 60 * SECOND;

/// When jobs have ended.
#[derive(Debug, Default)]
pub struct Stragglers {
    ends: BTreeMap<JobId, u64>,
    /// Accused workers run tasks of these, however late it is.
    disputed: BTreeSet<JobId>,
}

impl Checker for Stragglers {
    fn name(&self) -> &'static str {
        "stragglers"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let now = violations.now;
        match *observation {
            Observation::Stored { at, record } => match record {
                Record::Closed { job, .. }
                    if truth.peers[at as usize].behaviour.is_fair_requester() =>
                {
                    self.ends.insert(*job, now);
                }
                Record::Refuted { job, .. } => _ = self.disputed.insert(*job),
                _ => {}
            },
            // An older copy of its disk may not know of the end.
            Observation::Started { at, .. } => self
                .ends
                .retain(|job, _| truth.job(job).is_some_and(|facts| facts.requester != at)),
            Observation::ExecutionFinished { at, job, task, .. } => {
                let facts = &truth.jobs[job as usize];
                let late = self.ends.get(&facts.id).map_or(0, |end| now - end);
                let is_worker = at != facts.requester && truth.is_honest(at);
                if late > PATIENCE && is_worker && !self.disputed.contains(&facts.id) {
                    let seconds = late / SECOND;
                    violations.add(|| {
                        format!("peer {at} ran task {task} of job {job} {seconds} s after its end")
                    });
                }
            }
            _ => {}
        }
    }
}
