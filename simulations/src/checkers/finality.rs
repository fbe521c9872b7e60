//! No task is lost, and none becomes final twice. A complete job has every task, and a job ends
//! once. Only a wrong result may be corrected, and only those of a refuted worker run again.

use super::{Checker, Violations};
use crate::{seen::Observation, truth::Truth};
use pocketmesh_protocol::{End, compute::Record};
use pocketmesh_types::{JobId, PeerId, RangeSet, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};

/// What the disks say of each job.
#[derive(Debug, Default)]
pub struct Finality {
    jobs: BTreeMap<JobId, Ends>,
    corrected: u64,
    reopened: u64,
    partial: u64,
}

#[derive(Debug, Default)]
struct Ends {
    finals: RangeSet,
    /// Final tasks that are wrong or have no outcome.
    open: BTreeSet<TaskIndex>,
    unresolved: u32,
    refuted: BTreeSet<PeerId>,
    end: Option<End>,
}

impl Finality {
    fn on_reopened(
        &mut self,
        at: u32,
        job: &JobId,
        worker: &PeerId,
        tasks: &[(TaskIndex, TaskIndex)],
        violations: &mut Violations,
    ) {
        let ends = self.jobs.entry(*job).or_default();
        for task in RangeSet::from_ranges(tasks).iter() {
            self.reopened += 1;
            if !ends.finals.remove(task) || !ends.refuted.contains(worker) {
                violations.add(|| format!("peer {at} runs task {task} again without a reason"));
            }
        }
    }
}

impl Checker for Finality {
    fn name(&self) -> &'static str {
        "finality"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                self.jobs.retain(|job, _| !jobs.contains(job));
            }
            Observation::Final { at, job, tasks } => {
                let (Some(facts), ends) = (truth.job(job), self.jobs.entry(*job).or_default())
                else {
                    return;
                };
                if ends.end.is_some() {
                    violations.add(|| {
                        format!(
                            "peer {at}: results became final after the end of job {}",
                            facts.job.name
                        )
                    });
                }
                for task in *tasks {
                    let is_new = ends.finals.insert(task.task);
                    let was_wrong = ends.open.remove(&task.task);
                    if !is_new && !was_wrong {
                        violations.add(|| {
                            format!(
                                "peer {at}: task {} of job {} became final again",
                                task.task, facts.job.name
                            )
                        });
                    }
                    self.corrected += u64::from(was_wrong);
                    ends.unresolved += u32::from(task.outcome.is_none());
                    if task.outcome != Some(truth.correct_outcome(facts, task.task)) {
                        ends.open.insert(task.task);
                    }
                }
            }
            Observation::Stored {
                record: Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker },
                ..
            } => drop(self.jobs.entry(*job).or_default().refuted.insert(*worker)),
            Observation::Stored {
                at,
                record: Record::Reopened { job, worker, tasks },
            } => self.on_reopened(*at, job, worker, tasks, violations),
            Observation::Stored {
                at,
                record: Record::Closed { job, end, .. },
            } => {
                let (Some(facts), ends) = (truth.job(job), self.jobs.entry(*job).or_default())
                else {
                    return;
                };
                self.partial += u64::from(*end == End::Partial);
                if ends.end.replace(*end).is_some() {
                    violations.add(|| format!("peer {at}: job {} ended twice", facts.job.name));
                }
                let all = facts.job.tasks;
                let has = ends.finals.len();
                let may_end =
                    *end == End::Stopped || (*end == End::Partial && facts.job.budget.is_some());
                let is_right =
                    may_end || has == all && (*end == End::Partial) == (ends.unresolved > 0);
                if !is_right {
                    violations.add(|| {
                        format!(
                            "peer {at}: job {} ended as {end:?} with {has} of {all} tasks",
                            facts.job.name
                        )
                    });
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("tasks_corrected", self.corrected as f64),
            ("tasks_reopened", self.reopened as f64),
            ("jobs_partial", self.partial as f64),
        ]
    }
}
