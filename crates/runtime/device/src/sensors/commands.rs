//! Sensors behind other programs: Termux:API on Android, D-Bus through systemd's `busctl`, and
//! `pmset` on macOS.

use super::{celsius, percent};
use crate::{Battery, Idle};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::{
    io,
    process::Stdio,
    time::{Duration, UNIX_EPOCH},
};
use tokio::{process::Command, time::timeout};

/// How long a program may take. Those of Termux take up to 7 s on some phones, and never end if the
/// app Termux:API is missing.
const PATIENCE: Duration = Duration::from_secs(10);
/// A service, an object and an interface on the system bus.
const NETWORK_MANAGER: [&str; 3] = [
    "org.freedesktop.NetworkManager",
    "/org/freedesktop/NetworkManager",
    "org.freedesktop.NetworkManager",
];
const LOGIND: [&str; 3] = [
    "org.freedesktop.login1",
    "/org/freedesktop/login1",
    "org.freedesktop.login1.Manager",
];

/// Asks Termux for the battery. Fails with `NotFound` if its commands are not installed.
pub async fn battery() -> io::Result<Battery> {
    let status = termux("termux-battery-status").await?;
    // Some versions of the app write numbers as strings, with the decimal comma of the phone's
    // language.
    let number = |key: &str| {
        let value = &status[key];
        value
            .as_f64()
            .or_else(|| value.as_str()?.replace(',', ".").parse().ok())
    };
    Ok(Battery {
        is_plugged: status["plugged"]
            .as_str()
            .map(|plugged| plugged != "UNPLUGGED"),
        charge: number("percentage").and_then(percent),
        temperature: number("temperature").and_then(celsius),
        has_stopped_charging: matches!(status["status"].as_str(), Some("FULL" | "NOT_CHARGING")),
    })
}

/// Asks macOS for the battery. Source: `show_power_sources` in Apple's `pmset.c`.
pub async fn mac_battery() -> Option<Battery> {
    let report = output(Command::new("pmset").args(["-g", "batt"])).await;
    let report = report.ok()?;
    let (_, source) = report.split_once("drawing from '")?;
    // A Mac without a battery prints no further line.
    let charge = source
        .split_whitespace()
        .find_map(|word| word.strip_suffix("%;")?.parse().ok());
    Some(Battery {
        is_plugged: Some(source.starts_with("AC Power")),
        charge: charge.and_then(percent),
        temperature: None,
        has_stopped_charging: source.contains("not charging") || source.contains("charged;"),
    })
}

/// Whether the owner pays for data on the current network.
pub async fn is_metered() -> Option<bool> {
    if let Ok(wifi) = termux("termux-wifi-connectioninfo").await {
        return match wifi["supplicant_state"].as_str()? {
            "COMPLETED" => Some(false),
            // The phone renews its keys, or moves to the next access point.
            "AUTHENTICATING" | "ASSOCIATING" | "ASSOCIATED" => None,
            "FOUR_WAY_HANDSHAKE" | "GROUP_HANDSHAKE" => None,
            _ => Some(true),
        };
    }
    // NMMetered: 0 is unknown, 1 yes, 2 no, 3 probably, 4 probably not.
    match property(NETWORK_MANAGER, "Metered").await?.as_str() {
        "1" | "3" => Some(true),
        "2" | "4" => Some(false),
        _ => None,
    }
}

/// How long all users have been idle.
pub async fn idle() -> Option<Idle> {
    let is_idle: bool = property(LOGIND, "IdleHint").await?.parse().ok()?;
    // The time of the hint's last change, in either direction.
    let changed = property(LOGIND, "IdleSinceHint").await;
    let micros: Option<u64> = changed.and_then(|micros| micros.parse().ok());
    if !is_idle {
        let has_changed = micros != Some(0);
        return Some(if has_changed {
            Idle::For(Duration::ZERO)
        } else {
            Idle::Never
        });
    }
    let since = UNIX_EPOCH + Duration::from_micros(micros?);
    Some(Idle::For(since.elapsed().unwrap_or_default()))
}

/// The name of Android's time zone.
pub async fn time_zone() -> io::Result<String> {
    output(Command::new("getprop").arg("persist.sys.timezone")).await
}

async fn termux(program: &str) -> io::Result<Value> {
    Ok(serde_json::from_str(
        &output(&mut Command::new(program)).await?,
    )?)
}

async fn property(object: [&str; 3], name: &str) -> Option<String> {
    let mut command = Command::new("busctl");
    command.arg("get-property").args(object).arg(name);
    let answer = output(&mut command).await.ok()?;
    let (_type, value) = answer.trim().split_once(' ')?;
    Some(value.to_owned())
}

/// Runs a program, and returns what it prints.
async fn output(command: &mut Command) -> io::Result<String> {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let child = command.process_group(0).spawn()?;
    let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let output = timeout(PATIENCE, child.wait_with_output()).await??;
    // The program has ended, so the system may reuse its id.
    group.0.take();
    String::from_utf8(output.stdout).map_err(io::Error::other)
}

/// Kills a process group when dropped. The Termux commands are scripts. Their stuck children would
/// pile up until Android kills the whole app.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // This fails only if all its processes have ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}
