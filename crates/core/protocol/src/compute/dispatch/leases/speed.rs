//! How fast a worker is, compared with the requester. specs/protocol/cross-checks.md §2.

use core::time::Duration;
use pocketmesh_types::Instant;

/// The time of a shorter task says more about the line than about the worker. *Guess*.
const MEASURABLE: Duration = Duration::from_secs(1);
/// Tasks differ, so a worker's word counts until its results are off by this factor. Otherwise
/// chance would make equal workers unequal, and their checks dearer.
const DOUBTED_FROM: f64 = 2.0;
/// Nobody counts as slower or faster than the requester by more than this factor.
const FACTOR_MAX: f64 = 1024.0;

/// The speed of one of a worker's cores, in cores of the requester.
#[derive(Debug, Clone, Copy)]
pub struct Speed {
    value: f64,
    /// The time for which its slots were in use, all added up.
    slot_time: Duration,
    reviewed: Instant,
}

/// What is known of a worker at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Evidence {
    /// Its speed by the benchmark that all devices share. 0 if it is not known.
    pub stated: u32,
    /// The tasks that it has finished.
    pub done: u64,
    /// Its slots that are in use.
    pub busy: u32,
}

/// What is known of the requester.
#[derive(Debug, Clone, Copy)]
pub struct Reference {
    /// Its speed by the same benchmark. 0 if it is not known.
    pub stated: u32,
    /// How long a task takes here.
    pub task: Option<Duration>,
}

impl Speed {
    /// The speed of a worker of which nothing is known.
    pub fn new(now: Instant) -> Self {
        Self {
            value: 1.0,
            slot_time: Duration::ZERO,
            reviewed: now,
        }
    }

    pub fn get(&self) -> f64 {
        self.value
    }

    /// Estimates it anew. The same slots count as busy since the last call.
    pub fn review(&mut self, now: Instant, worker: Evidence, here: Reference) {
        self.slot_time += now.since(self.reviewed) * worker.busy;
        self.reviewed = now;
        let stated = match (worker.stated, here.stated) {
            (0, _) | (_, 0) => 1.0,
            (there, here) => f64::from(there) / f64::from(here),
        };
        let task = here.task.filter(|&task| task >= MEASURABLE);
        let measured = task.and_then(|task| self.contradiction(stated, worker, task));
        self.value = measured
            .unwrap_or(stated)
            .clamp(1.0 / FACTOR_MAX, FACTOR_MAX);
    }

    /// The measured speed, if it is far from the `stated` one. It is a power of two, so that it
    /// seldom changes between the planning of a check and its draw.
    fn contradiction(&self, stated: f64, worker: Evidence, task: Duration) -> Option<f64> {
        let runs_here = self.slot_time.as_secs_f64() / task.as_secs_f64();
        // The running tasks may have just begun, or be about to end.
        let least = worker.done as f64 / runs_here;
        let most = (worker.done + u64::from(worker.busy)) as f64 / runs_here;
        let measured = if self.slot_time.is_zero() {
            return None;
        } else if most * DOUBTED_FROM < stated {
            most
        } else if least > stated * DOUBTED_FROM {
            least
        } else {
            return None;
        };
        Some(libm::exp2(libm::round(libm::log2(measured))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The speed of a worker with two busy slots after two minutes. A task takes 10 s here.
    fn after(stated: u32, done: u64) -> f64 {
        let start = Instant::default();
        let here = Reference {
            stated: 1_000,
            task: Some(Duration::from_secs(10)),
        };
        let mut speed = Speed::new(start);
        let busy = 2;
        let now = start + Duration::from_secs(120);
        speed.review(now, Evidence { stated, done, busy }, here);
        speed.get()
    }

    #[test]
    fn a_workers_word_counts_until_its_results_contradict_it() {
        assert_eq!(after(1_100, 18), 1.1);
        assert_eq!(after(250, 4), 0.25);
        assert_eq!(after(1_000_000, 4), 0.25, "it boasts");
        assert_eq!(after(0, 4), 0.25, "its release states no speed");
        assert_eq!(after(100, 24), 1.0, "it was busy during its benchmark");
    }
}
