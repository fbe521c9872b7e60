//! The timers of a peer. They live inside the state machine, and the driver learns only the next
//! deadline. So no timer can fire after the state that it belonged to is gone.

use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{Instant, JobId, LeaseId, OfferId, PeerId};

/// What a deadline is for. There is at most one deadline for each value: setting a timer again
/// moves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Our round in the lottery for this peer's offer has come, or we have waited long enough for
    /// room, for a connection, or for the answer to our bid.
    Offer(OfferId, PeerId),
    /// The auction for this job closes.
    AuctionCloses(JobId),
    /// This job needs workers and may be offered again.
    OfferAgain(JobId),
    /// This job ends at the latest.
    Deadline(JobId),
    /// A worker of this job may have become slow, or may owe us a reveal.
    Overdue(JobId),
    /// A requester has been disconnected for too long.
    RequesterGone(LeaseId),
    /// Finished results of this lease have waited long enough for others to share their message.
    Flush(LeaseId),
    /// Heartbeats to all requesters are due.
    Heartbeat,
    /// Requesters share the slots, and another one's turn may have come.
    Share,
    /// Unacknowledged payments are to be sent again.
    Retransmit,
    /// The device that invited us to its fleet should have answered.
    JoinFleet,
}

/// All timers that are set.
#[derive(Debug, Default)]
pub struct Timers {
    by_time: BTreeSet<(Instant, Timer)>,
    by_timer: BTreeMap<Timer, Instant>,
}

impl Timers {
    /// Sets `timer` to fire at `at`. This replaces its previous deadline.
    pub fn set(&mut self, timer: Timer, at: Instant) {
        self.cancel(timer);
        self.by_time.insert((at, timer));
        self.by_timer.insert(timer, at);
    }

    /// Sets `timer` to fire at `at`, unless it already fires earlier.
    pub fn set_sooner(&mut self, timer: Timer, at: Instant) {
        if self.by_timer.get(&timer).is_none_or(|&set| at < set) {
            self.set(timer, at);
        }
    }

    /// Cancels `timer`, if it is set.
    pub fn cancel(&mut self, timer: Timer) {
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
