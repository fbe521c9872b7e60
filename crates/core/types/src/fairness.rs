//! Fair shares of scarce resources: no peer takes more than its part.
//!
//! Slots, fetches, messages, bytes and signature checks are shared among *keys*. A key is the peer,
//! public prefix, requester or job that causes the work.
//!
//! - [`FairQueue`] bounds the items that wait for each key, and serves the keys in turn.
//! - [`Bucket`] and [`Buckets`] bound what each key may take over time.
//!
//! None of them reads a clock: each call brings the time. `specs/protocol/security.md` lists every
//! shared resource and its limits.

use crate::Instant;
use alloc::collections::{BTreeMap, VecDeque};

/// A queue that serves its keys in turn. Each key has a bounded queue of its own, so a busy key can
/// neither fill the queue nor delay another key by more than one item.
///
/// ```
/// use pocketmesh_types::fairness::FairQueue;
///
/// let mut queue = FairQueue::new(2, 100);
/// assert!(queue.push("a", 1).is_ok());
/// assert!(queue.push("a", 2).is_ok());
/// assert_eq!(queue.push("a", 3), Err(3), "the queue of one key is bounded");
/// assert!(queue.push("b", 4).is_ok());
///
/// assert_eq!(queue.next(), Some(("a", 1)));
/// assert_eq!(queue.next(), Some(("b", 4)));
/// assert_eq!(queue.next(), Some(("a", 2)));
/// ```
#[derive(Debug, Clone)]
pub struct FairQueue<K, T> {
    waiting: BTreeMap<K, VecDeque<T>>,
    served_last: Option<K>,
    len: usize,
    per_key: usize,
    capacity: usize,
}

impl<K: Ord + Clone, T> FairQueue<K, T> {
    /// An empty queue for at most `per_key` items of one key and `capacity` items in all.
    pub fn new(per_key: usize, capacity: usize) -> Self {
        Self {
            waiting: BTreeMap::new(),
            served_last: None,
            len: 0,
            per_key,
            capacity,
        }
    }

    /// Appends an item to the queue of its key. Returns the item if there is no room.
    pub fn push(&mut self, key: K, item: T) -> Result<(), T> {
        if self.len >= self.capacity || self.of(&key) >= self.per_key {
            return Err(item);
        }
        self.waiting.entry(key).or_default().push_back(item);
        self.len += 1;
        Ok(())
    }

    /// Removes the next item of the key whose turn it is.
    #[expect(
        clippy::should_implement_trait,
        reason = "an iterator that ended would start again after a push"
    )]
    pub fn next(&mut self) -> Option<(K, T)> {
        self.next_where(|_| true)
    }

    /// The same, but skips keys that may not be served now. They keep their turn.
    pub fn next_where(&mut self, may_be_served: impl Fn(&K) -> bool) -> Option<(K, T)> {
        let after = |key: &&K| self.served_last.as_ref().is_none_or(|last| *key > last);
        let mut eligible = self.waiting.keys().filter(|key| may_be_served(key));
        let first = eligible.next()?;
        let key = if after(&first) {
            first
        } else {
            eligible.find(after).unwrap_or(first)
        }
        .clone();
        let queue = self.waiting.get_mut(&key)?;
        let item = queue.pop_front()?;
        if queue.is_empty() {
            self.waiting.remove(&key);
        }
        self.len -= 1;
        self.served_last = Some(key.clone());
        Some((key, item))
    }

    /// Removes all items of a key.
    pub fn cancel(&mut self, key: &K) -> VecDeque<T> {
        let cancelled = self.waiting.remove(key).unwrap_or_default();
        self.len -= cancelled.len();
        cancelled
    }

    /// Removes one item. Returns whether it was waiting.
    pub fn remove(&mut self, key: &K, item: &T) -> bool
    where
        T: PartialEq,
    {
        let Some(queue) = self.waiting.get_mut(key) else {
            return false;
        };
        let Some(at) = queue.iter().position(|waiting| waiting == item) else {
            return false;
        };
        queue.remove(at);
        if queue.is_empty() {
            self.waiting.remove(key);
        }
        self.len -= 1;
        true
    }

    /// The number of waiting items of one key.
    pub fn of(&self, key: &K) -> usize {
        self.waiting.get(key).map_or(0, VecDeque::len)
    }

    /// The number of waiting items.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// The size of a bucket and its refill rate. The caller chooses the unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// The amount in a full bucket.
    pub burst: u128,
    pub per_second: u128,
}

