//! What the binary needs from the operating system: memory, a start at boot, and copies of itself.
//!
//! These modules know neither the command line nor jobs.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod allocator;
pub mod itself;
pub mod supervisor;
