//! The monotonic clock of the protocol.

use pocketmesh_types::Instant;

/// A monotonic clock that starts at zero with the daemon.
#[derive(Debug, Clone, Copy)]
pub struct Clock(tokio::time::Instant);

impl Clock {
    pub fn start() -> Self {
        Self(tokio::time::Instant::now())
    }

    /// The time since the start.
    pub fn now(&self) -> Instant {
        Instant(u64::try_from(self.0.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// Converts a time of the protocol for tokio's timers.
    pub fn at(&self, instant: Instant) -> tokio::time::Instant {
        self.0 + std::time::Duration::from_micros(instant.0)
    }
}
