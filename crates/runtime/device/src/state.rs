//! Decides whether a device works for others. specs/protocol/device.md §3.

use crate::{Due, Idle, Readings, Reason, Rules, TimeOfDay, ages::Ages};
use pocketmesh_types::{Instant, UnixTime, mode::Mode};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// How long a reason outlasts the last reading that showed it. Each stop throws work away, so a
/// loose cable must not start tasks again and again. *Guess*.
const HOLD: Duration = Duration::from_secs(30);
/// How far a value must be back within its limit before work resumes, because the work itself
/// drains and heats the device. *Guess*.
const CHARGE_MARGIN_PERCENT: u8 = 2;
const TEMPERATURE_MARGIN_CELSIUS: u8 = 3;
/// No maker limits the charge to less. Below it, a battery that does not charge has a fault.
const CHARGE_LIMIT_MIN_PERCENT: u8 = 50;
/// A battery with a limit falls by up to this much before it charges again. *Guess*.
const CHARGE_DIP_PERCENT: u8 = 5;
/// For this long, a device expects a missing value to return.
const DOUBT: Duration = Duration::from_secs(120);
/// How often the sensors are read while the device works or is in doubt, and otherwise. *Guess*.
const READ_WORKING: Duration = Duration::from_secs(5);
const READ_IDLE: Duration = Duration::from_secs(60);
const UNKNOWN: [Reason; 2] = [Reason::NetworkUnknown, Reason::PowerUnknown];
const DAY_MINUTES: u64 = 24 * 60;

/// What a device may do now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Why it does not work for others. `None` if it does.
    pub pause: Option<Reason>,
    /// Whether the last reading no longer shows that reason, so that it will end soon.
    pub is_ending: bool,
    /// Whether it may use the network only while its owner needs it.
    pub is_offline: bool,
    /// Whether it only lacks a value, and has not done so for long. Its tasks then wait.
    pub is_in_doubt: bool,
}

/// The part of the [`State`] that must survive a restart.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    mode: Mode,
    temporary: Option<Temporary>,
    /// The local day of `traffic`, counted from 1970.
    day: u64,
    traffic: u64,
}

/// A mode that ends by the wall clock, which goes on while the device sleeps or is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Temporary {
    mode: Mode,
    until: UnixTime,
}

/// The owner's rules as a state machine.
///
/// The daemon reports [readings](Self::on_readings), [traffic](Self::on_traffic) and the owner's
/// changes, and asks for the [`verdict`](Self::verdict). The machine reads no clock and no sensor.
/// It stops work at the first bad reading, and resumes it with hysteresis.
#[derive(Debug, Default)]
pub struct State {
    rules: Rules,
    saved: Saved,
    readings: Readings,
    read_at: Instant,
    ages: Ages,
    /// Since when the rules lack a value.
    unknown_since: Option<Instant>,
    /// The charge at which the battery has last stopped charging, since it was plugged in.
    charge_limit: Option<u8>,
    /// The reasons that come from sensors, each with the last time at which a reading showed it.
    held: BTreeMap<Reason, Instant>,
}

impl State {
    /// Continues from a saved state. Report readings before asking for a verdict.
    pub fn new(saved: Saved) -> Self {
        Self {
            saved,
            ..Self::default()
        }
    }

    /// The sensors were read for these rules, which hold from now on.
    pub fn on_readings(&mut self, now: Instant, rules: &Rules, readings: Readings) {
        // An owner who relaxes a rule wants to see the effect at once.
        if self.rules != *rules {
            self.rules = rules.clone();
            self.held.clear();
            self.ages = Ages::default();
            self.unknown_since = None;
        }
        self.readings = self.ages.complete(now, readings, &self.readings);
        self.read_at = now;
        let battery = self.readings.battery;
        if battery.is_plugged != Some(true) {
            self.charge_limit = None;
        } else if battery.has_stopped_charging {
            self.charge_limit = battery.charge.filter(|&it| it >= CHARGE_LIMIT_MIN_PERCENT);
        }
        for (reason, is_shown) in self.conditions() {
            if is_shown {
                self.held.insert(reason, now);
            } else if UNKNOWN.contains(&reason) {
                self.held.remove(&reason);
            }
        }
        self.held.retain(|_, shown| now.since(*shown) < HOLD);
        let is_unknown = UNKNOWN.iter().any(|it| self.held.contains_key(it));
        self.unknown_since = is_unknown.then(|| self.unknown_since.unwrap_or(now));
    }

