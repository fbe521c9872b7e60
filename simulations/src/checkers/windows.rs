//! No window becomes final without its audits: enough results were drawn, each of them once, and
//! another peer executed them again. specs/protocol/verification.md.

use super::{Checker, Violations};
use crate::{
    journal::Journal,
    scenario::CheckPolicy,
    seen::Observation,
    truth::{JobFacts, Truth},
};
use pocketmesh_protocol::compute::{
    Record,
    verification::audit::{batches::BatchId, pools::Round, sizing},
};
use pocketmesh_types::{JobId, PeerId, TaskIndex};
use pocketmesh_wire::Message;
use std::collections::{BTreeMap, BTreeSet};

/// A draw of results for audits.
struct Draw<'a> {
    audits: &'a [TaskIndex],
    own: bool,
    is_closed: bool,
    round: Option<Round>,
    is_cross_checked: bool,
}

/// What was drawn from one window.
#[derive(Debug, Default)]
struct Drawn {
    owner: Option<PeerId>,
    all: BTreeSet<TaskIndex>,
    own: bool,
    open: BTreeSet<TaskIndex>,
    /// Whether the window accepts no more results.
    is_closed: bool,
    /// Its pool, until the first window of that is final.
    pool: Option<BatchId>,
    /// Whether its audits are sized for more than this window.
    shares_tolerance: bool,
    /// Whether a window of its pool has become void since its last draw.
    is_doubted: bool,
}

/// All draws, and which of the drawn results were executed again.
#[derive(Debug, Default)]
pub struct Windows {
    journal: Journal,
    drawn: BTreeMap<(JobId, BatchId), Drawn>,
    /// Who has claimed a result of an audited job, until it is final. A second claim can serve as
    /// its audit. With restores, a final result may be held again, so its claims are kept.
    claimed: BTreeMap<(JobId, TaskIndex), BTreeSet<PeerId>>,
    /// The results with which each pool has closed.
    pooled: BTreeMap<(JobId, BatchId), usize>,
    finals: u64,
    voided: u64,
    results: u64,
    audits: u64,
}

impl Windows {
    fn on_drawn(
        &mut self,
        job: JobId,
        window: BatchId,
        draw: Draw<'_>,
        violations: &mut Violations,
    ) {
        let owner = self.journal.owner_of(&job, window);
        let is_done = |task: &&TaskIndex| {
            let by = self.claimed.get(&(job, **task));
            by.is_some_and(|by| by.iter().any(|by| Some(*by) != owner))
        };
        let open: Vec<TaskIndex> = draw
            .audits
            .iter()
            .filter(|task| !is_done(task))
            .copied()
            .collect();
        self.audits += draw.audits.len() as u64;
        let drawn = self.drawn.entry((job, window)).or_default();
        let is_repeated = drawn.is_closed
            && (draw.is_cross_checked || draw.round.is_some_and(|round| round.number > 0));
        if drawn.is_closed && !is_repeated {
            violations.add(|| {
                format!(
                    "window {window:?} of job {} was drawn from after it was closed",
                    job.short()
                )
            });
        }
        if draw.is_closed && !is_repeated {
            self.results += self.journal.len_of(&job, window) as u64;
            if let Some(round) = draw.round {
                *self.pooled.entry((job, round.pool)).or_default() +=
                    self.journal.len_of(&job, window);
            }
        }
        drawn.owner = owner;
        drawn.own = draw.own;
        drawn.pool = draw.round.map(|round| round.pool);
        drawn.shares_tolerance = draw.round.is_some() || draw.is_cross_checked;
        drawn.is_doubted = false;
        drawn.is_closed = draw.is_closed;
        drawn.open.extend(open);
        if draw.audits.iter().any(|&task| !drawn.all.insert(task)) && !draw.is_cross_checked {
            violations.add(|| {
                format!(
                    "a result in {window:?} of job {} was drawn twice",
                    job.short()
                )
            });
        }
    }

    /// An execution by any peer other than the window's owner completes an audit.
    fn executed(&mut self, job: &JobId, task: TaskIndex, by: PeerId) {
        for (_, drawn) in self
            .of_job(job)
            .filter(|(_, drawn)| drawn.owner != Some(by))
        {
            drawn.open.remove(&task);
        }
    }

    fn of_job(&mut self, job: &JobId) -> impl Iterator<Item = (&(JobId, BatchId), &mut Drawn)> {
        self.drawn
            .range_mut((*job, BatchId(0))..=(*job, BatchId(u32::MAX)))
    }

    /// When the first window of a pool becomes final, the whole pool must have passed a sample that
    /// no number of wrong results beats.
    fn check_pool(
        &mut self,
        truth: &Truth,
        job: JobId,
        window: BatchId,
        violations: &mut Violations,
    ) {
        let pool = self.drawn.get(&(job, window)).and_then(|drawn| drawn.pool);
        let policy = truth.job(&job).map(|facts| facts.policy);
        let (Some(pool), Some(CheckPolicy::Audited { error, .. })) = (pool, policy) else {
            return;
        };
        let mut results = 0.0;
        let mut audits: f64 = 0.0;
        let mut has_passed = true;
        let members = self.drawn.iter_mut();
        for ((_, id), drawn) in
            members.filter(|((of, _), drawn)| *of == job && drawn.pool == Some(pool))
        {
            let len = self.journal.len_of(&job, *id) as f64;
            results += len;
            audits += drawn.all.len() as f64;
            has_passed &= drawn.own && drawn.open.is_empty() && !drawn.is_doubted;
            drawn.pool = None;
        }
        // Each result is drawn by itself, so the sample may be short by some standard deviations.
        let rate = ((audits + 4.0 * audits.sqrt()) / results).min(1.0);
        let passing = |wrong: i32| f64::from(wrong) * (1.0 - rate).powi(wrong);
        let worst = (1..=results as i32).map(passing).fold(0.0, f64::max);
        // Void windows count towards the tolerance too.
        let counted = self.pooled.remove(&(job, pool)).unwrap_or_default();
        if !has_passed || worst > error * counted as f64 {
            violations.add(|| format!("a pool of job {} became final too soon", job.short()));
        }
    }

