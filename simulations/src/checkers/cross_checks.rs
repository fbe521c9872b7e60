//! Cross-checked results become final in the order of their draws, and only after as many checks as
//! the voids so far call for. specs/protocol/cross-checks.md.

use super::{Checker, Violations};
use crate::{
    scenario::CheckPolicy,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_protocol::compute::{
    Record,
    verification::{audit::batches::BatchId, cross_checks::tolerance::Level},
};
use pocketmesh_types::{JobId, PeerId, Prefix, Route, TaskIndex};
use pocketmesh_wire::{Message, envelope};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The cross-checks of all audited jobs.
#[derive(Debug, Default)]
pub struct CrossChecks {
    jobs: BTreeMap<JobId, Job>,
}

#[derive(Debug, Default)]
struct Job {
    is_merged: bool,
    owners: BTreeMap<BatchId, PeerId>,
    order: VecDeque<BatchId>,
    /// The level of each window's last draw.
    levels: BTreeMap<BatchId, Level>,
    results: BTreeMap<BatchId, Vec<TaskIndex>>,
    voids: u32,
    /// Those of each verified address.
    voids_at: BTreeMap<Prefix, u32>,
    claims: BTreeMap<TaskIndex, BTreeSet<PeerId>>,
    /// The tasks that the requester has run.
    own: BTreeSet<TaskIndex>,
    /// If all final results had been lies: how many would have passed, and how many may.
    passing: f64,
    allowed: f64,
}

impl Job {
    fn on_void(&mut self, worker: &PeerId, address: Option<Prefix>) {
        let before = self.order.len();
        self.order
            .retain(|window| self.owners.get(window) != Some(worker));
        if self.order.len() == before {
            return;
        }
        let earlier = address.map_or(0, |address| {
            let voids = self.voids_at.entry(address).or_default();
            *voids += 1;
            *voids - 1
        });
        // After two voids, the requester runs all results from that address.
        self.voids += u32::from(earlier < 2);
    }

    /// What is wrong with a window that becomes final now.
    fn fault_of(&mut self, window: BatchId, error: f64, saboteurs: f64) -> Option<&'static str> {
        let level = self.levels.remove(&window)?;
        if self.order.pop_front() != Some(window) {
            return Some("before an earlier one");
        }
        if level.voids < self.voids {
            return Some("with the checks from before a void");
        }
        for task in self.results.remove(&window)? {
            self.allowed += pass_chance(error, level);
            if !self.own.contains(&task) {
                let checkers = self.claims.get(&task).map_or(0, |claims| claims.len() - 1);
                if checkers == 0 && self.is_merged && saboteurs > 0.0 {
                    return Some("although a result that is merged has run only once");
                }
                self.passing += saboteurs.powi(checkers as i32);
            }
        }
        // Lots decide the checks, so the sum may be some standard deviations above its mean.
        let most = self.allowed + 4.0 * self.allowed.sqrt() + 2.0;
        (self.passing > most).then_some("although the job has had too few checks")
    }
}

/// The chance with which a lie may pass the checks of a level.
pub(super) fn pass_chance(error: f64, level: Level) -> f64 {
    let part = match level.voids {
        0 => 0.8,
        voids => 0.2 / f64::from(voids * voids + voids),
    };
    let tolerance = error * f64::from(level.tasks) * part;
    tolerance / (1.0 + tolerance)
}

impl CrossChecks {
    fn of(&mut self, job: &JobId) -> &mut Job {
        self.jobs.entry(*job).or_default()
    }

    fn on_record(&mut self, truth: &Truth, record: &Record, violations: &mut Violations) {
        match record {
            Record::Submitted {
                job,
                reduce,
                level_of,
                ..
            } if reduce.is_some() || level_of.is_some() => {
                self.of(&JobId(envelope::id(&job.clone().into()))).is_merged = true;
            }
            Record::Delivered {
                job,
                window,
                worker,
                tasks,
                ..
            } => {
                let job = self.of(job);
                job.owners.insert(*window, *worker);
                let results = job.results.entry(*window).or_default();
                results.extend(tasks.iter().map(|task| task.task));
            }
            Record::Drawn {
                job,
                window,
                level: Some(level),
                ..
            } => {
                let job = self.of(job);
                if job.levels.insert(*window, *level).is_none() {
                    job.order.push_back(*window);
                }
            }
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                let route = truth
                    .job(job)
                    .map(|facts| truth.route(index_of(worker), facts.requester));
                let group = route.and_then(Route::group);
                self.of(job)
                    .on_void(worker, group.filter(|&group| group != Prefix::UNVERIFIED));
            }
            Record::WindowFinal { job, window } => {
                if let Some((error, saboteurs)) = target_of(truth, job)
                    && let Some(fault) = self.of(job).fault_of(*window, error, saboteurs)
                {
                    violations
                        .add(|| format!("{window:?} of job {} is final {fault}", job.short()));
                }
            }
            Record::Closed { job, .. } if !truth.has_restores => drop(self.jobs.remove(job)),
            _ => {}
        }
    }
}

/// The error and the share of saboteurs of an audited job.
fn target_of(truth: &Truth, job: &JobId) -> Option<(f64, f64)> {
    let CheckPolicy::Audited {
        error, saboteurs, ..
    } = truth.job(job)?.policy
    else {
        return None;
    };
    Some((error, saboteurs))
}

impl Checker for CrossChecks {
    fn name(&self) -> &'static str {
        "cross-checks"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                // The records of the backup follow. What was executed stays so.
                for id in jobs.iter() {
                    let Job { claims, own, .. } = std::mem::take(self.of(id));
                    *self.of(id) = Job {
                        claims,
                        own,
                        ..Job::default()
                    };
                }
            }
            Observation::Stored { record, .. } => self.on_record(truth, record, violations),
            Observation::Sent {
                name,
                message: Message::Claim(claim),
                ..
            } if target_of(truth, &claim.job).is_some() => {
                let claims = &mut self.of(&claim.job).claims;
                for row in &claim.results {
                    claims.entry(row.task).or_default().insert(**name);
                }
            }
            Observation::ExecutionFinished { at, job, task, .. } => {
                let facts = &truth.jobs[*job as usize];
                if facts.requester == *at {
                    self.of(&facts.id).own.insert(*task);
                }
            }
            _ => {}
        }
    }
}
