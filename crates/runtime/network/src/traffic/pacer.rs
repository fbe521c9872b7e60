//! Limits the rate of one direction, for all streams together.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Unused time that may be caught up. Timers fire late, which would otherwise lower the rate.
const CATCH_UP: Duration = Duration::from_millis(50);
/// A stream's turn is short, so that a heartbeat does not wait long behind large transfers.
const TURNS_PER_SECOND: u64 = 64;
/// With smaller turns, most of the traffic would be headers.
const TURN_BYTES_MIN: u64 = 512;
/// The limit counts as the bottleneck for this long after it has delayed a stream.
const LIMITING_FOR: Duration = Duration::from_secs(3);

/// Where the bytes of a stream wait for their turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    Own,
    Relayed,
    /// Nowhere, since they stay in the home network. They are still counted.
    Exempt,
}

/// Gives streams their turns in the order in which they ask.
///
/// The circuits of a relay have a queue of their own. While both queues are busy, each gets half of
/// the rate, however many circuits there are.
#[derive(Debug, Default)]
pub(crate) struct Pacer(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Bytes per second. `None` if there is no limit.
    rate: Option<u64>,
    /// When all bytes so far would have passed at that rate: our own, and the relayed ones.
    busy_until: [Option<Instant>; 2],
    total: u64,
    exempt: u64,
    delayed_at: Option<Instant>,
}

impl State {
    fn rate_of(&self, queue: Queue) -> Option<u64> {
        self.rate.filter(|_| queue != Queue::Exempt)
    }
}

impl Pacer {
    /// Sets the limit, in bytes per second.
    pub(crate) fn set_rate(&self, rate: Option<u64>) {
        self.0.lock().rate = rate.map(|rate| rate.max(TURN_BYTES_MIN));
    }

    /// The bytes that have passed since the start.
    pub(crate) fn total(&self) -> u64 {
        self.0.lock().total
    }

    /// The part of them that has stayed in the home network.
    pub(crate) fn exempt(&self) -> u64 {
        self.0.lock().exempt
    }

    /// Counts bytes that have passed outside any stream, and so could not wait for a turn.
    pub(crate) fn count(&self, bytes: u64, is_at_home: bool) {
        let mut state = self.0.lock();
        state.total += bytes;
        if is_at_home {
            state.exempt += bytes;
        }
    }

    /// Whether the limit has lately held a stream back.
    pub(crate) fn is_limiting(&self) -> bool {
        let delayed_at = self.0.lock().delayed_at;
        delayed_at.is_some_and(|at| at.elapsed() < LIMITING_FOR)
    }

    /// How many of `wanted` bytes a stream may move in one turn.
    pub(super) fn turn(&self, wanted: u64, queue: Queue) -> u64 {
        let turn = |rate: u64| wanted.min((rate / TURNS_PER_SECOND).max(TURN_BYTES_MIN));
        self.0.lock().rate_of(queue).map_or(wanted, turn)
    }

    /// Counts bytes that a stream has moved. Returns the time of its next turn, if it has to wait.
    pub(super) fn charge(&self, bytes: u64, queue: Queue, now: Instant) -> Option<Instant> {
        let mut state = self.0.lock();
        state.total += bytes;
        if queue == Queue::Exempt {
            state.exempt += bytes;
        }
        let takes = Duration::from_secs_f64(bytes as f64 / state.rate_of(queue)? as f64);
        let mut queues = state
            .busy_until
            .map(|until| until.map_or(now, |until| until.max(now)));
        let [own, relayed] = &mut queues;
        let (this, other) = if queue == Queue::Relayed {
            (relayed, own)
        } else {
            (own, relayed)
        };
        // For as long as the other queue is still busy, the two delay each other.
        let shared = takes.min(other.saturating_duration_since(*this));
        *other += shared;
        *this += takes + shared;
        let until = *this;
        state.busy_until = queues.map(Some);
        let next_turn = (until > now + CATCH_UP).then(|| until - CATCH_UP)?;
        state.delayed_at = Some(now);
        Some(next_turn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The MiB that each stream moves in 100 s at 1 MiB/s. The first `own` are not relayed.
    fn moved(own: usize, relayed: usize) -> Vec<u64> {
        let pacer = Pacer::default();
        pacer.set_rate(Some(1 << 20));
        let start = Instant::now();
        let mut streams: Vec<_> = (0..own + relayed).map(|n| (start, 0, n >= own)).collect();
        while let Some((at, moved, is_relayed)) = streams.iter_mut().min()
            && *at < start + Duration::from_secs(100)
        {
            let queue = if *is_relayed {
                Queue::Relayed
            } else {
                Queue::Own
            };
            let bytes = pacer.turn(u64::MAX, queue);
            *moved += bytes;
            *at = pacer.charge(bytes, queue, *at).unwrap_or(*at);
        }
        streams
            .iter()
            .map(|stream| (stream.1 + (1 << 19)) >> 20)
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_home_network_is_counted_but_neither_waits_nor_delays_others() {
        let pacer = Pacer::default();
        pacer.set_rate(Some(1 << 20));
        let now = Instant::now();
        assert_eq!(pacer.turn(1 << 30, Queue::Exempt), 1 << 30);
        assert_eq!(pacer.charge(1 << 30, Queue::Exempt, now), None);
        assert_eq!(pacer.total(), 1 << 30);
        assert_eq!(pacer.charge(1, Queue::Own, now), None);
        assert_eq!(pacer.exempt(), 1 << 30);
        assert!(!pacer.is_limiting());
        assert!(pacer.charge(1 << 20, Queue::Own, now).is_some());
        assert!(pacer.is_limiting());
    }

    #[test]
    fn streams_share_the_rate_and_circuits_get_half_of_it_if_we_need_the_rest() {
        assert_eq!(moved(1, 0), [100]);
        assert_eq!(moved(0, 20), [5; 20]);
        assert_eq!(moved(1, 1), [50, 50]);
        assert_eq!(moved(2, 50), [&[25, 25][..], &[1; 50]].concat());
    }
}
