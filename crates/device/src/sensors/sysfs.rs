//! Batteries and temperatures. Source: the kernel's `sysfs-class-power` and `sysfs-class-thermal`.

use super::{celsius, entries, percent, text};
use crate::Battery;
use std::path::Path;

/// The batteries of the device, taken together. `None` if the system hides them.
pub fn battery(root: &Path) -> Option<Battery> {
    let mut batteries = Vec::new();
    let mut has_charger = None;
    for supply in entries(&root.join("sys/class/power_supply"))? {
        // A wireless mouse has a battery too.
        if text(&supply, "scope").as_deref() == Some("Device") {
            continue;
        }
        if text(&supply, "type")? != "Battery" {
            has_charger = has_charger.max(number(&supply, "online").map(|online| online > 0.0));
        } else if number(&supply, "present") != Some(0.0) {
            batteries.push(supply);
        }
    }
    let values = |name| {
        batteries
            .iter()
            .filter_map(move |battery| number(battery, name))
    };
    let is_plugged = if batteries.is_empty() {
        Some(true)
    } else {
        has_charger.or_else(|| {
            batteries
                .iter()
                .filter_map(|battery| is_plugged(battery))
                .min()
        })
    };
    Some(Battery {
        is_plugged,
        charge: values("capacity").filter_map(percent).min(),
        temperature: values("temp")
            .filter_map(|tenths| celsius(tenths / 10.0))
            .max(),
    })
}

fn is_plugged(battery: &Path) -> Option<bool> {
    match text(battery, "status")?.as_str() {
        "Charging" | "Full" | "Not charging" => Some(true),
        "Discharging" => Some(false),
        _ => None,
    }
}

/// The temperature of the hottest zone. Vendors do not agree on a name for the processor's.
pub fn cpu_temperature(root: &Path) -> Option<u8> {
    entries(&root.join("sys/class/thermal"))?
        .filter_map(|zone| celsius(number(&zone, "temp")? / 1000.0))
        .max()
}

fn number(folder: &Path, name: &str) -> Option<f64> {
    text(folder, name)?.parse().ok()
}
