//! The section `[rules]` of `config.toml`. The names are BOINC's where it has one.
//! specs/protocol/device.md §1.

use crate::TimeOfDay;
use pocketmesh_types::{size::Size, span::Span};
use serde::Deserialize;
use std::{collections::BTreeMap, path::PathBuf, time::Duration};

/// The lowest rate limit. Below it, transfers and heartbeats would time out. *Guess*.
const RATE_MIN: Size = Size(16 << 10);

/// When a device works for others, and how hard. A rule that is `None` is off. The defaults
/// restrict nothing, and need no sensor.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Rules {
    pub run_on_batteries: bool,
    /// Holds on the charger too, so that the battery charges first.
    pub battery_charge_min_pct: Option<u8>,
    /// In °C.
    pub battery_max_temperature: Option<u8>,
    /// In °C.
    pub cpu_max_temperature: Option<u8>,
    pub run_if_user_active: bool,
    /// How long the user counts as active after the desktop has become idle.
    pub idle_time_to_run: Span,
    /// The share of all cores that other programs may use, in percent.
    pub suspend_cpu_usage: Option<u8>,
    /// The share of the time that programs may wait for memory, in percent.
    pub suspend_memory_pressure: Option<u8>,
    /// The names of programs beside which the device does not work.
    pub exclusive_apps: Vec<String>,
    /// With `end_hour`, the [`Hours`] of the days that `day_prefs` does not name.
    pub start_hour: TimeOfDay,
    pub end_hour: TimeOfDay,
    pub day_prefs: BTreeMap<Weekday, Hours>,
    /// The share of a core that each task of a stranger gets, in percent.
    pub cpu_usage_limit: u8,
    /// Whether to stay off metered networks. A cable is as good as Wi-Fi.
    pub network_wifi_only: bool,
    /// Whether uploads slow down when they delay others on the line.
    pub yield_uplink: bool,
    pub max_bytes_sec_up: Option<Size>,
    pub max_bytes_sec_down: Option<Size>,
    /// For both directions together, from one local midnight to the next, outside the home network.
    pub daily_xfer_limit: Option<Size>,
    /// The folder that holds `sys` and `proc`.
    pub sysroot: PathBuf,
}

/// A day of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Weekday {
    Mon,
    Tue,
    Wed,
    Thu,
    Fri,
    Sat,
    Sun,
}

/// The local hours of one day in which the device works. As in BOINC, equal hours mean the whole
/// day, 22 to 7 means its first seven and last two hours, and 24 to 0 means never.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hours {
    pub start_hour: TimeOfDay,
    pub end_hour: TimeOfDay,
}

impl Hours {
    pub(crate) fn contain(self, time: TimeOfDay) -> bool {
        if self.start_hour < self.end_hour {
            (self.start_hour..self.end_hour).contains(&time)
        } else {
            !(self.end_hour..self.start_hour).contains(&time)
        }
    }
}

impl Weekday {
    /// The weekday of a day, counted from 1 January 1970.
    fn of(day: u64) -> Self {
        use Weekday::{Fri, Mon, Sat, Sun, Thu, Tue, Wed};
        [Thu, Fri, Sat, Sun, Mon, Tue, Wed][(day % 7) as usize]
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            run_on_batteries: true,
            battery_charge_min_pct: None,
            battery_max_temperature: None,
            cpu_max_temperature: None,
            run_if_user_active: true,
            idle_time_to_run: Span(Duration::from_secs(180)),
            suspend_cpu_usage: None,
            suspend_memory_pressure: None,
            exclusive_apps: Vec::new(),
            start_hour: TimeOfDay::START,
            end_hour: TimeOfDay::START,
            day_prefs: BTreeMap::new(),
            cpu_usage_limit: 100,
            network_wifi_only: false,
            yield_uplink: true,
            max_bytes_sec_up: None,
            max_bytes_sec_down: None,
            daily_xfer_limit: None,
            sysroot: "/".into(),
        }
    }
}

impl Rules {
    /// Checks the range of each value. The error is a line for the owner.
    pub fn check(&self) -> Result<(), &'static str> {
        let is_bad = |share: Option<u8>| share.is_some_and(|share| !(1..=100).contains(&share));
        let is_slow = |rate: Option<Size>| rate.is_some_and(|rate| rate < RATE_MIN);
        if is_bad(Some(self.cpu_usage_limit)) {
            Err("rules.cpu_usage_limit: use 1 to 100")
        } else if self.battery_charge_min_pct > Some(100) {
            Err("rules.battery_charge_min_pct: use 0 to 100")
        } else if is_bad(self.suspend_cpu_usage) || is_bad(self.suspend_memory_pressure) {
            Err("rules.suspend_…: use 1 to 100, or remove the line")
        } else if is_slow(self.max_bytes_sec_up) || is_slow(self.max_bytes_sec_down) {
            Err("rules.max_bytes_sec_…: use at least 16 KiB, or remove the line")
        } else if self.daily_xfer_limit.is_some_and(|limit| limit.0 < 1 << 20) {
            Err("rules.daily_xfer_limit: use at least 1 MiB, or remove the line")
        } else {
            Ok(())
        }
    }

    /// Whether any rule depends on the hour.
    pub fn has_hours(&self) -> bool {
        self.start_hour != self.end_hour || !self.day_prefs.is_empty()
    }

    /// Whether any rule depends on the kind of network.
    pub fn need_network(&self) -> bool {
        self.network_wifi_only || self.daily_xfer_limit.is_some()
    }

    /// The hours of a day, counted from 1 January 1970.
    pub(crate) fn hours_of(&self, day: u64) -> Hours {
        let special = self.day_prefs.get(&Weekday::of(day));
        special.copied().unwrap_or(self.usual_hours())
    }

    fn usual_hours(&self) -> Hours {
        Hours {
            start_hour: self.start_hour,
            end_hour: self.end_hour,
        }
    }
}
