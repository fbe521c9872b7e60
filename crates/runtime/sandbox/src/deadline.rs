//! Ends tasks that run past their time limit.
//!
//! The limit is a safety net. A task that it stops has no outcome. It counts processor time, so a
//! task does not fail because its device is busy with other things. One thread watches all
//! deadlines; it sleeps until the next one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How many times its limit a task may take by the clock, however little processor time it gets.
/// This ends tasks that wait for something other than a processor. *Guess*.
const REAL_TIME_MAX: u32 = 20;
/// The time between two checks of a task that has had less processor time than its limit.
const CHECK_AGAIN: Duration = Duration::from_millis(10);

/// The longest time that a task with this limit may take by the clock.
pub(crate) fn longest(limit: Duration) -> Duration {
    limit.saturating_mul(REAL_TIME_MAX)
}

/// Whether a task has used up its limit. It has run for `lasted` by the clock, and has `received`
/// this much processor time.
pub(crate) fn is_time_up(limit: Duration, lasted: Duration, received: Duration) -> bool {
    received >= limit || lasted >= longest(limit)
}

/// Asks a running task to stop. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub struct StopFlag(Arc<AtomicBool>);

impl StopFlag {
    /// Asks the task to stop. It notices when it next checks the flag.
    pub fn raise(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Whether the task was asked to stop.
    pub fn is_raised(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// Whether `other` is a clone of this one.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// Asks a task to pause until the flag is cleared. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub(crate) struct PauseFlag(Arc<AtomicBool>);

impl PauseFlag {
    pub(crate) fn set(&self, waits: bool) {
        self.0.store(waits, Ordering::Release);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// The thread that watches the deadlines. Dropping it ends the thread.
pub(crate) struct Watchdog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// When each running task is checked next. There are at most as many as cores.
    deadlines: BTreeMap<u64, Instant>,
    next: u64,
    closed: bool,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watchdog {
    /// Starts the thread. From the moment when a deadline has passed until it is no longer watched,
    /// the thread calls `on_deadline` at intervals. Each running task then checks its own time.
    pub(crate) fn start(on_deadline: impl Fn() + Send + 'static) -> std::io::Result<Self> {
        let shared = Arc::new(Shared {
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let watched = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("task-deadline".into())
            .spawn(move || watch(&watched, &on_deadline))?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Watches a deadline until the guard is dropped.
    pub(crate) fn watch(&self, deadline: Instant) -> Watched<'_> {
        let mut state = self.shared.lock();
        state.next += 1;
        let number = state.next;
        let is_first = state.deadlines.values().all(|&other| deadline < other);
        state.deadlines.insert(number, deadline);
        if is_first {
            self.shared.changed.notify_one();
        }
        Watched {
            shared: &self.shared,
            number,
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.shared.lock().closed = true;
        self.shared.changed.notify_one();
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// A deadline that is being watched.
pub(crate) struct Watched<'a> {
    shared: &'a Shared,
    number: u64,
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        self.shared.lock().deadlines.remove(&self.number);
    }
}

fn watch(shared: &Shared, on_deadline: &dyn Fn()) {
    let mut state = shared.lock();
    while !state.closed {
        let Some(first) = state.deadlines.values().min().copied() else {
            state = shared
                .changed
                .wait(state)
                .unwrap_or_else(PoisonError::into_inner);
            continue;
        };
        let now = Instant::now();
        if first <= now {
            // A task that has had too little processor time continues, and is checked again.
            let passed = state.deadlines.values_mut().filter(|at| **at <= now);
            passed.for_each(|at| *at = now + CHECK_AGAIN);
            on_deadline();
        } else {
            let waited = shared.changed.wait_timeout(state, first - now);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_without_a_processor_counts_only_towards_the_last_resort() {
        let limit = Duration::from_secs(10);
        assert!(!is_time_up(limit, 19 * limit, limit / 2));
        assert!(is_time_up(limit, limit, limit));
        assert!(is_time_up(limit, 20 * limit, Duration::ZERO));
    }
}
