//! The results that rest on trust, and those of them that this device runs again.
//! specs/protocol/trust.md §3.

use crate::context::Context;
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{ClaimId, Instant, LeaseId, Outcome, PeerId, TaskIndex};

/// A device without an idle slot does one check for this many tasks of a job. It does them early,
/// when a faulty worker has done little harm.
const TASKS_PER_CHECK: u64 = 200;
/// How long after the end of a job checks may still begin. Only then are the slots of a small job
/// idle.
const AFTER_END: Duration = Duration::from_secs(10);

/// A result that was drawn for a spot check.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    pub task: TaskIndex,
    pub worker: PeerId,
    pub lease: LeaseId,
    pub claim: ClaimId,
    pub outcome: Outcome,
}

/// Spot checks find faulty devices. They delay no result, and so they give no bound.
#[derive(Debug, Default)]
pub struct TrustSamples {
    /// The number of final results that each worker has delivered on trust.
    unchecked: BTreeMap<PeerId, u64>,
    /// The number of its results that could be drawn since the last start.
    candidates: BTreeMap<PeerId, usize>,
    /// At most one for each worker.
    drawn: BTreeMap<PeerId, Sample>,
    begun: u64,
    /// When the last one may begin, if they go on after the job's end.
    until: Option<Instant>,
}

impl TrustSamples {
    pub fn unchecked(&self) -> &BTreeMap<PeerId, u64> {
        &self.unchecked
    }

    /// A result is final on the word of this worker.
    pub fn count(&mut self, worker: PeerId) {
        *self.unchecked.entry(worker).or_default() += 1;
    }

    /// So many results of a worker are no longer final.
    pub fn on_reopened(&mut self, worker: &PeerId, results: u64) {
        if let Some(count) = self.unchecked.get_mut(worker) {
            *count = count.saturating_sub(results);
        }
        self.unchecked.retain(|_, count| *count > 0);
    }

    /// A record has summed up the results.
    pub fn restore(&mut self, unchecked: Vec<(PeerId, u64)>) {
        self.unchecked = unchecked.into_iter().collect();
    }

    /// Draws a worker's nth result with a chance of 1/n. So the first one is always drawn.
    pub fn consider(&mut self, context: &mut Context, sample: Sample) {
        let candidates = self.candidates.entry(sample.worker).or_default();
        *candidates += 1;
        if context.below(*candidates) == 0 {
            self.drawn.insert(sample.worker, sample);
        }
    }

    /// The claims that a check may still refute.
    pub fn claims(&self) -> impl Iterator<Item = ClaimId> {
        self.drawn.values().map(|sample| sample.claim)
    }

    /// Whether a job of so many `tasks` has a check to do, even if that delays a task.
    pub fn is_due(&self, tasks: TaskIndex) -> bool {
        !self.drawn.is_empty() && self.begun < u64::from(tasks) / TASKS_PER_CHECK
    }

    /// Takes one of the drawn results that are ready, at random.
    pub fn take(
        &mut self,
        context: &mut Context,
        is_ready: impl Fn(&Sample) -> bool,
    ) -> Option<Sample> {
        let ready = Vec::from_iter(self.drawn.values().copied().filter(is_ready));
        if ready.is_empty() || self.until.is_some_and(|until| context.now > until) {
            return None;
        }
        self.begun += 1;
        self.drawn.remove(&ready[context.below(ready.len())].worker)
    }

    /// The job has ended, and leaves its slots to checks.
    pub fn go_on(&mut self, now: Instant) {
        self.until = (!self.candidates.is_empty()).then_some(now + AFTER_END);
    }

    /// Whether a job that has ended lets its runs on this device finish.
    pub fn outlast_job(&self) -> bool {
        self.until.is_some()
    }

    /// No further check begins, and none is waited for.
    pub fn stop(&mut self) {
        self.candidates.clear();
        self.drawn.clear();
        self.until = None;
    }
}