    /// What to read now, if anything. `addresses` are those that the device has now.
    pub fn due(
        &self,
        now: Instant,
        rules: &Rules,
        addresses: &[IpAddr],
        is_working: bool,
    ) -> Option<Due> {
        if *rules != self.rules {
            return Some(Due::ALL);
        }
        let every = if is_working || self.lacks_value_briefly() {
            READ_WORKING
        } else {
            READ_IDLE
        };
        let is_due = now.since(self.read_at) >= every || addresses != self.readings.addresses;
        is_due.then(|| self.ages.due(now, addresses, &self.readings))
    }

    fn lacks_value_briefly(&self) -> bool {
        self.unknown_since
            .is_some_and(|since| self.read_at.since(since) < DOUBT)
    }

    /// Each reason that comes from a sensor, and whether the readings show it.
    fn conditions(&self) -> [(Reason, bool); 12] {
        let Self {
            rules, readings, ..
        } = self;
        let battery = readings.battery;
        let margin = |reason, margin| {
            if self.held.contains_key(&reason) {
                margin
            } else {
                0
            }
        };
        let heat = |reason, value, limit: Option<u8>| {
            let margin = margin(reason, TEMPERATURE_MARGIN_CELSIUS);
            (
                reason,
                exceeds(value, limit.map(|limit| limit.saturating_sub(margin))),
            )
        };
        // A battery with a limit is as full as it will get.
        let full = self.charge_limit.map_or(100, |it| it - CHARGE_DIP_PERCENT);
        let charge_min = rules.battery_charge_min_pct.map(|limit| {
            limit
                .min(full)
                .saturating_add(margin(Reason::BatteryLow, CHARGE_MARGIN_PERCENT))
                .min(100)
        });
        let is_active =
            matches!(readings.idle, Some(Idle::For(idle)) if idle <= rules.idle_time_to_run.0);
        let needs_idle = !rules.run_if_user_active;
        let runs_app = readings.apps.as_ref().is_some_and(|apps| !apps.is_empty());
        let is_busy = exceeds(readings.cpu_usage.percent(), rules.suspend_cpu_usage);
        let lacks_memory = exceeds(readings.memory_pressure, rules.suspend_memory_pressure);
        let needs_wifi = rules.network_wifi_only;
        let needs_plug = !rules.run_on_batteries;
        [
            (
                Reason::Metered,
                needs_wifi && readings.is_metered == Some(true),
            ),
            (
                Reason::NetworkUnknown,
                needs_wifi && readings.is_metered.is_none(),
            ),
            heat(
                Reason::BatteryHot,
                battery.temperature,
                rules.battery_max_temperature,
            ),
            heat(
                Reason::CpuHot,
                readings.cpu_temperature,
                rules.cpu_max_temperature,
            ),
            (
                Reason::OnBattery,
                needs_plug && battery.is_plugged == Some(false),
            ),
            (
                Reason::PowerUnknown,
                needs_plug && battery.is_plugged.is_none(),
            ),
            (Reason::BatteryLow, exceeds(charge_min, battery.charge)),
            (Reason::ExclusiveApp, runs_app),
            (Reason::UserActive, needs_idle && is_active),
            (
                Reason::NeverIdle,
                needs_idle && readings.idle == Some(Idle::Never),
            ),
            (Reason::CpuBusy, is_busy),
            (Reason::MemoryPressure, lacks_memory),
        ]
    }

