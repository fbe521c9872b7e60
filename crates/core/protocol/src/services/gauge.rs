//! Turns bytes and time into byte-hours.

use pocketmesh_types::{UnixTime, rental::HOUR};
use serde::{Deserialize, Serialize};

/// Counts by the wall clock, because rent accrues while a device is off. A wrong clock costs the
/// other side nothing: the lesser of the two counts is paid.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gauge {
    pub bytes: u64,
    /// The byte-hours until `at`.
    pub units: u64,
    at: UnixTime,
}

impl Gauge {
    /// Counts the time until now, and returns the byte-hours.
    pub fn read(&mut self, now: UnixTime) -> u64 {
        let elapsed = now.0.saturating_sub(self.at.0);
        let more = share(self.bytes, elapsed, HOUR.as_millis() as u64);
        self.units = self.units.saturating_add(more);
        self.at = now;
        self.units
    }

    /// Goes on with other bytes. Returns whether that is worth a record. A crash may then forget
    /// growth of an eighth, but never counts too much.
    pub fn set(&mut self, bytes: u64, now: UnixTime) -> bool {
        self.read(now);
        let before = core::mem::replace(&mut self.bytes, bytes);
        let fine_bits = bytes.max(1).ilog2().saturating_sub(3);
        bytes < before || bytes >> fine_bits != before >> fine_bits
    }
}

/// `amount` × `part` ÷ `whole`, rounded down.
pub(super) fn share(amount: u64, part: u64, whole: u64) -> u64 {
    let exact = u128::from(amount) * u128::from(part) / u128::from(whole.max(1));
    exact.try_into().unwrap_or(u64::MAX)
}
