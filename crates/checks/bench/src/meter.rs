//! What processes use of the machine, as proc(5) reports it.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

/// A stopwatch for wall time and processor time.
pub struct Meter {
    machine_cpu_s: f64,
    tree_cpu_s: f64,
    started: Instant,
}

/// What a [`Meter`] has measured.
pub struct Usage {
    pub s: f64,
    /// Of this process and all its descendants: commands, daemons and executors.
    pub cpu_s: f64,
    /// The cores that everything else kept busy, on average.
    pub others_cores: f64,
}

impl Meter {
    pub fn start() -> Result<Self> {
        Ok(Self {
            machine_cpu_s: machine_cpu_s()?,
            tree_cpu_s: tree_cpu_s()?,
            started: Instant::now(),
        })
    }

    pub fn stop(self) -> Result<Usage> {
        let s = self.started.elapsed().as_secs_f64();
        let cpu_s = tree_cpu_s()? - self.tree_cpu_s;
        let others_cores = (machine_cpu_s()? - self.machine_cpu_s - cpu_s).max(0.0) / s;
        Ok(Usage {
            s,
            cpu_s,
            others_cores,
        })
    }
}

impl Usage {
    pub fn figures(&self) -> Value {
        json!({ "s": self.s, "cpu_s": self.cpu_s, "others_cores": self.others_cores })
    }
}

struct Process {
    pid: u32,
    parent: u32,
    /// Includes the children that it has waited for.
    cpu_s: f64,
}

impl Process {
    fn read(pid: u32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name, in parentheses, may contain spaces.
        let fields: Vec<_> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        Some(Self {
            pid,
            parent: fields.get(1)?.parse().ok()?,
            // utime, stime, cutime, cstime.
            cpu_s: seconds(fields.get(11..15)?),
        })
    }
}

/// The processor time of this process, without its running children.
pub fn own_cpu_s() -> Result<f64> {
    cpu_s(std::process::id())
}

/// The same for any process.
pub fn cpu_s(pid: u32) -> Result<f64> {
    let process = Process::read(pid).with_context(|| format!("cannot read /proc/{pid}/stat"))?;
    Ok(process.cpu_s)
}

/// The executors of a killed worker must stay our descendants, or their processor time would count
/// as that of others.
#[cfg(target_os = "linux")]
pub fn keep_descendants() -> Result<()> {
    use rustix::process::{getpid, set_child_subreaper};

    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Other systems have no `/proc` either, from which the figures come.
#[cfg(not(target_os = "linux"))]
pub fn keep_descendants() -> Result<()> {
    anyhow::bail!("the benchmarks need Linux")
}

fn tree_cpu_s() -> Result<f64> {
    let all: Vec<_> = fs::read_dir("/proc")?
        .filter_map(|entry| Process::read(entry.ok()?.file_name().to_str()?.parse().ok()?))
        .collect();
    Ok(own_cpu_s()? + descendants_cpu_s(std::process::id(), &all))
}

fn descendants_cpu_s(pid: u32, all: &[Process]) -> f64 {
    let children = all.iter().filter(|process| process.parent == pid);
    children
        .map(|child| child.cpu_s + descendants_cpu_s(child.pid, all))
        .sum()
}

fn machine_cpu_s() -> Result<f64> {
    const UNREADABLE: &str = "cannot read /proc/stat; use a Linux machine that allows it";
    let stat = fs::read_to_string("/proc/stat").context(UNREADABLE)?;
    let fields: Vec<_> = stat.split_whitespace().collect();
    let &[_, user, nice, system, _idle, _iowait, irq, softirq, steal] =
        fields.first_chunk().context(UNREADABLE)?;
    Ok(seconds(&[user, nice, system, irq, softirq, steal]))
}

fn seconds(ticks: &[&str]) -> f64 {
    let sum: f64 = ticks.iter().flat_map(|field| field.parse::<f64>()).sum();
    sum / rustix::param::clock_ticks_per_second() as f64
}

/// The most resident memory that a process has ever had.
pub fn peak_rss_mib(pid: u32) -> Result<f64> {
    Ok(status_field(format!("/proc/{pid}"), "VmHWM:")? / 1024.0)
}

/// The number after `label` in the status of the process or thread with this folder in `/proc`.
pub fn status_field(folder: impl AsRef<Path>, label: &str) -> Result<f64> {
    let status = fs::read_to_string(folder.as_ref().join("status"))?;
    let mut words = status.split_whitespace().skip_while(|&word| word != label);
    Ok(words.nth(1).context("the daemon has ended")?.parse()?)
}

/// The space that a file or folder takes on disk. Files that vanish meanwhile count as empty.
pub fn disk_bytes(path: &Path) -> u64 {
    let own = path
        .symlink_metadata()
        .map_or(0, |file| file.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| disk_bytes(&entry.path())).sum::<u64>()
}
