//! However a job ends, every result that was delivered to it is final, unless its worker was voided.

use super::{Checker, Violations};
use crate::{engine::SECOND, seen::Observation, truth::Truth};
use pocketmesh_protocol::compute::Record;
use pocketmesh_types::{JobId, PeerId, TaskIndex};
use std::collections::BTreeMap;

/// A result that is on disk, and not final.
#[derive(Debug, Clone, Copy)]
struct Held {
    worker: PeerId,
    since: u64,
}

/// The held results of each job.
#[derive(Debug, Default)]
pub struct Delivered {
    jobs: BTreeMap<JobId, BTreeMap<TaskIndex, Held>>,
    /// The longest time for which a result was held.
    longest: u64,
}

impl Delivered {
    fn on_record(&mut self, record: &Record, violations: &mut Violations) {
        match record {
            Record::Delivered {
                job, worker, tasks, ..
            } => {
                let held = Held {
                    worker: *worker,
                    since: violations.now,
                };
                let results = self.jobs.entry(*job).or_default();
                results.extend(tasks.iter().map(|task| (task.task, held)));
            }
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                if let Some(results) = self.jobs.get_mut(job) {
                    results.retain(|_, held| held.worker != *worker);
                }
            }
            Record::Closed { job, .. } => {
                let lost = self.jobs.remove(job).unwrap_or_default().len();
                if lost > 0 {
                    violations
                        .add(|| format!("job {} drops {lost} delivered results", job.short()));
                }
            }
            _ => {}
        }
    }
}

impl Checker for Delivered {
    fn name(&self) -> &'static str {
        "delivered"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => self.jobs.retain(|job, _| !jobs.contains(job)),
            Observation::Stored { record, .. } => self.on_record(record, violations),
            Observation::Final { job, tasks, .. } => {
                let Some(results) = self.jobs.get_mut(job) else {
                    return;
                };
                for held in tasks.iter().filter_map(|task| results.remove(&task.task)) {
                    self.longest = self.longest.max(violations.now - held.since);
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![("held_s_max", self.longest as f64 / SECOND as f64)]
    }
}
