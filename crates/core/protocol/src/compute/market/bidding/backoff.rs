//! Backoff for authors that do not answer bids or cannot be reached. specs/protocol/bidding.md §3.

use alloc::collections::BTreeMap;
use core::time::Duration;
use pocketmesh_types::{Instant, PeerId, Prefix};

/// How long we ignore an author after its first unanswered bid. Each further one doubles the time.
/// An unanswered bid occupies its place for up to twelve seconds, so an author that never answers
/// soon occupies none for most of the time.
const FIRST: Duration = Duration::from_secs(5);
/// The longest backoff, and how long after its end it is remembered.
const BACKOFF_MAX: Duration = Duration::from_secs(600);
/// Authors and prefixes remembered. Names are free, so beyond this number the backoff that ends
/// first is forgotten.
const REMEMBERED_MAX: usize = 4096;

/// Whom a backoff applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Author(PeerId),
    Prefix(Prefix),
}

#[derive(Debug, Clone, Copy)]
struct Backoff {
    failures: u32,
    until: Instant,
    /// Whether the author was merely unreachable. If so, the backoff ends when it connects.
    unreached: bool,
}

/// Authors whose offers we ignore for a while, and the public prefixes that they were behind.
#[derive(Debug, Default)]
pub struct Backoffs(BTreeMap<Cause, Backoff>);

impl Backoffs {
    /// An author did not answer a bid.
    pub fn on_unanswered(&mut self, author: PeerId, prefix: Option<Prefix>, now: Instant) {
        causes(author, prefix).for_each(|cause| self.extend(cause, false, now));
    }

    /// We could not connect to an author.
    pub fn on_unreached(&mut self, author: PeerId, now: Instant) {
        self.extend(Cause::Author(author), true, now);
    }

    /// Starts a backoff, or doubles the existing one.
    fn extend(&mut self, cause: Cause, unreached: bool, now: Instant) {
        // Makes room: first drops backoffs that no longer matter, then the one that ends first.
        if self.0.len() >= REMEMBERED_MAX && !self.0.contains_key(&cause) {
            self.0
                .retain(|_, backoff| backoff.until + BACKOFF_MAX > now);
            let first = self
                .0
                .iter()
                .min_by_key(|(_, backoff)| backoff.until)
                .map(|(&cause, _)| cause);
            if let Some(first) = first.filter(|_| self.0.len() >= REMEMBERED_MAX) {
                self.0.remove(&first);
            }
        }
        let backoff = self.0.entry(cause).or_insert(Backoff {
            failures: 0,
            until: now,
            unreached,
        });
        if backoff.until + BACKOFF_MAX <= now {
            backoff.failures = 0;
        }
        let doubled = FIRST * 2_u32.pow(backoff.failures.min(10));
        *backoff = Backoff {
            failures: backoff.failures.saturating_add(1),
            until: now + doubled.min(BACKOFF_MAX),
            unreached: backoff.unreached && unreached,
        };
    }

    /// An author has answered a bid.
    pub fn on_answered(&mut self, author: PeerId, prefix: Option<Prefix>) {
        for cause in causes(author, prefix) {
            self.0.remove(&cause);
        }
    }

    /// An author has connected. If we ignored it only because it could not be reached, that ends.
    pub fn on_connected(&mut self, author: PeerId) {
        if self
            .0
            .get(&Cause::Author(author))
            .is_some_and(|backoff| backoff.unreached)
        {
            self.0.remove(&Cause::Author(author));
        }
    }

    /// Whether we currently ignore the offers of an author.
    pub fn covers(&self, author: PeerId, prefix: Option<Prefix>, now: Instant) -> bool {
        causes(author, prefix).any(|cause| {
            self.0
                .get(&cause)
                .is_some_and(|backoff| now < backoff.until)
        })
    }
}

fn causes(author: PeerId, prefix: Option<Prefix>) -> impl Iterator<Item = Cause> {
    [Cause::Author(author)]
        .into_iter()
        .chain(prefix.map(Cause::Prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    const AUTHOR: PeerId = PeerId([1; 32]);
    const NEIGHBOUR: PeerId = PeerId([2; 32]);
    const HERE: Option<Prefix> = Some(Prefix::V6([9; 6]));

    fn after(seconds: u64) -> Instant {
        Instant(0) + Duration::from_secs(seconds)
    }

    #[test]
    fn each_unanswered_bid_doubles_the_backoff_and_an_answer_ends_it() {
        let mut backoffs = Backoffs::default();
        let mut now = 0;
        for seconds in [5, 10, 20, 40, 80, 160, 320, 600, 600] {
            backoffs.on_unanswered(AUTHOR, HERE, after(now));
            for peer in [AUTHOR, NEIGHBOUR] {
                assert!(
                    backoffs.covers(peer, HERE, after(now + seconds - 1)),
                    "{seconds}"
                );
                assert!(
                    !backoffs.covers(peer, HERE, after(now + seconds)),
                    "{seconds}"
                );
            }
            now += seconds;
        }
        backoffs.on_unanswered(AUTHOR, HERE, after(now));
        assert!(!backoffs.covers(NEIGHBOUR, None, after(now)));
        backoffs.on_answered(AUTHOR, HERE);
        assert!(!backoffs.covers(AUTHOR, HERE, after(now)));
    }

    #[test]
    fn old_failures_are_forgotten() {
        let mut backoffs = Backoffs::default();
        (0..5).for_each(|_| backoffs.on_unanswered(AUTHOR, None, after(0)));
        let long_after = 80 + BACKOFF_MAX.as_secs();
        backoffs.on_unanswered(AUTHOR, None, after(long_after));
        assert!(!backoffs.covers(AUTHOR, None, after(long_after + 5)));
    }

    #[test]
    fn a_connection_ends_the_backoff_of_an_author_that_was_only_unreachable() {
        let mut backoffs = Backoffs::default();
        backoffs.on_unreached(AUTHOR, after(0));
        backoffs.on_connected(AUTHOR);
        assert!(!backoffs.covers(AUTHOR, None, after(0)));
        backoffs.on_unreached(AUTHOR, after(0));
        backoffs.on_unanswered(AUTHOR, None, after(0));
        backoffs.on_connected(AUTHOR);
        assert!(
            backoffs.covers(AUTHOR, None, after(0)),
            "it was connected, and did not answer"
        );
    }

    #[test]
    fn any_number_of_names_takes_bounded_memory() {
        let mut backoffs = Backoffs::default();
        for name in 0..2 * REMEMBERED_MAX as u64 {
            let mut bytes = [0; 32];
            bytes[..8].copy_from_slice(&name.to_be_bytes());
            backoffs.on_unanswered(PeerId(bytes), None, Instant(name));
        }
        assert_eq!(backoffs.0.len(), REMEMBERED_MAX);
    }
}
