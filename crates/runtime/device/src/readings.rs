//! What the sensors have measured.

use crate::sensors::CpuUsage;
use pocketmesh_types::UnixTime;
use serde::{Deserialize, Serialize};
use std::{net::IpAddr, time::Duration};

/// The condition of a device. A value is `None` if it is unknown, or if no rule asks for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Readings {
    pub battery: Battery,
    /// The hottest thermal zone, in °C.
    pub cpu_temperature: Option<u8>,
    pub is_metered: Option<bool>,
    /// This device's addresses on its default routes. They change with the network.
    pub addresses: Vec<IpAddr>,
    pub idle: Option<Idle>,
    pub cpu_usage: CpuUsage,
    /// The share of the last ten seconds in which a program waited for memory, in percent.
    pub memory_pressure: Option<u8>,
    /// Those of `exclusive_apps` that run.
    pub apps: Option<Vec<String>>,
    /// The seconds by which local time is ahead of UTC.
    pub utc_offset: Option<i32>,
}

/// What the desktop says about its users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Idle {
    /// They have been away for this long. Zero while somebody uses it.
    For(Duration),
    /// It has never called itself idle. Either they have not left since the login, or this desktop
    /// does not report that.
    Never,
}

/// The power supply of a device. An unknown value is `None`, never zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Battery {
    /// A device without a battery is plugged in.
    pub is_plugged: Option<bool>,
    /// In percent.
    pub charge: Option<u8>,
    /// In °C.
    pub temperature: Option<u8>,
    /// Whether it says that it is full, or that it does not charge although it could.
    pub has_stopped_charging: bool,
}

/// Which of the sensors behind other programs are to be asked. Each call costs a phone a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Due {
    pub battery: bool,
    pub network: bool,
}

impl Due {
    pub const ALL: Self = Self {
        battery: true,
        network: true,
    };
}

impl Readings {
    /// The minutes since 1970 on the local clock, or in UTC if the time zone is unknown.
    pub fn local_minutes(&self, wall: UnixTime) -> u64 {
        (wall.0 / 1000).saturating_add_signed(self.utc_offset.unwrap_or(0).into()) / 60
    }
}
