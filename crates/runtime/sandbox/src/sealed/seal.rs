//! The seals: rights that a child gives up permanently before it reads the first foreign byte.
//!
//! They overlap on purpose. No kernel has all of them, and none is free of bugs: what gets past the
//! system call filter, landlock refuses, and vice versa.
//!
//! A seal that the kernel lacks is reported but does not stop the child. The daemon's owner
//! decides, and `pocketmesh doctor` lists what is missing.

#[cfg(target_os = "linux")]
mod landlock;
#[cfg(target_os = "linux")]
mod process;
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod system_calls;

use super::request::Start;

/// The seals that the kernel has applied to a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Seal {
    /// Only the three pipes are open, whatever the daemon had open.
    pub descriptors_closed: bool,
    /// The kernel kills the child when the daemon dies.
    pub dies_with_parent: bool,
    /// There are no core dumps, and other processes of the same user cannot read its memory.
    pub undumpable: bool,
    /// The kernel limits memory, open files and core dumps, and the processor time of compilers.
    pub resource_limits: bool,
    /// It gets only processor time that no other process wants. Never set for an executor that runs
    /// the owner's tasks.
    pub idle_priority: bool,
    /// It has no capabilities, even if the daemon runs as root.
    pub no_capabilities: bool,
    /// A program that it starts could not gain rights.
    pub no_new_privileges: bool,
    /// The version of landlock in force. Every version refuses all files, 4 and later also TCP, 6
    /// and later also signals to other processes.
    pub landlock: Option<u8>,
    /// All system calls are refused except those needed to run a program. It cannot open files or
    /// sockets, nor start processes or threads.
    pub system_calls: bool,
}

impl Seal {
    /// Describes the seals that are missing; empty if all are applied.
    pub fn missing(&self) -> Vec<&'static str> {
        let seals = [
            (
                self.descriptors_closed,
                "inherited descriptors could not be closed at once (Linux 5.9 can)",
            ),
            (
                self.dies_with_parent,
                "executors are not ended by the system when the daemon is killed",
            ),
            (
                self.undumpable,
                "other programs of this user can look into the executors' memory",
            ),
            (
                self.resource_limits,
                "the system does not bound the executors' memory",
            ),
            (
                self.idle_priority,
                "executors compete with other programs for the processor",
            ),
            (
                self.no_capabilities,
                "executors keep the capabilities of the daemon: do not run it as root",
            ),
            (
                self.no_new_privileges,
                "executors could gain rights by starting another program",
            ),
            (
                self.landlock.is_some(),
                "landlock does not shut files off (Linux 5.13 can, if it is switched on)",
            ),
            (
                self.system_calls,
                "seccomp does not refuse system calls (Linux on x86-64 and ARM64 can)",
            ),
        ];
        seals
            .into_iter()
            .filter_map(|(is_on, without)| (!is_on).then_some(without))
            .collect()
    }

    /// Whether a program that breaks out of WebAssembly still cannot reach files, sockets and other
    /// processes.
    pub fn is_tight(&self) -> bool {
        self.descriptors_closed && self.no_new_privileges && self.system_calls
    }

    pub(super) fn to_bits(self) -> u64 {
        let bits = self
            .flags()
            .into_iter()
            .rev()
            .fold(0, |bits, flag| bits << 1 | u64::from(flag));
        bits | u64::from(self.landlock.unwrap_or(0)) << 32
    }

    pub(super) fn from_bits(bits: u64) -> Self {
        let bit = |number: u32| bits >> number & 1 == 1;
        Self {
            descriptors_closed: bit(0),
            dies_with_parent: bit(1),
            undumpable: bit(2),
            resource_limits: bit(3),
            idle_priority: bit(4),
            no_capabilities: bit(5),
            no_new_privileges: bit(6),
            system_calls: bit(7),
            landlock: Some((bits >> 32) as u8).filter(|version| *version > 0),
        }
    }

    fn flags(self) -> [bool; 8] {
        [
            self.descriptors_closed,
            self.dies_with_parent,
            self.undumpable,
            self.resource_limits,
            self.idle_priority,
            self.no_capabilities,
            self.no_new_privileges,
            self.system_calls,
        ]
    }
}

/// The first seals. Must run before the process starts a thread or opens anything.
#[cfg(target_os = "linux")]
pub(super) fn detach() -> Seal {
    process::detach()
}

/// Other systems have none of these seals.
#[cfg(not(target_os = "linux"))]
pub(super) fn detach() -> Seal {
    Seal::default()
}

/// Applies the seals that bind a thread and the threads it starts later. Must run before any other
/// thread starts. Afterwards no file can be opened.
#[cfg(target_os = "linux")]
pub(super) fn restrict(seal: &mut Seal, start: &Start) {
    process::restrict(seal, start);
    seal.landlock = landlock::deny_all();
}

/// Other systems have none of these seals.
#[cfg(not(target_os = "linux"))]
pub(super) fn restrict(_seal: &mut Seal, _start: &Start) {}

/// Applies the last seal to all threads at once. Afterwards no thread can be started.
pub(super) fn filter_system_calls(seal: &mut Seal) {
    #[cfg(all(
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ))]
    {
        seal.system_calls = system_calls::filter().is_ok();
    }
    #[cfg(not(all(
        target_os = "linux",
        any(target_arch = "x86_64", target_arch = "aarch64")
    )))]
    {
        seal.system_calls = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seals_survive_the_round_trip() {
        for bits in (0..8).map(|bit| 1 << bit).chain([0, 0xff, 7 << 32]) {
            assert_eq!(Seal::from_bits(bits).to_bits(), bits);
        }
    }

    #[test]
    fn missing_seals_are_described() {
        assert_eq!(Seal::default().missing().len(), 9);
        assert!(Seal::from_bits(0xff | 1 << 32).missing().is_empty());
        assert!(Seal::from_bits(0xff).missing()[0].contains("landlock"));
    }
}
