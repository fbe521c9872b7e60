//! What a daemon needs from the operating system: memory, and a start at boot.
//!
//! These modules know neither the command line nor jobs.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod allocator;
pub mod supervisor;
