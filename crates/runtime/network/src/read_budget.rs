//! A budget for reading a peer's messages, which limits the CPU time that a useless peer can cost
//! us.
//!
//! Each message costs a signature check before anybody knows whether it is useful. So every peer
//! has a token bucket, counted in signature checks:
//!
//! - Reading a message takes out what it will probably cost.
//! - The bucket refills slowly over time, and quickly with each task completed with the peer.
//! - While it is empty we stop reading from the peer. Nothing is dropped; the sender slows down.
//! - A peer whose bucket stays low for too long is banned.
//!
//! specs/protocol/network.md §3.

use crate::config::{INBOUND_MESSAGES_MAX, Limits};
use pocketmesh_types::{
    Instant, PeerId,
    fairness::{Bucket, Rate},
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock},
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};

/// Decoding this many bytes takes about as long as checking a signature, some 50 µs.
const BYTES_PER_CHECK: usize = 64 << 10;
/// What a completed task adds. If every message travels alone, one direction carries five per task:
/// assignment, request to reveal, acknowledgement, verdict and payment.
const CHECKS_PER_TASK: u128 = 5;
/// The most that tasks can add: one check for each message that may be waiting for the caller, who
/// has not reported their usefulness yet.
const EARNED_MAX: u128 = INBOUND_MESSAGES_MAX as u128;
/// How often an empty budget is checked again, unless a task refills it earlier.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The peer has sent far more than its work justified, for too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unproductive;

/// Whether the next message may be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Admission {
    Now,
    Later,
    Never,
}

/// The budget of one session. Shared by the session, which spends, and the caller, who reports
/// work.
#[derive(Debug)]
pub(crate) struct ReadBudget {
    rate: Option<Rate>,
    patience: Duration,
    started: std::time::Instant,
    state: Mutex<State>,
    refilled: Notify,
}

#[derive(Debug)]
struct State {
    checks: Bucket,
    /// The peer's total of completed tasks at the last report.
    tasks: Option<u64>,
    /// When the bucket ran empty. Reset once it is half full again, or a task is completed.
    low_since: Option<Instant>,
}

impl ReadBudget {
    /// A full budget for a peer that has just connected.
    pub(crate) fn new(limits: &Limits) -> Self {
        let started = std::time::Instant::now();
        let rate = limits.unproven;
        let checks = Bucket::full(
            rate.unwrap_or(Rate {
                burst: 0,
                per_second: 0,
            }),
            Instant(0),
        );
        let state = Mutex::new(State {
            checks,
            tasks: None,
            low_since: None,
        });
        Self {
            rate,
            patience: limits.unproven_for,
            started,
            state,
            refilled: Notify::new(),
        }
    }

    /// Waits until a message of `bytes` bytes may be read, and charges for it.
    pub(crate) async fn acquire(&self, bytes: usize) -> Result<(), Unproductive> {
        loop {
            match self.try_acquire(bytes, self.now()) {
                Admission::Now => return Ok(()),
                Admission::Never => return Err(Unproductive),
                Admission::Later => drop(timeout(CHECK_INTERVAL, self.refilled.notified()).await),
            }
        }
    }

    fn try_acquire(&self, bytes: usize, now: Instant) -> Admission {
        let Some(rate) = self.rate else {
            return Admission::Now;
        };
        let mut state = self.state();
        let level = state.checks.level(rate, now);
        if level == 0 {
            let since = *state.low_since.get_or_insert(now);
            return if now.since(since) < self.patience {
                Admission::Later
            } else {
                Admission::Never
            };
        }
        if level >= rate.burst / 2 {
            state.low_since = None;
        }
        state
            .checks
            .charge(1 + (bytes / BYTES_PER_CHECK) as u128, rate, now);
        Admission::Now
    }

