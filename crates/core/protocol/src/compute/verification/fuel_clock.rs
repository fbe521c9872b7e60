//! The least time in which a worker can burn the fuel that it claims.
//! specs/protocol/verification.md §2.
//!
//! The requester rejects claims that come sooner. An honest worker can be that fast, because fuel
//! counts a warm-up for every task although it runs once. So the worker keeps the same clock.

use core::time::Duration;
use pocketmesh_types::Fuel;

/// The most slots that count, however many a worker states. Guess.
pub const SLOTS_BELIEVED_MAX: u16 = 64;
/// The fuel that no slot of any machine burns in a millisecond. Vector kernels burn up to 40
/// million on the fastest that was measured.
const FUEL_PER_MS_MAX: u128 = 250_000_000;
/// By growing its memory, a task can burn fuel in almost no time: one unit for this many bytes of
/// its memory limit.
const BYTES_PER_INSTANT_FUEL: u64 = 2;

/// Adds up the fuel of one lease.
#[derive(Debug, Clone, Default)]
pub struct FuelClock {
    fuel: u128,
}

impl FuelClock {
    /// Counts a task. `memory` is its limit, in bytes.
    pub fn add(&mut self, fuel: Fuel, memory: u64) {
        self.fuel += u128::from(fuel.0.saturating_sub(memory / BYTES_PER_INSTANT_FUEL));
    }

    /// How long this number of slots needs at least, rounded down to a millisecond.
    pub fn least_time(&self, slots: u16) -> Duration {
        let slots = u128::from(slots.clamp(1, SLOTS_BELIEVED_MAX));
        let millis = self.fuel / (FUEL_PER_MS_MAX * slots);
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }
}
