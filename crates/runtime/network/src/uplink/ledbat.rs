//! The window of one connection, which follows the queueing delay. specs/protocol/transport.md §3.
//!
//! The idea is that of LEDBAT (RFC 6817). The controllers of quinn and Linux do not suffice: Cubic
//! fills every queue and takes a radio's losses for congestion, and several flows of BBR keep
//! hundreds of milliseconds queued. This one reads no clock, and serves both QUIC and TCP.

use super::{
    Uplink,
    overflow::{Overflow, Seen},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// At least the payload of a packet on Ethernet.
pub(crate) const PACKET_BYTES: u64 = 1460;
const PACKET: f64 = PACKET_BYTES as f64;

/// The queueing delay that uploads may cause.
pub(super) const TARGET: Duration = Duration::from_millis(30);
/// No household's uplink lies on a shorter path. Any delay there comes from busy processors.
const BASE_MIN: Duration = Duration::from_millis(1);
/// Only the shortest round trip of this time counts. That hides late acknowledgements, and the
/// pauses of a busy processor.
const SAMPLE_TIME: Duration = Duration::from_millis(50);
/// The window shrinks only for a delay that has lasted this long. A radio's jitter does not.
const STANDING_TIME: Duration = Duration::from_millis(300);
/// In a round trip, our packet and its acknowledgement wait about this often for a processor.
const WAKE_UPS: u32 = 3;
/// A delay that stays above the target for this long, through a drain, belongs to the path.
const REBASE_AFTER: Duration = Duration::from_secs(15);
/// The start of that time does not count, since the path may still have been the old one.
const REBASE_SKIP: Duration = Duration::from_secs(4);
/// Source: RFC 9002 §7.2.
const WINDOW_INITIAL: f64 = 10.0 * PACKET;
/// 500 Mbit/s at 250 ms.
const WINDOW_MAX: f64 = 16e6;
/// Packets that all connections together may always have in flight: 70 ms of 1 Mbit/s.
const SHARED_PACKETS_MIN: f64 = 6.0;
/// The same where the queue is short. Source: RFC 6817 §2.5.
const SHORT_PACKETS_MIN: f64 = 2.0;
/// After this many round trips without a queue, the window doubles in each.
const CALM_ROUNDS: f64 = 4.0;
/// After congestion without delay, it grows only slowly for this many.
const WARY_ROUNDS: f64 = 64.0;
/// A larger share of lost bytes means congestion, even without delay.
const LOSS_MAX: f64 = 0.12;
/// That share is averaged over at least this many bytes.
const LOSS_MEMORY: f64 = 128.0 * PACKET;
/// Beside traffic that never yields, uploads keep this share of their best rate.
const SHARE_MIN: f64 = 0.2;
/// The best rate is assumed to be at least this, in bytes per second.
const BEST_RATE_MIN: f64 = 80e3;
const BEST_RATE_MEMORY: Duration = Duration::from_secs(120);

/// Takes acknowledgements and losses, and says how many bytes may be in flight.
#[derive(Debug, Clone)]
pub(crate) struct Ledbat {
    uplink: Arc<Uplink>,
    counted_in: Option<u64>,
    window: f64,
    /// The smaller window that holds while the uplink drains.
    drain_window: Option<f64>,
    sample: Sample,
    base: BaseDelay,
    standing: StandingDelay,
    rate: Rate,
    /// Since when every sample has shown a queue.
    queued_since: Option<Instant>,
    calm_rounds: f64,
    wary_rounds: f64,
    loss: f64,
    overflow: Overflow,
}

/// The acknowledgements since the last adjustment.
#[derive(Debug, Clone)]
struct Sample {
    since: Instant,
    bytes: f64,
    round_trip: Duration,
    is_congested: bool,
    has_loss: bool,
}

impl Sample {
    fn new(since: Instant) -> Self {
        Self {
            since,
            bytes: 0.0,
            round_trip: Duration::MAX,
            is_congested: false,
            has_loss: false,
        }
    }
}

impl Ledbat {
    pub(crate) fn new(uplink: Arc<Uplink>, now: Instant) -> Self {
        Self {
            uplink,
            counted_in: None,
            window: WINDOW_INITIAL,
            drain_window: None,
            sample: Sample::new(now),
            base: BaseDelay::new(Duration::MAX),
            standing: StandingDelay::default(),
            rate: Rate::default(),
            queued_since: None,
            calm_rounds: CALM_ROUNDS,
            wary_rounds: 0.0,
            loss: 0.0,
            overflow: Overflow::default(),
        }
    }

    /// At least one packet. `None` if the connection need not yield.
    pub(crate) fn window(&self) -> Option<u64> {
        let window = self.drain_window.unwrap_or(self.window);
        let yields = self.uplink.is_yielding() && self.base.value >= BASE_MIN;
        yields.then_some(window as u64)
    }

    pub(crate) fn on_ack(&mut self, now: Instant, bytes: u64, round_trip: Duration) {
        let round_trip = round_trip.max(Duration::from_micros(1));
        self.loss -= self.loss * self.weight(bytes);
        self.base.value = self.base.value.min(round_trip);
        self.sample.bytes += bytes as f64;
        self.sample.round_trip = self.sample.round_trip.min(round_trip);
        if now - self.sample.since >= SAMPLE_TIME && self.base.value >= BASE_MIN {
            let sample = std::mem::replace(&mut self.sample, Sample::new(now));
            self.adjust(now, &sample);
        }
    }

    pub(crate) fn on_loss(&mut self, bytes: u64) {
        self.sample.has_loss = true;
        self.loss += (1.0 - self.loss) * self.weight(bytes);
    }

    /// A router has marked a packet instead of dropping it.
    pub(crate) fn on_congestion(&mut self) {
        self.sample.is_congested = true;
    }

    /// Nothing has arrived for several round trips. The line that returns may be another one.
    pub(crate) fn on_outage(&mut self, now: Instant) {
        *self = Self {
            counted_in: self.counted_in,
            base: BaseDelay::new(self.base.value),
            ..Self::new(Arc::clone(&self.uplink), now)
        };
    }

    fn weight(&self, bytes: u64) -> f64 {
        (bytes as f64 / self.window.max(LOSS_MEMORY)).min(1.0)
    }

    fn adjust(&mut self, now: Instant, sample: &Sample) {
        let elapsed = now - sample.since;
        let round_trip = sample.round_trip;
        let is_congested = sample.is_congested || self.loss > LOSS_MAX;
        let was_draining = self.drain_window.take().is_some();
        let queued_since = self.queued_since.take().unwrap_or(now);
        // A window that is hardly used has not been tested, and has not caused the delay.
        let used = sample.bytes * (round_trip + TARGET).div_duration_f64(elapsed);
        if used < self.window / 4.0 && !is_congested {
            return;
        }
        self.base.follow(round_trip, elapsed);
        self.rate.follow(sample.bytes, elapsed);
        self.standing.follow(round_trip, elapsed);
        let unqueued = self.base.value + WAKE_UPS * self.uplink.lag.measure();
        let has_queue = round_trip > unqueued + TARGET / 2;
        let rounds = elapsed.div_duration_f64(round_trip).min(1.0);
        self.queued_since = has_queue.then_some(queued_since);
        // One late sample must not end the doubling: a long path would then take a minute to fill.
        let has_lasting_queue = has_queue && now - queued_since >= self.base.value;
        if has_lasting_queue || is_congested {
            self.uplink.note_full(now);
            self.calm_rounds = 0.0;
        }
        self.wary_rounds -= rounds;
        let seen = Seen {
            elapsed,
            round_trip,
            delay: round_trip.saturating_sub(unqueued),
            may_be_acked_late: self.window < 3.0 * PACKET,
            has_loss: sample.has_loss,
        };
        let has_overflowed = self.overflow.follow(now, &seen);
        if is_congested || self.overflow.is_queue_short() {
            self.wary_rounds = WARY_ROUNDS;
        }
        if is_congested {
            self.window *= 1.0 - 0.3 * rounds;
            self.rate.best *= 1.0 - 0.3 * rounds;
            // Only further losses shrink the window again.
            self.loss = self.loss.min(0.75 * LOSS_MAX);
        } else if has_overflowed {
            self.uplink.note_full(now);
            self.window /= 2.0;
        } else if !was_draining {
            self.window += self.step(sample, rounds, unqueued + self.overflow.target());
            if !has_queue {
                self.calm_rounds += rounds;
            }
        }
        let floor = self.floor(now, round_trip);
        self.window = self.window.max(floor).min(WINDOW_MAX);
        if (has_queue || was_draining) && self.uplink.is_draining(now) {
            let share = self.base.value.div_duration_f64(self.base.value + TARGET);
            self.drain_window = Some((self.window * share / 2.0).max(PACKET));
        }
        tracing::trace!(self.window, ?round_trip, ?unqueued, self.loss, "adjusted");
    }

    /// The change of the window for a sample that covers `rounds` round trips.
    fn step(&self, sample: &Sample, rounds: f64, wanted: Duration) -> f64 {
        let is_wary = self.wary_rounds > 0.0;
        let is_calm = self.calm_rounds >= CALM_ROUNDS && self.queued_since.is_none();
        let step = if is_calm && !is_wary {
            sample.bytes
        } else {
            // Beside another upload, a short queue runs empty so often that no delay lasts.
            let round_trip = match self.overflow.is_crowded() {
                true => sample.round_trip,
                false => sample.round_trip.min(self.standing.value().max(wanted)),
            };
            // Only half of the way to the target, since the effect shows a round trip later.
            let error = wanted.div_duration_f64(round_trip) - 1.0;
            let error = error.min(if is_wary { 0.02 } else { 1.0 });
            // Small windows gain more for their size, so connections converge on equal shares.
            let gain = if self.overflow.is_queue_short() {
                1.0
            } else {
                2.0
            };
            let bonus = gain * self.window.sqrt();
            (self.window * error / 2.0 + bonus) * rounds
        };
        // Where a queue is too short to show as delay, growth ends as the losses rise.
        step.min(step.abs() * (1.0 - self.loss / LOSS_MAX))
    }

    /// The window below which this connection does not yield.
    fn floor(&mut self, now: Instant, round_trip: Duration) -> f64 {
        let senders = f64::from(self.uplink.count_sender(now, &mut self.counted_in));
        let shared = if self.overflow.is_queue_short() {
            SHORT_PACKETS_MIN
        } else {
            SHARED_PACKETS_MIN
        };
        let packets = (shared / senders).max(1.0);
        let rate = SHARE_MIN * self.rate.best.max(BEST_RATE_MIN) / senders;
        // On a line that is slower than this rate, window and delay would drive each other up.
        let seconds = round_trip.as_secs_f64().min(1.0);
        (packets * PACKET).max(rate * seconds)
    }
}

/// The round trip without a queue.
#[derive(Debug, Clone)]
struct BaseDelay {
    value: Duration,
    /// For how long all round trips have been above the target, and the shortest of them.
    exceeded_for: Duration,
    candidate: Duration,
}

impl BaseDelay {
    fn new(value: Duration) -> Self {
        Self {
            value,
            exceeded_for: Duration::ZERO,
            candidate: Duration::MAX,
        }
    }

    fn follow(&mut self, round_trip: Duration, elapsed: Duration) {
        self.exceeded_for += elapsed;
        if self.exceeded_for > REBASE_SKIP {
            self.candidate = self.candidate.min(round_trip);
        }
        if round_trip <= self.value + TARGET {
            *self = Self::new(self.value);
        } else if self.exceeded_for >= REBASE_AFTER {
            *self = Self::new(self.candidate);
        }
    }
}

/// The shortest round trips of the current [`STANDING_TIME`], and of the one before.
#[derive(Debug, Clone, Default)]
struct StandingDelay {
    current: Option<Duration>,
    previous: Option<Duration>,
    age: Duration,
}

impl StandingDelay {
    fn follow(&mut self, round_trip: Duration, elapsed: Duration) {
        self.age += elapsed;
        if self.age >= STANDING_TIME {
            self.previous = self.current.take();
            self.age = Duration::ZERO;
        }
        self.current = Some(round_trip.min(self.current.unwrap_or(round_trip)));
    }

    fn value(&self) -> Duration {
        let both = self.current.into_iter().chain(self.previous);
        both.min().unwrap_or_default()
    }
}

/// Acknowledged bytes per second: the mean of about a second, and its slowly fading maximum.
#[derive(Debug, Clone, Default)]
struct Rate {
    mean: f64,
    best: f64,
}

impl Rate {
    fn follow(&mut self, bytes: f64, elapsed: Duration) {
        let seconds = elapsed.as_secs_f64();
        self.mean += (bytes / seconds - self.mean) * seconds.min(1.0);
        let faded = self.best * (1.0 - elapsed.div_duration_f64(BEST_RATE_MEMORY));
        self.best = faded.max(self.mean);
    }
}
