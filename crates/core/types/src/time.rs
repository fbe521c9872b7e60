//! Two clocks with two types. The monotonic clock decides; the wall clock only informs.

use core::ops::{Add, Sub};
use core::time::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A time on this peer's monotonic clock, in microseconds since the daemon started. All deadlines
/// have this type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub u64);

impl Instant {
    /// The time since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self(
            self.0
                .saturating_add(span.as_micros().try_into().unwrap_or(u64::MAX)),
        )
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, span: Duration) -> Self {
        Self(
            self.0
                .saturating_sub(span.as_micros().try_into().unwrap_or(u64::MAX)),
        )
    }
}

/// Wall-clock time in milliseconds since 1970. Used only to timestamp signed statements, to filter
/// out stale ones, and once per job to derive the deadline.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct UnixTime(pub u64);

impl Add<Duration> for UnixTime {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self(
            self.0
                .saturating_add(span.as_millis().try_into().unwrap_or(u64::MAX)),
        )
    }
}