    fn on_window_final(
        &mut self,
        truth: &Truth,
        job: JobId,
        window: BatchId,
        violations: &mut Violations,
    ) {
        self.finals += 1;
        self.check_pool(truth, job, window, violations);
        let results = self.journal.len_of(&job, window) as u32;
        let Some(drawn) = self.drawn.remove(&(job, window)) else {
            return violations.add(|| {
                format!(
                    "{window:?} of job {} became final without a draw",
                    job.short()
                )
            });
        };
        if !drawn.is_closed {
            violations.add(|| {
                format!(
                    "{window:?} of job {} became final before it was closed",
                    job.short()
                )
            });
        }
        if !drawn.open.is_empty() {
            violations.add(|| {
                format!(
                    "{window:?} of job {} became final without the audits {:?}",
                    job.short(),
                    drawn.open
                )
            });
        }
        let Some(CheckPolicy::Audited {
            error, saboteurs, ..
        }) = truth.job(&job).map(|facts| facts.policy)
        else {
            return;
        };
        let error = sizing::Ppb((error * 1e9) as u32);
        let saboteurs = sizing::Ppm((saboteurs * 1e6) as u32);
        let by = if drawn.own {
            sizing::AuditedBy::Requester
        } else {
            sizing::AuditedBy::Workers
        };
        let needed =
            sizing::audits(results, sizing::Target { error, saboteurs }, by).unwrap_or(results);
        let count = drawn.all.len();
        if count < needed as usize && !drawn.shares_tolerance {
            violations.add(|| {
                format!("{count} audits were drawn for {results} results, but {needed} are needed")
            });
        }
    }

    fn on_record(&mut self, truth: &Truth, record: &Record, violations: &mut Violations) {
        match record {
            Record::Drawn {
                job,
                window,
                audits,
                own,
                fills,
                round,
                level,
            } => {
                self.on_drawn(
                    *job,
                    *window,
                    Draw {
                        audits,
                        own: *own,
                        is_closed: !fills,
                        round: *round,
                        is_cross_checked: level.is_some(),
                    },
                    violations,
                );
            }
            Record::WindowFinal { job, window } => {
                self.on_window_final(truth, *job, *window, violations)
            }
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                let pools: Vec<BatchId> = self
                    .of_job(job)
                    .filter_map(|(_, drawn)| drawn.pool.filter(|_| drawn.owner == Some(*worker)))
                    .collect();
                for (_, drawn) in self.of_job(job) {
                    drawn.is_doubted |= drawn.pool.is_some_and(|pool| pools.contains(&pool));
                }
                let before = self.drawn.len();
                self.drawn
                    .retain(|(of, _), drawn| of != job || drawn.owner != Some(*worker));
                self.voided += (before - self.drawn.len()) as u64;
            }
            Record::Final { job, tasks } => {
                for task in tasks {
                    for (_, drawn) in self.of_job(job) {
                        drawn.open.remove(&task.task);
                    }
                    if !truth.has_restores {
                        self.claimed.remove(&(*job, task.task));
                    }
                }
            }
            Record::Closed { job, .. } if !truth.has_restores => {
                self.claimed.retain(|(of, _), _| of != job);
            }
            _ => {}
        }
        self.journal.take(record);
    }
}

impl Checker for Windows {
    fn name(&self) -> &'static str {
        "windows"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                self.journal.forget(jobs);
                self.drawn.retain(|(job, _), _| !jobs.contains(job));
            }
            Observation::Stored { record, .. } => self.on_record(truth, record, violations),
            Observation::Sent {
                name,
                message: Message::Claim(claim),
                ..
            } => {
                let is_audited =
                    |facts: &JobFacts| matches!(facts.policy, CheckPolicy::Audited { .. });
                if truth.job(&claim.job).is_some_and(is_audited) {
                    for row in &claim.results {
                        self.claimed
                            .entry((claim.job, row.task))
                            .or_default()
                            .insert(**name);
                        self.executed(&claim.job, row.task, **name);
                    }
                }
            }
            Observation::ExecutionFinished {
                at,
                name,
                job,
                task,
                ..
            } => {
                let facts = &truth.jobs[*job as usize];
                if facts.requester == *at && matches!(facts.policy, CheckPolicy::Audited { .. }) {
                    self.claimed
                        .entry((facts.id, *task))
                        .or_default()
                        .insert(**name);
                    self.executed(&facts.id, *task, **name);
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("windows_final", self.finals as f64),
            ("windows_voided_drawn", self.voided as f64),
            ("audits_drawn", self.audits as f64),
            ("results_drawn_from", self.results as f64),
        ]
    }
}