/// A token bucket that can also go into debt.
///
/// [`take`](Self::take) is all or nothing. [`charge`](Self::charge) takes more than there is, and
/// the debt must be refilled before anything can be taken again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bucket {
    level: u128,
    owed: u128,
    at: Instant,
}

impl Bucket {
    /// A full bucket.
    pub fn full(rate: Rate, now: Instant) -> Self {
        Self {
            level: rate.burst,
            owed: 0,
            at: now,
        }
    }

    /// The amount that can be taken now.
    pub fn level(mut self, rate: Rate, now: Instant) -> u128 {
        self.refill(rate, now)
    }

    /// Takes `amount` if the bucket holds that much. Returns whether it did.
    pub fn take(&mut self, amount: u128, rate: Rate, now: Instant) -> bool {
        let is_there = self.refill(rate, now) >= amount;
        if is_there {
            self.level -= amount;
        }
        is_there
    }

    /// Takes `amount` even if the bucket holds less. The rest becomes debt.
    pub fn charge(&mut self, amount: u128, rate: Rate, now: Instant) {
        let level = self.refill(rate, now);
        self.level = level.saturating_sub(amount);
        self.owed = self.owed.saturating_add(amount.saturating_sub(level));
    }

    /// Adds `amount`, beyond what time refills. Repays debt first, then fills the bucket up to
    /// `capacity`, which may exceed the burst.
    pub fn earn(&mut self, amount: u128, capacity: u128) {
        let repaid = amount.min(self.owed);
        self.owed -= repaid;
        self.level = self
            .level
            .max(self.level.saturating_add(amount - repaid).min(capacity));
    }

    /// Adds what has flowed back since the last refill, rounded down. Time that has not yet earned
    /// a whole unit counts in the next call.
    fn refill(&mut self, rate: Rate, now: Instant) -> u128 {
        let micros = now.since(self.at).as_micros();
        let earned = rate
            .per_second
            .checked_mul(micros)
            .map_or(u128::MAX, |product| product / 1_000_000);
        if earned > 0 {
            self.earn(earned, rate.burst);
            self.at = now;
        }
        self.level
    }
}

/// One bucket for each key, in bounded memory. Full buckets are forgotten first, which changes
/// nothing: a new bucket is full too.
#[derive(Debug, Clone)]
pub struct Buckets<K> {
    rate: Rate,
    buckets: BTreeMap<K, Bucket>,
    capacity: usize,
}

impl<K: Ord> Buckets<K> {
    /// Full buckets for all keys. At most `capacity` buckets that are not full are remembered.
    pub fn new(rate: Rate, capacity: usize) -> Self {
        Self {
            rate,
            buckets: BTreeMap::new(),
            capacity,
        }
    }

    /// Takes `amount` from the bucket of `key` if it holds that much. If there is no room for
    /// another bucket, a new key gets nothing.
    pub fn take(&mut self, key: K, amount: u128, now: Instant) -> bool {
        if self.buckets.len() >= self.capacity && !self.buckets.contains_key(&key) {
            let rate = self.rate;
            self.buckets
                .retain(|_, bucket| bucket.refill(rate, now) < rate.burst);
            if self.buckets.len() >= self.capacity {
                return false;
            }
        }
        let bucket = self
            .buckets
            .entry(key)
            .or_insert_with(|| Bucket::full(self.rate, now));
        bucket.take(amount, self.rate, now)
    }

    fn has_room(&self, now: Instant) -> bool {
        let is_full = |bucket: &Bucket| bucket.level(self.rate, now) >= self.rate.burst;
        self.buckets.len() < self.capacity || self.buckets.values().any(is_full)
    }

