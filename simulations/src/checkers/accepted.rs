//! Every accepted result is correct, unless enough liars agreed on a wrong one to satisfy the job's
//! policy. Such results are counted as the error of the mechanism.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{JobFacts, Truth, index_of},
};
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::TaskIndex;
use std::collections::BTreeSet;

/// Counts wrong results that were accepted.
#[derive(Debug, Default)]
pub struct Accepted {
    final_tasks: u64,
    unresolved: u64,
    wrong: BTreeSet<(u32, TaskIndex)>,
}

impl Accepted {
    fn judge(
        &mut self,
        truth: &Truth,
        facts: &JobFacts,
        number: u32,
        task: &FinalTask,
        violations: &mut Violations,
    ) {
        let Some(outcome) = task.outcome else {
            self.unresolved += 1;
            return;
        };
        // A correct result may replace a wrong one that was accepted before.
        if outcome == truth.correct_outcome(facts, task.task) {
            self.wrong.remove(&(number, task.task));
            return;
        }
        let liars = task
            .workers
            .iter()
            .filter(|worker| !truth.is_honest(index_of(worker)))
            .count();
        // A wrong result is explained if only liars claimed it, and enough of them for the policy.
        let is_explained = liars == task.workers.len() && liars >= facts.policy.seats();
        if is_explained {
            self.wrong.insert((number, task.task));
        } else {
            let workers = &task.workers;
            violations.add(|| {
                format!(
                    "job {number}, task {}: a wrong outcome became final, claimed by {workers:?}",
                    task.task
                )
            });
        }
    }
}

impl Checker for Accepted {
    fn name(&self) -> &'static str {
        "accepted"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let Observation::Final { job, tasks, .. } = observation else {
            return;
        };
        let (Some(number), Some(facts)) = (truth.number_of(job), truth.job(job)) else {
            return;
        };
        self.final_tasks += tasks.len() as u64;
        tasks
            .iter()
            .for_each(|task| self.judge(truth, facts, number, task, violations));
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        let share = self.wrong.len() as f64 / self.final_tasks.max(1) as f64;
        vec![
            ("tasks_final", self.final_tasks as f64),
            ("tasks_unresolved", self.unresolved as f64),
            ("accepted_wrong", self.wrong.len() as f64),
            ("accepted_wrong_share", share),
        ]
    }
}
