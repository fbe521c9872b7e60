//! Recognises a router whose queue overflows before the delay reaches its target.
//! specs/protocol/transport.md §3.
//!
//! RFC 6817 §2.4.2 halves the window at each loss, which would leave a lossy radio nearly idle. But
//! there the delay reaches the target in spite of the losses, and behind a short queue it does not.

use super::ledbat::TARGET;
use std::time::{Duration, Instant};

/// The delay that uploads may cause in a short queue.
const SHORT_TARGET: Duration = Duration::from_millis(3);
/// A loss with less delay has another cause than a queue.
const DELAY_MIN: Duration = Duration::from_millis(8);
/// Source: RFC 9000 §18.2.
const ACK_DELAY: Duration = Duration::from_millis(25);
/// The round trips with such losses after which the queue counts as short, and the most that count.
const EVIDENCE_NEEDED: f64 = 6.0;
const EVIDENCE_MAX: f64 = 18.0;
/// One of them is forgotten in this time, since the line may change.
const FORGOTTEN_IN: Duration = Duration::from_secs(4);
/// After an overflow, others are assumed to use the line for this long.
const CROWDED_FOR: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Default)]
pub(super) struct Overflow {
    evidence: f64,
    is_queue_short: bool,
    /// A loss shows only when the full queue has begun to empty.
    last_delay: Duration,
    /// The time of a full packet on the line, which the round trip of a handshake lacks.
    least_delay: Option<Duration>,
    is_crowded: bool,
    /// Lets a window of one packet grow again, although its acknowledgements are late.
    slack: Duration,
    reported: Option<Instant>,
}

/// What a connection has seen since its last adjustment.
pub(super) struct Seen {
    pub(super) elapsed: Duration,
    pub(super) round_trip: Duration,
    pub(super) delay: Duration,
    /// The other end holds its acknowledgement of a single packet back.
    pub(super) may_be_acked_late: bool,
    pub(super) has_loss: bool,
}

impl Overflow {
    pub(super) fn is_queue_short(&self) -> bool {
        self.is_queue_short
    }

    /// Whether that queue has overflowed lately.
    pub(super) fn is_crowded(&self) -> bool {
        self.is_crowded
    }

    /// The queueing delay to aim for.
    pub(super) fn target(&self) -> Duration {
        let least = self.least_delay.filter(|_| self.is_queue_short);
        least.map_or(TARGET, |least| least + SHORT_TARGET + self.slack)
    }

    /// Returns whether a short queue has overflowed, at most once in two round trips.
    pub(super) fn follow(&mut self, now: Instant, seen: &Seen) -> bool {
        self.least_delay = Some(self.least_delay.unwrap_or(TARGET / 2).min(seen.delay));
        let before = std::mem::replace(&mut self.last_delay, seen.delay);
        let is_overflow = seen.has_loss && seen.delay.max(before) >= DELAY_MIN;
        let rounds = seen.elapsed.div_duration_f64(seen.round_trip).min(1.0);
        let held_back = if seen.may_be_acked_late {
            ACK_DELAY
        } else {
            Duration::ZERO
        };
        let reached = seen.delay.min(before);
        let change = if reached >= TARGET + held_back {
            -4.0 * rounds
        } else if is_overflow && (reached < TARGET || self.is_queue_short) {
            rounds
        } else {
            -seen.elapsed.div_duration_f64(FORGOTTEN_IN)
        };
        self.evidence = (self.evidence + change).clamp(0.0, EVIDENCE_MAX);
        self.is_queue_short = self.evidence
            > if self.is_queue_short {
                0.0
            } else {
                EVIDENCE_NEEDED
            };
        let is_news = self
            .reported
            .is_none_or(|at| at + 2 * seen.round_trip <= now);
        let is_due = is_overflow && self.is_queue_short && is_news;
        if is_due {
            self.reported = Some(now);
        }
        self.is_crowded = self.reported.is_some_and(|at| now < at + CROWDED_FOR);
        self.slack = if self.is_crowded {
            Duration::ZERO
        } else {
            held_back
        };
        is_due
    }
}
