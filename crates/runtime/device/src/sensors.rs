//! Measures the condition of the device. specs/protocol/device.md §2.
//!
//! Any source may be missing, forbidden or stuck. Its values are then unknown, which is no error.

mod commands;
mod procfs;
mod sysfs;

pub use procfs::CpuUsage;

use crate::{Battery, Due, Readings, Rules};
use jiff::{Timestamp, tz::TimeZone};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Reads the sensors that the rules need, and no others. `last` are the previous readings. The
/// caller adds the addresses.
pub async fn read(rules: Rules, due: Due, last: Readings) -> Readings {
    let needs_battery = !rules.run_on_batteries
        || rules.battery_charge_min_pct.is_some()
        || rules.battery_max_temperature.is_some();
    let needs_clock = rules.has_hours() || rules.daily_xfer_limit.is_some();
    let (battery, is_metered, idle, utc_offset) = tokio::join!(
        only_if(needs_battery, battery(rules.sysroot.clone(), due.battery)),
        only_if(rules.need_network() && due.network, commands::is_metered()),
        only_if(!rules.run_if_user_active, commands::idle()),
        only_if(needs_clock, utc_offset()),
    );
    let from_files = tokio::task::spawn_blocking(move || read_files(&rules, last.cpu_usage));
    Readings {
        battery: battery.unwrap_or_default(),
        is_metered,
        idle,
        // One failed reading must not begin another day, with a new daily limit.
        utc_offset: utc_offset.or(last.utc_offset),
        ..from_files.await.unwrap_or_default()
    }
}

async fn only_if<T>(is_needed: bool, sensor: impl Future<Output = Option<T>>) -> Option<T> {
    if is_needed { sensor.await } else { None }
}

fn read_files(rules: &Rules, last: CpuUsage) -> Readings {
    let root = &rules.sysroot;
    let cpu_usage = rules.suspend_cpu_usage.and_then(|_| last.next(root));
    Readings {
        cpu_temperature: rules
            .cpu_max_temperature
            .and_then(|_| sysfs::cpu_temperature(root)),
        cpu_usage: cpu_usage.unwrap_or_default(),
        memory_pressure: rules
            .suspend_memory_pressure
            .and_then(|_| procfs::memory_pressure(root)),
        apps: procfs::running(root, &rules.exclusive_apps),
        ..Readings::default()
    }
}

async fn battery(root: PathBuf, may_ask_programs: bool) -> Option<Battery> {
    let from_sysfs = tokio::task::spawn_blocking(move || sysfs::battery(&root));
    let from_sysfs = from_sysfs.await.ok()?;
    if from_sysfs.is_some_and(|battery| battery.charge.is_some()) {
        return from_sysfs;
    } else if !may_ask_programs {
        return None;
    }
    // Android hides the battery in sysfs. So "no battery" is credible only outside Termux.
    match commands::battery().await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => match from_sysfs {
            None => commands::mac_battery().await,
            found => found,
        },
        from_termux => from_termux.ok(),
    }
}

async fn utc_offset() -> Option<i32> {
    let zone = match TimeZone::try_system() {
        Ok(zone) => zone,
        // Android has no /etc/localtime.
        Err(_) => TimeZone::get(commands::time_zone().await.ok()?.trim()).ok()?,
    };
    Some(zone.to_offset(Timestamp::now()).seconds())
}

/// The text of a small file, without the line break at its end.
fn text(folder: &Path, name: &str) -> Option<String> {
    let bytes = fs::read(folder.join(name)).ok()?;
    Some(String::from_utf8_lossy(&bytes).trim_end().to_owned())
}

/// The entries of a folder.
fn entries(folder: &Path) -> Option<impl Iterator<Item = PathBuf> + use<>> {
    Some(
        fs::read_dir(folder)
            .ok()?
            .flatten()
            .map(|entry| entry.path()),
    )
}

/// A percentage. Some drivers report -1 or 255 for "unknown".
fn percent(value: f64) -> Option<u8> {
    (0.0..=100.0)
        .contains(&value)
        .then_some(value.round() as u8)
}

/// A temperature in whole °C, with frost as 0. Unused sensors report impossible values.
fn celsius(value: f64) -> Option<u8> {
    (-50.0..=150.0)
        .contains(&value)
        .then_some(value.round() as u8)
}
