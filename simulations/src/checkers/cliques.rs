//! A clique of the assumed size has no more of its results to itself than the checks allow for.
//! specs/protocol/cross-checks.md §3.
//!
//! Only its right results count, because its lies become final only if they pass. Each right one
//! shows whether a lie in its place would have passed.

use super::{Checker, Violations, cross_checks::pass_chance};
use crate::{
    scenario::{Behaviour, CheckPolicy},
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_protocol::compute::{Record, verification::audit::batches::BatchId};
use pocketmesh_types::{JobId, TaskIndex};
use pocketmesh_wire::Message;
use std::collections::{BTreeMap, BTreeSet};

/// Counts over all cross-checked jobs of a run.
#[derive(Debug, Default)]
pub struct Cliques {
    jobs: BTreeMap<JobId, Job>,
    results: u32,
    /// Those of them that nobody outside the clique has run.
    confirmed: u32,
    allowed: f64,
}

#[derive(Debug, Default)]
struct Job {
    /// The right results in the windows of members.
    windows: BTreeMap<BatchId, Vec<TaskIndex>>,
    /// The chance with which a lie may pass the last draw of each.
    chances: BTreeMap<BatchId, f64>,
    run_outside: BTreeSet<TaskIndex>,
}

fn is_member(truth: &Truth, at: u32) -> bool {
    matches!(truth.peers[at as usize].behaviour, Behaviour::Clique(_))
}

/// The error that a job's owner accepts, if the clique is no larger than the owner assumes.
fn error_of(truth: &Truth, job: &JobId) -> Option<f64> {
    let CheckPolicy::Audited {
        error, saboteurs, ..
    } = truth.job(job)?.policy
    else {
        return None;
    };
    let peers = truth.peers.len() as u32;
    let members = (0..peers).filter(|&at| is_member(truth, at)).count();
    (members > 0 && members as f64 <= saboteurs * f64::from(peers)).then_some(error)
}

impl Cliques {
    fn on_record(&mut self, truth: &Truth, record: &Record) -> Option<()> {
        match record {
            Record::Submitted { job, .. } => {
                let id = JobId(pocketmesh_wire::envelope::id(&job.clone().into()));
                error_of(truth, &id)?;
                self.jobs.entry(id).or_default();
            }
            Record::Delivered {
                job,
                window,
                worker,
                tasks,
                ..
            } if is_member(truth, index_of(worker)) => {
                let facts = truth.job(job)?;
                let right = tasks
                    .iter()
                    .filter(|it| it.outcome == Some(truth.correct_outcome(facts, it.task)));
                let results = self.jobs.get_mut(job)?.windows.entry(*window).or_default();
                results.extend(right.map(|it| it.task));
            }
            Record::Drawn {
                job,
                window,
                level: Some(level),
                ..
            } => {
                let chances = &mut self.jobs.get_mut(job)?.chances;
                chances.insert(*window, pass_chance(error_of(truth, job)?, *level));
            }
            Record::WindowFinal { job, window } => {
                let job = self.jobs.get_mut(job)?;
                let chance = job.chances.remove(window)?;
                for task in job.windows.remove(window)? {
                    self.results += 1;
                    self.confirmed += u32::from(!job.run_outside.contains(&task));
                    self.allowed += chance;
                }
            }
            Record::Closed { job, .. } => drop(self.jobs.remove(job)),
            _ => {}
        }
        Some(())
    }
}

impl Checker for Cliques {
    fn name(&self) -> &'static str {
        "cliques"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Stored { record, .. } => {
                let before = self.confirmed;
                self.on_record(truth, record);
                // Lots decide, so the count may be some standard deviations above its mean.
                let most = self.allowed + 4.0 * self.allowed.sqrt() + 2.0;
                if self.confirmed > before && f64::from(self.confirmed) > most {
                    let (confirmed, results) = (self.confirmed, self.results);
                    violations
                        .add(|| format!("a clique alone ran {confirmed} of {results} results"));
                }
            }
            Observation::Sent {
                from,
                message: Message::Claim(claim),
                ..
            } if !is_member(truth, *from) => {
                if let Some(job) = self.jobs.get_mut(&claim.job) {
                    job.run_outside
                        .extend(claim.results.iter().map(|row| row.task));
                }
            }
            Observation::ExecutionFinished { at, job, task, .. } => {
                let facts = &truth.jobs[*job as usize];
                if let Some(job) = self
                    .jobs
                    .get_mut(&facts.id)
                    .filter(|_| facts.requester == *at)
                {
                    job.run_outside.insert(*task);
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("clique_results", self.results.into()),
            ("clique_confirmed", self.confirmed.into()),
        ]
    }
}