    /// The amount that `key` could take now.
    pub fn level(&self, key: &K, now: Instant) -> u128 {
        match self.buckets.get(key) {
            Some(bucket) => bucket.level(self.rate, now),
            None if self.has_room(now) => self.rate.burst,
            None => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use core::time::Duration;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_busy_key_delays_another_by_one_item() {
        let mut queue = FairQueue::new(1_000, 10_000);
        (0..1_000).for_each(|item| assert_eq!(queue.push(2, item), Ok(())));
        assert_eq!([queue.next(), queue.next()], [Some((2, 0)), Some((2, 1))]);
        assert_eq!((queue.push(1, 7), queue.push(3, 8)), (Ok(()), Ok(())));
        let next: Vec<_> = (0..4).filter_map(|_| queue.next()).collect();
        assert_eq!(next, [(3, 8), (1, 7), (2, 2), (2, 3)]);
    }

    #[test]
    fn keys_that_may_not_be_served_now_keep_their_turn() {
        let mut queue = FairQueue::new(10, 10);
        for (key, item) in [(1, 'a'), (2, 'b'), (3, 'c')] {
            assert_eq!(queue.push(key, item), Ok(()));
        }
        assert_eq!(queue.next_where(|&key| key != 1), Some((2, 'b')));
        assert_eq!(queue.next_where(|_| false), None);
        assert_eq!(
            [queue.next(), queue.next(), queue.next()],
            [Some((3, 'c')), Some((1, 'a')), None]
        );
    }

    #[test]
    fn cancelling_a_key_makes_room() {
        let mut queue = FairQueue::new(2, 3);
        assert_eq!(
            [
                queue.push(1, 1),
                queue.push(1, 2),
                queue.push(2, 3),
                queue.push(3, 4)
            ],
            [Ok(()), Ok(()), Ok(()), Err(4)]
        );
        assert_eq!(queue.cancel(&1), [1, 2]);
        assert_eq!(
            (queue.len(), queue.push(3, 4), queue.of(&3)),
            (1, Ok(()), 1)
        );
    }

    #[test]
    fn removing_an_item_makes_room() {
        let mut queue = FairQueue::new(2, 3);
        assert!(
            queue.push(1, 'a').is_ok() && queue.push(1, 'b').is_ok() && queue.push(2, 'c').is_ok()
        );
        assert!(queue.remove(&1, &'a') && !queue.remove(&1, &'a') && !queue.remove(&2, &'b'));
        assert_eq!(
            (queue.len(), queue.next(), queue.next(), queue.next()),
            (2, Some((1, 'b')), Some((2, 'c')), None)
        );
    }

    #[test]
    fn a_bucket_gives_its_burst_and_then_its_rate() {
        let rate = Rate {
            burst: 10,
            per_second: 2,
        };
        let mut bucket = Bucket::full(rate, Instant(0));
        assert!(bucket.take(10, rate, Instant(0)) && !bucket.take(1, rate, Instant(400_000)));
        // A call that finds less than one unit earned must not lose that time.
        assert!(bucket.take(1, rate, Instant(500_000)) && !bucket.take(1, rate, Instant(900_000)));
        assert_eq!(bucket.level(rate, Instant(0) + SECOND * 60), 10);
        assert!(
            !bucket.take(11, rate, Instant(0) + SECOND * 60),
            "all or nothing"
        );
    }

    #[test]
    fn debt_is_repaid_first_and_earnings_may_exceed_the_burst() {
        let rate = Rate {
            burst: 10,
            per_second: 2,
        };
        let mut bucket = Bucket::full(rate, Instant(0));
        bucket.charge(14, rate, Instant(0));
        assert!(
            !bucket.take(1, rate, Instant(0) + SECOND * 2)
                && bucket.take(2, rate, Instant(0) + SECOND * 3)
        );
        bucket.charge(5, rate, Instant(0) + SECOND * 3);
        bucket.earn(35, 25);
        assert_eq!(
            bucket.level(rate, Instant(0) + SECOND * 9),
            25,
            "time neither adds to the surplus nor takes it away"
        );
    }

    #[test]
    fn buckets_are_bounded_and_full_ones_make_room() {
        let mut buckets = Buckets::new(
            Rate {
                burst: 2,
                per_second: 1,
            },
            2,
        );
        assert!(buckets.take('a', 1, Instant(0)) && buckets.take('b', 2, Instant(0)));
        assert!(!buckets.take('c', 1, Instant(0)) && buckets.level(&'c', Instant(0)) == 0);
        let later = Instant(0) + SECOND;
        assert!(
            buckets.take('c', 1, later),
            "the bucket of `a` is full again"
        );
        assert_eq!(
            [buckets.level(&'b', later), buckets.level(&'c', later)],
            [1, 1]
        );
    }
}
