//! Measures the current and the peak memory of this process, which a hostile program must not
//! increase.

use std::fs;

/// Resident memory of this process, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resident {
    pub now: u64,
    /// The peak since [`restart_peak`].
    pub peak: u64,
}

/// The current values; `None` on systems that do not report them.
pub fn read() -> Option<Resident> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim()
            .strip_suffix(" kB")?
            .parse::<u64>()
            .ok()
            .map(|kib| kib << 10)
    };
    Some(Resident {
        now: field("VmRSS:")?,
        peak: field("VmHWM:")?,
    })
}

/// Resets the peak, on systems that allow it.
pub fn restart_peak() {
    drop(fs::write("/proc/self/clear_refs", "5"));
}

/// Makes the allocator return freed memory to the system, if it can. Then only memory in use is
/// measured, not what generating an animal left behind.
pub fn return_freed_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: this sets parameters of the allocator before there is a second thread.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 128 << 10);
    }
}

/// The peak memory of any child that has ended, in bytes.
pub fn of_children() -> u64 {
    // SAFETY: all zeros are a valid value, and the call writes only to it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    usage.ru_maxrss.unsigned_abs() << 10
}
