//! Batteries and temperatures. Source: the kernel's `sysfs-class-power` and `sysfs-class-thermal`.

use super::{celsius, entries, percent, text};
use crate::Battery;
use std::path::{Path, PathBuf};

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
    // Some laptops charge over USB-C while no supply is online. So a battery's own word counts
    // before a charger that is offline.
    let is_plugged = if batteries.is_empty() || has_charger == Some(true) {
        Some(true)
    } else {
        let by_status = batteries.iter().filter_map(|battery| is_plugged(battery));
        by_status.min().or(has_charger)
    };
    let temperatures = batteries
        .iter()
        .filter_map(|battery| celsius(number(battery, "temp")? / 10.0));
    Some(Battery {
        is_plugged,
        charge: charge(&batteries),
        temperature: temperatures.max(),
        has_stopped_charging: !batteries.is_empty() && batteries.iter().all(|it| has_stopped(it)),
    })
}

/// The charge of all batteries together. A laptop with two of them empties one first.
fn charge(batteries: &[PathBuf]) -> Option<u8> {
    // Sizes can be compared only if all batteries state them in one unit.
    let sizes = ["energy_full", "charge_full"].into_iter().find_map(|name| {
        let sizes = batteries
            .iter()
            .map(|battery| number(battery, name).filter(|size| *size > 0.0));
        sizes.collect::<Option<Vec<f64>>>()
    });
    let sizes = sizes.unwrap_or_else(|| vec![1.0; batteries.len()]);
    let mut held = 0.0;
    let mut full = 0.0;
    for (battery, size) in batteries.iter().zip(sizes) {
        if let Some(charge) = number(battery, "capacity").and_then(percent) {
            held += f64::from(charge) * size;
            full += size;
        }
    }
    (full > 0.0)
        .then(|| held / full)
        .map(f64::round)
        .and_then(percent)
}

fn is_plugged(battery: &Path) -> Option<bool> {
    match text(battery, "status")?.as_str() {
        "Charging" | "Full" | "Not charging" => Some(true),
        "Discharging" => Some(false),
        _ => None,
    }
}

fn has_stopped(battery: &Path) -> bool {
    text(battery, "status").is_some_and(|it| it == "Full" || it == "Not charging")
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
