//! What commands need from the operating system: files, signals, memory, and a start at boot.
//!
//! These modules know neither the command line nor jobs.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod allocator;
pub mod fresh_folder;
pub mod supervisor;
pub mod wait;
pub mod whole_file;