    /// The device has sent or received further bytes, beyond and within the home network.
    pub fn on_traffic(&mut self, wall: UnixTime, beyond: u64, at_home: u64) {
        // On mobile data, a private address is behind a VPN.
        let is_metered = self.readings.is_metered == Some(true);
        let bytes = beyond.saturating_add(if is_metered { at_home } else { 0 });
        self.saved.traffic = self.traffic(wall).saturating_add(bytes);
        self.saved.day = self.day(wall);
    }

    /// Sets the mode. After `until`, the last mode without an end holds again.
    pub fn set_mode(&mut self, mode: Mode, until: Option<UnixTime>) {
        self.saved.temporary = until.map(|until| Temporary { mode, until });
        if until.is_none() {
            self.saved.mode = mode;
        }
    }

    /// What the device may do at this time.
    pub fn verdict(&self, wall: UnixTime) -> Verdict {
        let reasons = self.reasons(wall);
        let pause = reasons.iter().copied().min();
        let shown = pause.and_then(|reason| self.held.get(&reason));
        Verdict {
            pause,
            is_ending: shown.is_some_and(|&shown| shown < self.read_at),
            is_in_doubt: pause.is_some()
                && self.lacks_value_briefly()
                && reasons.iter().all(|it| UNKNOWN.contains(it)),
            is_offline: reasons.into_iter().any(Reason::forbids_traffic),
        }
    }

    /// All reasons for which the device does not work for others at this time.
    pub fn reasons(&self, wall: UnixTime) -> Vec<Reason> {
        let mut reasons: Vec<Reason> = self.held.keys().copied().collect();
        if self.traffic_left(wall) == Some(0) {
            reasons.push(Reason::DailyLimit);
        }
        let time = TimeOfDay((self.readings.local_minutes(wall) % DAY_MINUTES) as u16);
        if !self.rules.hours_of(self.day(wall)).contain(time) {
            reasons.push(Reason::Hours);
        }
        match self.mode(wall) {
            Mode::Always => reasons.retain(|reason| reason.always_holds()),
            Mode::Auto => {}
            Mode::Never => reasons.push(Reason::Never),
            Mode::Finish => reasons.push(Reason::Finish),
        }
        reasons
    }

    /// The mode at this time.
    pub fn mode(&self, wall: UnixTime) -> Mode {
        self.temporary(wall)
            .map_or(self.saved.mode, |temporary| temporary.mode)
    }

    /// When that mode ends, if it does.
    pub fn mode_ends(&self, wall: UnixTime) -> Option<UnixTime> {
        self.temporary(wall).map(|temporary| temporary.until)
    }

    /// The bytes sent and received since local midnight.
    pub fn traffic(&self, wall: UnixTime) -> u64 {
        if self.saved.day == self.day(wall) {
            self.saved.traffic
        } else {
            0
        }
    }

    /// The bytes that remain of the daily limit, if there is one.
    pub fn traffic_left(&self, wall: UnixTime) -> Option<u64> {
        let limit = self.rules.daily_xfer_limit?;
        Some(limit.0.saturating_sub(self.traffic(wall)))
    }

    /// The rules in force.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The last readings.
    pub fn readings(&self) -> &Readings {
        &self.readings
    }

    /// What [`new`](Self::new) needs after a restart.
    pub fn saved(&self) -> Saved {
        self.saved
    }

    fn temporary(&self, wall: UnixTime) -> Option<Temporary> {
        self.saved
            .temporary
            .filter(|temporary| wall < temporary.until)
    }

    fn day(&self, wall: UnixTime) -> u64 {
        self.readings.local_minutes(wall) / DAY_MINUTES
    }
}

/// Whether both values are known, and the first is the larger one.
fn exceeds(value: Option<u8>, limit: Option<u8>) -> bool {
    value.zip(limit).is_some_and(|(value, limit)| value > limit)
}
