//! Settings that suit a kind of device: `init --profile`. specs/protocol/device.md §7.
//!
//! A profile only writes ordinary settings into `config.toml`. The daemon does not know of it.

use crate::config::{OwnJobs, Provide};
use pocketmesh_types::limits;
use serde::Serialize;
use std::str::FromStr;

/// A kind of device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    Phone,
    Laptop,
    Desktop,
    Server,
}

/// One setting of a profile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Setting {
    /// With its section, such as `rules.run_on_batteries`.
    pub key: &'static str,
    /// As TOML.
    pub value: String,
    /// What it means for the owner.
    pub meaning: &'static str,
}

impl FromStr for Profile {
    type Err = &'static str;
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "phone" => Ok(Self::Phone),
            "laptop" => Ok(Self::Laptop),
            "desktop" => Ok(Self::Desktop),
            "server" => Ok(Self::Server),
            _ => Err("write phone, laptop, desktop or server"),
        }
    }
}

impl Profile {
    /// What this profile sets.
    pub fn settings(self) -> Vec<Setting> {
        let portable = [
            set("rules.run_on_batteries", false, "only when plugged in"),
            set("rules.network_wifi_only", true, "never on mobile data"),
            set("provide.relay", false, "relays nothing for others"),
        ];
        let personal = [
            set(
                "rules.suspend_cpu_usage",
                25,
                "not while you need the processor",
            ),
            set(
                "rules.suspend_memory_pressure",
                10,
                "not while memory is short",
            ),
            set(
                "rules.cpu_max_temperature",
                90,
                "not while the processor is hot",
            ),
        ];
        let phone = [
            set(
                "rules.battery_charge_min_pct",
                90,
                "the battery charges first",
            ),
            set(
                "rules.battery_max_temperature",
                40,
                "not while the battery is warm",
            ),
            set(
                "rules.daily_xfer_limit",
                "\"1 GiB\"",
                "up to 1 GiB of data in a day",
            ),
            set(
                "provide.cores",
                Provide::default().cores(),
                "half of the cores for others",
            ),
            set("jobs.cores", 1, "one task of yours at a time"),
            set("provide.memory", phone_memory(), "at most 1 GiB of memory"),
            // Jobs ask for this limit by default. With less, the phone would bid for hardly any.
            set(
                "provide.max_task_time",
                "\"10m\"",
                "no long tasks of strangers",
            ),
            set("storage.quota", "\"2 GiB\"", "up to 2 GiB of disk"),
            set("frugal", true, "few connections, to save power"),
        ];
        match self {
            Self::Phone => portable.into_iter().chain(phone).collect(),
            Self::Laptop => portable.into_iter().chain(personal).collect(),
            Self::Desktop => personal.into(),
            Self::Server => vec![
                set(
                    "provide.cores",
                    server_cores(),
                    "all cores that have enough memory",
                ),
                set("provide.max_task_time", "\"1h\"", "long tasks too"),
                set("storage.quota", "\"100 GiB\"", "up to 100 GiB of disk"),
            ],
        }
    }
}

/// The usual share, up to 1 GiB: Android kills the largest background apps first. *Guess*.
fn phone_memory() -> String {
    let mebibytes = Provide::default().memory().min(1 << 30) >> 20;
    format!("\"{mebibytes} MiB\"")
}

/// All cores, unless a task would then get less memory than jobs ask for by default.
fn server_cores() -> u64 {
    let fitting = Provide::default().memory() / limits::DEFAULT_TASK_MEMORY_BYTES;
    fitting.clamp(1, OwnJobs::default().cores().into())
}

fn set(key: &'static str, value: impl ToString, meaning: &'static str) -> Setting {
    Setting {
        key,
        value: value.to_string(),
        meaning,
    }
}
