//! Decides when our own provider records are sent. No socket, and no clock of its own.
//!
//! A record has the addresses of its time, and lives only in the memory of the servers of its time.
//! So all records are sent again when we gain an address or a server.
//! specs/protocol/discovery.md §2.

use crate::providers::OWN_MAX;
use std::{
    collections::{BTreeSet, VecDeque},
    time::{Duration, Instant},
};

/// How often records are sent if nothing changes.
const REPUBLISH_INTERVAL: Duration = Duration::from_secs(20 * 60);
/// Changes that are announced at once. A peer finds its servers and relays in steps.
const RENEWAL_BURST: u32 = 8;
/// The time for each further one, so that a neighbour that comes and goes costs little.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);

/// The keys that this peer provides.
#[derive(Debug)]
pub(crate) struct Announcements {
    keys: BTreeSet<[u8; 32]>,
    /// The keys that wait for a lookup.
    unsent: VecDeque<[u8; 32]>,
    next_renewal: Instant,
    /// When the renewals so far would have ended, one in each interval.
    busy_until: Instant,
}

impl Announcements {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            keys: BTreeSet::new(),
            unsent: VecDeque::new(),
            next_renewal: now + REPUBLISH_INTERVAL,
            busy_until: now,
        }
    }

    /// Adds a key, which is sent before all renewals. Does nothing beyond [`OWN_MAX`] keys.
    pub(crate) fn add(&mut self, key: [u8; 32]) {
        self.remove(&key);
        if self.keys.len() >= OWN_MAX {
            return tracing::debug!("not announcing a key: too many are announced already");
        }
        self.keys.insert(key);
        self.unsent.push_front(key);
    }

    pub(crate) fn remove(&mut self, key: &[u8; 32]) {
        self.keys.remove(key);
        self.unsent.retain(|unsent| unsent != key);
    }

    pub(crate) fn contains(&self, key: &[u8; 32]) -> bool {
        self.keys.contains(key)
    }

    /// The records that were sent so far lack an address, or a server lacks them.
    pub(crate) fn outdate(&mut self, now: Instant) {
        self.next_renewal = now;
    }

    pub(crate) fn renew_if_due(&mut self, now: Instant) {
        let is_too_often = self.busy_until > now + RENEWAL_INTERVAL * (RENEWAL_BURST - 1);
        if now < self.next_renewal || is_too_often {
            return;
        }
        self.next_renewal = now + REPUBLISH_INTERVAL;
        self.busy_until = self.busy_until.max(now) + RENEWAL_INTERVAL;
        let waiting = self.unsent.iter().copied().collect();
        self.unsent.extend(self.keys.difference(&waiting));
    }

    pub(crate) fn take_unsent(&mut self) -> Option<[u8; 32]> {
        self.unsent.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(announcements: &mut Announcements, now: Instant) -> usize {
        announcements.renew_if_due(now);
        std::iter::from_fn(|| announcements.take_unsent()).count()
    }

    #[test]
    fn changes_are_announced_at_a_bounded_rate_and_the_last_is_not_lost() {
        let now = Instant::now();
        let mut announcements = Announcements::new(now);
        announcements.add([1; 32]);
        let changes = (0..100).map(|_| {
            announcements.outdate(now);
            sent(&mut announcements, now)
        });
        assert_eq!(changes.sum::<usize>(), 8);
        assert_eq!(sent(&mut announcements, now + RENEWAL_INTERVAL), 1);
        assert_eq!(sent(&mut announcements, now + REPUBLISH_INTERVAL), 0);
        assert_eq!(sent(&mut announcements, now + 2 * REPUBLISH_INTERVAL), 1);
        announcements.remove(&[1; 32]);
        assert_eq!(sent(&mut announcements, now + 3 * REPUBLISH_INTERVAL), 0);
    }
}
