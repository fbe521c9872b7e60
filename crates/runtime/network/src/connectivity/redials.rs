//! When to dial the peers that were lost in the middle of work. No socket, and no clock of its
//! own. specs/protocol/nat.md §5.

use pocketmesh_types::PeerId;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Lost peers remembered. Guess.
const LOST_MAX: usize = 32;
/// The pause between two dials is the time since the loss, divided by this.
const SLOWDOWN: u32 = 100;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(6);
/// After this time, only a caller that still waits for the peer has it dialled.
const GIVE_UP_AFTER: Duration = Duration::from_secs(600);

/// The lost peers. Unlike the pauses of discovery, theirs do not double.
#[derive(Debug, Default)]
pub(super) struct Redials(BTreeMap<PeerId, Lost>);

#[derive(Debug)]
struct Lost {
    since: Instant,
    next_dial: Instant,
}

impl Redials {
    /// In a full table, it takes the place of the peer that was lost first.
    pub(super) fn add(&mut self, peer: PeerId, now: Instant) {
        self.0.entry(peer).or_insert(Lost {
            since: now,
            next_dial: now,
        });
        if self.0.len() > LOST_MAX
            && let Some((&first, _)) = self.0.iter().min_by_key(|(_, lost)| lost.since)
        {
            self.0.remove(&first);
        }
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets all failures, because our own network was to blame for them.
    pub(super) fn retry(&mut self, now: Instant) {
        for lost in self.0.values_mut() {
            lost.since = now;
            lost.next_dial = now;
        }
    }

    /// The peers to dial now, at most `room`. While we are offline, none is given up.
    pub(super) fn take_due(&mut self, now: Instant, room: usize, is_offline: bool) -> Vec<PeerId> {
        self.0
            .retain(|_, lost| is_offline || now < lost.since + GIVE_UP_AFTER);
        let mut waiting =
            Vec::from_iter(self.0.iter_mut().filter(|(_, lost)| lost.next_dial <= now));
        waiting.sort_by_key(|(_, lost)| lost.next_dial);
        let mut due = Vec::new();
        for (&peer, lost) in waiting.into_iter().take(room) {
            lost.next_dial = now + ((now - lost.since) / SLOWDOWN).clamp(PAUSE_MIN, PAUSE_MAX);
            due.push(peer);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_stay_short_and_only_time_online_counts_towards_giving_up() {
        let peer = PeerId([1; 32]);
        let mut now = Instant::now();
        let mut redials = Redials::default();
        redials.add(peer, now);
        for _ in 0..1000 {
            assert_eq!(redials.take_due(now, 1, true), [peer]);
            assert!(redials.take_due(now, 1, true).is_empty());
            now += PAUSE_MAX;
        }
        redials.retry(now);
        assert_eq!(redials.take_due(now, 1, false), [peer]);
        assert!(redials.take_due(now + GIVE_UP_AFTER, 1, false).is_empty());
        assert!(redials.is_empty());
    }
}
