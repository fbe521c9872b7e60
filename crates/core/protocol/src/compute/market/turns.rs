//! When this peer may offer its jobs.
//!
//! Other peers pass on a limited number of offers of one requester, and drop the others without a
//! word (specs/protocol/offers.md §1). So a requester with many jobs keeps to that limit by itself:
//! then each of its jobs knows how long it has to wait, and none is offered in vain.

use alloc::collections::VecDeque;
use core::time::Duration;
use pocketmesh_types::{Instant, limits};

/// The largest difference between the times that two offers need to reach a peer. Guess.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// The turns of the latest offers, and of those that wait for theirs.
#[derive(Debug, Default)]
pub struct Turns(VecDeque<Instant>);

impl Turns {
    /// Takes the next turn, and returns when it comes. Turns come in the order in which they were
    /// taken.
    pub fn take(&mut self, now: Instant) -> Instant {
        let oldest = if self.0.len() < limits::OFFERS_PER_PERIOD_MAX as usize {
            None
        } else {
            self.0.pop_front()
        };
        let turn = oldest.map_or(now, |oldest| {
            now.max(oldest + limits::OFFER_PERIOD + DELAY_MAX)
        });
        self.0.push_back(turn);
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn turns_are_taken_in_order_and_no_window_has_too_many() {
        let mut turns = Turns::default();
        let all: Vec<Instant> = (0..400).map(|_| turns.take(at(10))).collect();
        assert!(all.is_sorted() && all[..120].iter().all(|&turn| turn == at(10)));
        assert!(
            all.windows(121)
                .all(|some| some[120].since(some[0]) > limits::OFFER_PERIOD)
        );
        assert_eq!(all[399], at(10 + 3 * 65));
        assert_eq!(turns.take(at(1_000)), at(1_000), "a quiet minute frees all");
    }
}
