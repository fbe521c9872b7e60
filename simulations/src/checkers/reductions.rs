//! The outputs of a job are merged once and completely, and for no more than the job's budget.
//! specs/protocol/jobs.md §9.

use super::{Checker, Violations};
use crate::{
    sealing::task_receipts,
    seen::Observation,
    truth::{Truth, id_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::{End, FanIn, compute::Record};
use pocketmesh_types::{Credits, JobId, JobSpec, TaskCharge, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};

/// A reduction, as far as it is on disk.
#[derive(Debug)]
struct Reduction {
    fan_in: FanIn,
    /// The job whose outputs are merged next: the reduced job itself, or the last level.
    from: JobId,
    levels: u64,
    is_over: bool,
    /// What was promised for the job and its levels, in atto-credits.
    promised: u128,
}

/// The reductions of all jobs.
#[derive(Debug, Default)]
pub struct Reductions {
    by_job: BTreeMap<JobId, Reduction>,
    /// For each level, the job that is reduced.
    parents: BTreeMap<JobId, JobId>,
    ends: BTreeMap<JobId, End>,
    /// The final tasks of these jobs and levels. A job without budget for all tasks has fewer.
    finals: BTreeMap<JobId, BTreeSet<TaskIndex>>,
    merged: u64,
}

impl Reductions {
    fn on_level(&mut self, job: &JobSpec, parent: &JobId, violations: &mut Violations) {
        let id = id_of(job);
        let Some(reduction) = self.by_job.get_mut(parent) else {
            return violations.add(|| format!("{id:?} is a level of a job without a reduction"));
        };
        if reduction.is_over || !self.ends.contains_key(&reduction.from) {
            violations.add(|| format!("level {id:?} was submitted too late or too early"));
        }
        let FanIn::Count(count) = reduction.fan_in else {
            return violations.add(|| format!("{id:?} is a level, but one run merges everything"));
        };
        let outputs = self.finals.get(&reduction.from).map_or(0, BTreeSet::len);
        if job.tasks as usize != outputs.div_ceil(count as usize) {
            violations.add(|| format!("level {id:?} does not merge every output"));
        }
        reduction.from = id;
        reduction.levels += 1;
        self.parents.insert(id, *parent);
    }

    fn on_reduced(&mut self, job: &JobId, has_failed: bool, violations: &mut Violations) {
        let Some(reduction) = self.by_job.get_mut(job) else {
            return violations.add(|| format!("{job:?} has no reduction, but was reduced"));
        };
        if reduction.is_over {
            violations.add(|| format!("the outputs of {job:?} were merged twice"));
        }
        reduction.is_over = true;
        let is_complete = self.ends.get(&reduction.from) == Some(&End::Complete);
        if has_failed && is_complete {
            violations.add(|| format!("the reduction of {job:?} failed without a reason"));
        }
        let outputs = self.finals.get(&reduction.from).map_or(0, BTreeSet::len);
        let is_merged = reduction.levels > 0 && outputs == 1;
        if !has_failed && matches!(reduction.fan_in, FanIn::Count(_)) && !is_merged {
            violations.add(|| format!("the reduction of {job:?} ended too early"));
        }
        self.merged += u64::from(!has_failed);
    }

    fn on_receipt(&mut self, truth: &Truth, charge: &TaskCharge, violations: &mut Violations) {
        let job = self.parents.get(&charge.job).unwrap_or(&charge.job);
        let Some((reduction, facts)) = self.by_job.get_mut(job).zip(truth.job(job)) else {
            return;
        };
        let total = charge.total().unwrap_or(Credits(u128::MAX)).0;
        reduction.promised = reduction.promised.saturating_add(total);
        let budget = facts.job.budget;
        if budget.is_some_and(|budget| reduction.promised > budget.0) {
            violations.add(|| format!("{job:?} and its levels promised more than its budget"));
        }
    }

    /// The jobs whose outputs are still to be merged.
    fn unmerged(&self) -> impl Iterator<Item = &JobId> {
        let is_due = |(job, reduction): &(&JobId, &Reduction)| {
            let end = self.ends.get(job);
            !reduction.is_over && end.is_some_and(|end| *end != End::Stopped)
        };
        self.by_job.iter().filter(is_due).map(|(job, _)| job)
    }
}

impl Checker for Reductions {
    fn name(&self) -> &'static str {
        "reductions"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Stored { record, .. } => match record {
                Record::Submitted {
                    job,
                    level_of: Some(parent),
                    ..
                } => self.on_level(job, parent, violations),
                Record::Submitted {
                    job,
                    reduce: Some(reduce),
                    ..
                } => {
                    let id = id_of(job);
                    let reduction = Reduction {
                        fan_in: reduce.fan_in,
                        from: id,
                        levels: 0,
                        is_over: false,
                        promised: 0,
                    };
                    self.by_job.insert(id, reduction);
                }
                Record::Closed { job, end, .. } => drop(self.ends.insert(*job, *end)),
                Record::Reduced { job, outcome } => {
                    self.on_reduced(job, outcome.is_err(), violations)
                }
                _ => {}
            },
            Observation::Final { job, tasks, .. }
                if self.by_job.contains_key(job) || self.parents.contains_key(job) =>
            {
                let finals = self.finals.entry(*job).or_default();
                finals.extend(tasks.iter().map(|task| task.task));
            }
            Observation::CreditStored { record, .. } => {
                if let Content::Paid(payment) = &record.content {
                    task_receipts(payment)
                        .for_each(|(_, charge)| self.on_receipt(truth, &charge, violations));
                }
            }
            _ => {}
        }
    }

    fn end(&mut self, _truth: &Truth, violations: &mut Violations) {
        for job in self.unmerged() {
            violations.add(|| format!("the outputs of {job:?} were never merged"));
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        // So the reports of other scenarios stay as they are.
        if self.by_job.is_empty() {
            return Vec::new();
        }
        let levels: u64 = self.by_job.values().map(|reduction| reduction.levels).sum();
        vec![
            ("jobs_reduced", self.merged as f64),
            ("reduction_levels", levels as f64),
        ]
    }

    fn open(&self) -> Vec<JobId> {
        self.unmerged().copied().collect()
    }
}
