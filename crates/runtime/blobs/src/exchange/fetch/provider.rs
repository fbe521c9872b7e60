//! The history of one provider in a fetch, and whether it is worth another attempt.

use super::{Fault, Options};
use crate::Line;
use std::time::Duration;
use tokio::time::Instant;

/// The pause after a failure doubles, but stays so short that a peer's return is noticed at once.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The pause of a lapsed provider is this part of its absence.
const LAPSED_DIVISOR: u32 = 8;
/// Streams that may break in a row, however long each has lasted.
const BREAKS_MAX: u32 = 4;
/// Retries of a provider that has no part of the blob yet.
const NOT_HERE_RETRIES_MAX: u32 = 50;

/// Where a provider stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    /// It waits for a free place among the workers.
    #[default]
    Waiting,
    Running,
    RetryAt(Instant),
    /// The fetch no longer waits for it, but tries it again if it still runs by then.
    LapsedUntil(Instant),
    Dropped,
}

#[derive(Debug, Default)]
pub struct Provider {
    pub stage: Stage,
    line: Line,
    /// The bytes of the line at the last look.
    counted: u64,
    /// Whether it has sent us data, of any blob.
    has_sent: bool,
    /// The verified bytes of the blob when its worker began.
    held_before: u64,
    failures: Failures,
}

/// The failures since a provider last brought the fetch forward.
#[derive(Debug, Default)]
struct Failures {
    since: Option<Instant>,
    all: u32,
    breaks: u32,
}

impl Provider {
    /// A worker begins, while the blob has `held` verified bytes.
    pub fn start(&mut self, line: Line, held: u64) {
        self.stage = Stage::Running;
        self.counted = line.activity().bytes();
        self.line = line;
        self.held_before = held;
    }

    /// The bytes that it has sent since the last call, of any blob.
    pub fn take_moved(&mut self) -> u64 {
        let bytes = self.line.activity().bytes();
        let moved = bytes - std::mem::replace(&mut self.counted, bytes);
        if self.stage == Stage::Running {
            moved
        } else {
            0
        }
    }

    /// When it is to be tried again.
    pub fn due(&self) -> Option<Instant> {
        match self.stage {
            Stage::RetryAt(at) | Stage::LapsedUntil(at) => Some(at),
            _ => None,
        }
    }

    /// Whether the fetch waits for its next attempt.
    pub fn is_awaited(&self) -> bool {
        matches!(self.stage, Stage::RetryAt(_))
    }

    /// How long it has failed, without a break.
    pub fn failing_for(&self) -> Duration {
        self.failures
            .since
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Forgets its failures, because they were not its fault.
    pub fn excuse(&mut self) {
        self.failures = Failures::default();
    }

    /// Plans the next attempt, or drops the provider.
    pub fn on_failed(&mut self, fault: &Fault, held: u64, options: &Options) {
        let is_unreachable = matches!(fault, Fault::Unreachable(_));
        self.has_sent |= self.line.activity().bytes() > 0;
        let has_helped = self.has_sent && held > self.held_before && !is_unreachable;
        if has_helped {
            self.excuse();
        }
        let failures = &mut self.failures;
        let failing_for = failures.since.get_or_insert_with(Instant::now).elapsed();
        failures.all += 1;
        failures.breaks += u32::from(!is_unreachable);
        let mut pause = PAUSE_MAX.min(PAUSE_FIRST * 2_u32.saturating_pow(failures.all - 1));
        let may_recover = match fault {
            // It may be about to fetch the blob, as we are.
            Fault::NotHere => {
                pause = options.refresh;
                failures.breaks <= NOT_HERE_RETRIES_MAX
            }
            Fault::Unresponsive | Fault::Stalled => has_helped,
            Fault::Unreachable(_) if self.has_sent => failing_for < options.absence,
            Fault::Unreachable(_) => failing_for < options.reach,
            _ => failures.breaks <= BREAKS_MAX || failing_for < options.reach,
        };
        self.stage = match (fault.is_transient(), may_recover) {
            (true, true) => Stage::RetryAt(Instant::now() + pause),
            (true, false) if is_unreachable => {
                Stage::LapsedUntil(Instant::now() + PAUSE_MAX.max(failing_for / LAPSED_DIVISOR))
            }
            _ => Stage::Dropped,
        };
    }
}