    /// Charges for `checks` further signatures in a message, and adds to the budget for new tasks.
    /// `tasks` is the total completed with the peer so far.
    pub(crate) fn record_work(&self, checks: usize, tasks: u64) {
        let Some(rate) = self.rate else { return };
        let now = self.now();
        let mut state = self.state();
        state.checks.charge(checks as u128, rate, now);
        // The first report only sets the baseline: earlier sessions have used what was earned
        // before.
        let before = state.tasks.replace(tasks).unwrap_or(tasks);
        if tasks > before {
            state
                .checks
                .earn(u128::from(tasks - before) * CHECKS_PER_TASK, EARNED_MAX);
            state.low_since = None;
            self.refilled.notify_one();
        }
    }

    fn now(&self) -> Instant {
        Instant(
            self.started
                .elapsed()
                .as_micros()
                .try_into()
                .unwrap_or(u64::MAX),
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The budgets of all connected peers.
#[derive(Debug, Default)]
pub(crate) struct ReadBudgets(RwLock<HashMap<PeerId, Arc<ReadBudget>>>);

impl ReadBudgets {
    /// Sets the budget when a session starts, and removes it (`None`) when the session ends.
    pub(crate) fn set(&self, peer: PeerId, budget: Option<Arc<ReadBudget>>) {
        let mut budgets = self.0.write().unwrap_or_else(PoisonError::into_inner);
        match budget {
            Some(budget) => budgets.insert(peer, budget),
            None => budgets.remove(&peer),
        };
    }

    pub(crate) fn record_work(&self, peer: &PeerId, checks: usize, tasks: u64) {
        if let Some(budget) = self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(peer)
        {
            budget.record_work(checks, tasks);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A budget that does not refill over time.
    fn budget(burst: u128) -> ReadBudget {
        let unproven = Some(Rate {
            burst,
            per_second: 0,
        });
        ReadBudget::new(&Limits {
            unproven,
            unproven_for: 10 * SECOND,
            ..Limits::default()
        })
    }

    fn read(budget: &ReadBudget, bytes: usize) -> usize {
        (0..10_000)
            .take_while(|_| budget.try_acquire(bytes, Instant(0)) == Admission::Now)
            .count()
    }

    #[test]
    fn a_peer_is_read_until_its_budget_is_used() {
        assert_eq!(read(&budget(100), 500), 100);
        assert_eq!(
            read(&budget(100), 1 << 20),
            6,
            "a large message costs as much as several"
        );
        let unlimited = ReadBudget::new(&Limits::default());
        assert_eq!(read(&unlimited, 1 << 20), 10_000);
    }

    #[test]
    fn completed_tasks_refill_the_budget() {
        let budget = budget(10);
        assert_eq!(read(&budget, 0), 10);
        budget.record_work(0, 1_000);
        assert_eq!(
            read(&budget, 0),
            0,
            "tasks of earlier sessions do not count again"
        );
        budget.record_work(0, 1_001);
        assert_eq!(read(&budget, 0), 5);
        budget.record_work(60, 1_001);
        budget.record_work(0, 1_013);
        assert_eq!(read(&budget, 0), 0, "further checks are charged first");
        budget.record_work(0, 1_000_000);
        assert_eq!(read(&budget, 0), INBOUND_MESSAGES_MAX);
    }

    #[test]
    fn a_peer_that_stays_over_budget_is_given_up() {
        let budget = budget(10);
        let later = |seconds: u32| Instant(0) + SECOND * seconds;
        assert_eq!(
            (read(&budget, 0), budget.try_acquire(0, later(9))),
            (10, Admission::Later)
        );
        budget.record_work(0, 0);
        budget.record_work(0, 1);
        assert_eq!(
            (read(&budget, 0), budget.try_acquire(0, later(18))),
            (5, Admission::Never),
            "never half full since the start"
        );
        budget.record_work(0, 2);
        (0..5).for_each(|_| assert_eq!(budget.try_acquire(0, later(27)), Admission::Now));
        assert_eq!(
            budget.try_acquire(0, later(28)),
            Admission::Later,
            "a completed task restarts the period"
        );
    }
}
