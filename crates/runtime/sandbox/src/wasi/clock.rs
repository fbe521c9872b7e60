//! Virtual time: each unit of fuel takes one nanosecond, and sleeping moves the clock without
//! waiting.

use super::MODULE;
use super::errno::Errno;
use super::guest::{CallResult, Guest, call};
use super::host::Host;
use pocketmesh_types::UnixTime;
use std::time::Duration;
use wasmtime::{Caller, Linker};

const NANOS_PER_MILLI: u64 = 1_000_000;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "clock_res_get",
        |caller: Caller<'_, Host>, clock: u32, resolution: u32| {
            call(caller, |guest| {
                Clock::from_id(clock)?;
                guest.write_u64(resolution, 1)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "clock_time_get",
        |caller: Caller<'_, Host>, clock: u32, _precision: u64, time: u32| {
            call(caller, |guest| {
                let clock = Clock::from_id(clock)?;
                let now = clock.now(guest)?;
                guest.host().clocks.is_monotonic_read |= clock == Clock::Monotonic;
                guest.write_u64(time, now)
            })
        },
    )?;
    Ok(())
}

/// A clock that the program can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    Real,
    Monotonic,
    /// The processor time of the process, or of its thread.
    Processor,
}

impl Clock {
    pub(super) fn from_id(id: u32) -> CallResult<Self> {
        match id {
            0 => Ok(Self::Real),
            1 => Ok(Self::Monotonic),
            2 | 3 => Ok(Self::Processor),
            _ => Err(Errno::Inval.into()),
        }
    }

    /// The current time in nanoseconds.
    pub(super) fn now(self, guest: &mut Guest<'_>) -> CallResult<u64> {
        let used = guest.fuel_used()?;
        Ok(guest.host().clocks.without_fuel(self).saturating_add(used))
    }
}

/// What the clocks of one task show besides its fuel. All times are in nanoseconds.
/// specs/protocol/execution.md §3.
pub(crate) struct Clocks {
    epoch: u64,
    /// Zero under the profiles before `det-4`, and in a warm-up.
    offset: u64,
    slept: u64,
    /// The sleep of the instances that have made the task's snapshot.
    slept_before: u64,
    is_monotonic_read: bool,
}

impl Clocks {
    pub(super) fn new(epoch: UnixTime, offset: Duration) -> Self {
        Self {
            epoch: epoch.0.saturating_mul(NANOS_PER_MILLI),
            offset: offset.as_nanos().try_into().unwrap_or(u64::MAX),
            slept: 0,
            slept_before: 0,
            is_monotonic_read: false,
        }
    }

    /// When the task started, since 1970.
    pub(super) fn start(&self) -> u64 {
        self.epoch.saturating_add(self.offset)
    }

    pub(super) fn sleep(&mut self, nanos: u64) {
        self.slept = self.slept.saturating_add(nanos);
    }

    /// The sleep of this instance, and of those before it.
    pub(crate) fn total_sleep(&self) -> u64 {
        self.slept_before.saturating_add(self.slept)
    }

    /// Continues after instances with this [`total_sleep`](Self::total_sleep), so that no clock is
    /// behind what they have read.
    pub(crate) fn resume(&mut self, total_sleep: u64) {
        self.slept_before = total_sleep;
    }

    fn without_fuel(&self, clock: Clock) -> u64 {
        // Earlier profiles forget the sleep of a warm-up.
        let slept = match self.offset {
            0 => self.slept,
            _ => self.total_sleep(),
        };
        // C's `clock()` subtracts the first reading of the monotonic clock, and with it the offset.
        // So a task is delayed after that reading, by up to a millisecond, as a process might be.
        let delay = self.offset / 1000 % NANOS_PER_MILLI;
        let start = match clock {
            Clock::Real => self.start(),
            Clock::Monotonic if self.is_monotonic_read => self.offset.saturating_add(delay),
            Clock::Monotonic => self.offset,
            Clock::Processor => delay,
        };
        start.saturating_add(slept)
    }
}
