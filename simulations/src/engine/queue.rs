//! The event queue: earliest first, and in order of insertion at the same microsecond.

use std::{cmp::Ordering, collections::BinaryHeap};

#[derive(Debug)]
struct Entry<T> {
    at: u64,
    turn: u64,
    event: T,
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.turn) == (other.at, other.turn)
    }
}

impl<T> Eq for Entry<T> {}

impl<T> PartialOrd for Entry<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Entry<T> {
    /// `BinaryHeap` returns its greatest entry, so the order is reversed.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.turn).cmp(&(self.at, self.turn))
    }
}

/// Scheduled events, by virtual time in microseconds.
#[derive(Debug)]
pub struct Queue<T> {
    heap: BinaryHeap<Entry<T>>,
    turn: u64,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            heap: BinaryHeap::new(),
            turn: 0,
        }
    }
}

impl<T> Queue<T> {
    /// Schedules an event at time `at`.
    pub fn push(&mut self, at: u64, event: T) {
        self.turn += 1;
        self.heap.push(Entry {
            at,
            turn: self.turn,
            event,
        });
    }

    /// Removes the next event, unless it is later than `end`.
    pub fn pop_until(&mut self, end: u64) -> Option<(u64, T)> {
        if self.heap.peek()?.at > end {
            return None;
        }
        self.heap.pop().map(|entry| (entry.at, entry.event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_come_in_order_of_time_and_insertion() {
        let mut queue = Queue::default();
        [(5, 'c'), (1, 'a'), (5, 'd'), (2, 'b'), (9, 'e')]
            .into_iter()
            .for_each(|(at, event)| queue.push(at, event));
        let order: String = std::iter::from_fn(|| queue.pop_until(8))
            .map(|(_, event)| event)
            .collect();
        assert_eq!((order.as_str(), queue.heap.len()), ("abcd", 1));
    }
}
