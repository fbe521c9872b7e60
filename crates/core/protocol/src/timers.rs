//! The timers of a peer. They live inside the state machine, and the driver learns only the next
//! deadline. So no timer can fire after the state that it belonged to is gone.

use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::Instant;

/// What a deadline is for. There is at most one deadline for each value: setting a timer again
/// moves it. Timers with equal deadlines fire in the order of this list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Compute(crate::compute::Timer),
    /// Unacknowledged payments are to be sent again.
    Retransmit,
    Fleet(crate::fleet::Timer),
    Storage(crate::services::storage::Timer),
    Sites(crate::services::sites::Timer),
    /// Unpaid rounds and answers are to be billed again.
    UnpaidLots,
}

/// All timers that are set.
#[derive(Debug, Default)]
pub struct Timers {
    by_time: BTreeSet<(Instant, Timer)>,
    by_timer: BTreeMap<Timer, Instant>,
}

impl Timers {
    /// Sets `timer` to fire at `at`. This replaces its previous deadline.
    pub fn set(&mut self, timer: impl Into<Timer>, at: Instant) {
        let timer = timer.into();
        self.cancel(timer);
        self.by_time.insert((at, timer));
        self.by_timer.insert(timer, at);
    }

    /// Sets `timer` to fire at `at`, unless it already fires earlier.
    pub fn set_sooner(&mut self, timer: impl Into<Timer>, at: Instant) {
        let timer = timer.into();
        if self.by_timer.get(&timer).is_none_or(|&set| at < set) {
            self.set(timer, at);
        }
    }

    /// Cancels `timer`, if it is set.
    pub fn cancel(&mut self, timer: impl Into<Timer>) {
        let timer = timer.into();
        if let Some(at) = self.by_timer.remove(&timer) {
            self.by_time.remove(&(at, timer));
        }
    }

    /// When the next timer fires.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_time.first().map(|&(at, _)| at)
    }

    /// Removes and returns the next timer that is due.
    pub fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        let &(at, timer) = self.by_time.first().filter(|(at, _)| *at <= now)?;
        self.by_time.remove(&(at, timer));
        self.by_timer.remove(&timer);
        Some(timer)
    }
}
