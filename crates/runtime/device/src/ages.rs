//! How old each value is. specs/protocol/device.md §2.

use crate::{Due, Readings};
use pocketmesh_types::Instant;
use std::{net::IpAddr, time::Duration};

/// A value outlasts failed readings for this long. One call of Termux:API in ten may hang.
const KEEP: Duration = Duration::from_secs(5 * 60);
/// Work for this long neither drains nor heats a battery much.
const BATTERY_EVERY: Duration = Duration::from_secs(20);
/// Another network shows at once, in the device's addresses.
const NETWORK_EVERY: Duration = Duration::from_secs(60);

/// When each sensor has last given a value.
#[derive(Debug, Default)]
pub struct Ages {
    battery: Option<Instant>,
    network: Option<Instant>,
    idle: Option<Instant>,
    cpu_temperature: Option<Instant>,
    memory_pressure: Option<Instant>,
}

impl Ages {
    /// Fills the gaps of `new` with those values of `last` that are recent.
    pub fn complete(&mut self, now: Instant, new: Readings, last: &Readings) -> Readings {
        if new.addresses != last.addresses {
            self.network = None;
        }
        let cpu_temperature = [new.cpu_temperature, last.cpu_temperature];
        let memory_pressure = [new.memory_pressure, last.memory_pressure];
        Readings {
            battery: newest(now, &mut self.battery, [new.battery, last.battery]),
            is_metered: newest(now, &mut self.network, [new.is_metered, last.is_metered]),
            idle: newest(now, &mut self.idle, [new.idle, last.idle]),
            cpu_temperature: newest(now, &mut self.cpu_temperature, cpu_temperature),
            memory_pressure: newest(now, &mut self.memory_pressure, memory_pressure),
            ..new
        }
    }

    /// A sensor that has failed stays due.
    pub fn due(&self, now: Instant, addresses: &[IpAddr], last: &Readings) -> Due {
        let is_older = |taken: Option<Instant>, age| taken.is_none_or(|it| now.since(it) >= age);
        Due {
            battery: is_older(self.battery, BATTERY_EVERY),
            network: is_older(self.network, NETWORK_EVERY) || addresses != last.addresses,
        }
    }
}

/// The default stands for no value.
fn newest<T: Default + PartialEq>(now: Instant, taken: &mut Option<Instant>, values: [T; 2]) -> T {
    let [new, last] = values;
    if new != T::default() {
        *taken = Some(now);
        new
    } else if taken.is_some_and(|it| now.since(it) < KEEP) {
        last
    } else {
        new
    }
}
