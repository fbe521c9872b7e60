//! How much memory the device has, or the container in which this process runs.
//!
//! Source: proc_meminfo(5), cgroups(7). For cores, the standard library reads the same groups.

use std::{fs, path::Path, process::Command};

/// In bytes. `root` is the folder that holds `proc` and `sys`.
pub fn total_memory(root: &Path) -> Option<u64> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| limit(root, line));
    limits.chain(installed(root)).min()
}

fn installed(root: &Path) -> Option<u64> {
    if cfg!(target_os = "macos") {
        let mut sysctl = Command::new("/usr/sbin/sysctl");
        let answer = sysctl.args(["-n", "hw.memsize"]).output().ok()?.stdout;
        return str::from_utf8(&answer).ok()?.trim().parse().ok();
    }
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let (_, rest) = text.split_once("MemTotal:")?;
    let kibibytes: u64 = rest.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The limit of the control group in a line `NUMBER:CONTROLLERS:PATH`.
fn limit(root: &Path, line: &str) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
    let (mount, file) = match controllers {
        "" => ("sys/fs/cgroup", "memory.max"),
        "memory" => ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return None,
    };
    // The groups above bind too. And a container may have its own group mounted at the top, while
    // the line has the host's path.
    Path::new(group)
        .ancestors()
        .flat_map(|group| fs::read_to_string(root.join(mount).join(group).join(file)))
        .flat_map(|text| text.trim().parse())
        .min()
}
