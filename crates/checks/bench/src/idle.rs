//! What daemons use while they have nothing to do.

use crate::meter::{cpu_s, status_field};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Watches daemons for `time`, and returns the figures of the average one.
///
/// They must have the network `interface` to themselves. Its counters include all headers. Loopback
/// counts a packet twice, which is right: one daemon sends it, and one receives it.
pub async fn measure(pids: &[u32], interface: &str, time: Duration) -> Result<Value> {
    // A peer that has just joined looks for others more often.
    sleep(time / 4).await;
    let before = Counters::read(pids, interface)?;
    let started = Instant::now();
    sleep(time).await;
    let after = Counters::read(pids, interface)?;
    let s = started.elapsed().as_secs_f64();
    let daemons = pids.len() as f64;
    let daemon_s = s * daemons;
    Ok(json!({
        "s": s,
        "rss_MiB": after.rss_kib / 1024.0 / daemons,
        "anonymous_MiB": after.anonymous_kib / 1024.0 / daemons,
        "cpu_percent": (after.cpu_s - before.cpu_s) / daemon_s * 100.0,
        "wake_ups_per_s": (after.wake_ups - before.wake_ups) / daemon_s,
        "MB_per_h": (after.bytes - before.bytes) / daemon_s * 3600.0 / 1e6,
    }))
}

/// Sums over all daemons.
#[derive(Default)]
struct Counters {
    rss_kib: f64,
    anonymous_kib: f64,
    cpu_s: f64,
    /// Without those of threads that have ended.
    wake_ups: f64,
    bytes: f64,
}

impl Counters {
    fn read(pids: &[u32], interface: &str) -> Result<Self> {
        let bytes = pids.first().and_then(|&pid| traffic(pid, interface));
        let mut sums = Self {
            bytes: bytes.with_context(|| format!("cannot read the counters of {interface}"))?,
            ..Self::default()
        };
        for &pid in pids {
            let process = format!("/proc/{pid}");
            sums.rss_kib += status_field(&process, "VmRSS:")?;
            sums.anonymous_kib += status_field(&process, "RssAnon:")?;
            sums.cpu_s += cpu_s(pid)?;
            for thread in fs::read_dir(format!("{process}/task"))? {
                sums.wake_ups +=
                    status_field(thread?.path(), "voluntary_ctxt_switches:").unwrap_or(0.0);
            }
        }
        Ok(sums)
    }
}

/// The bytes that an interface in the network namespace of a process has received and sent.
fn traffic(pid: u32, interface: &str) -> Option<f64> {
    let table = fs::read_to_string(format!("/proc/{pid}/net/dev")).ok()?;
    let name = format!("{interface}:");
    let row = table
        .lines()
        .find_map(|line| line.trim().strip_prefix(&name))?;
    // Each direction has eight columns, and the first counts bytes.
    row.split_whitespace()
        .step_by(8)
        .map(|bytes| bytes.parse::<f64>().ok())
        .sum()
}
