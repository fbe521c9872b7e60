//! Durable storage: the journal, which a restart must not lose, and the index, which can be
//! rebuilt.
//!
//! The [`Journal`] is the source of truth for the state of jobs and for all credit. It
//! acknowledges a record only after syncing it. The [`Index`] is a sled database with data derived
//! from the journal or from the network, and may be lost at any time. Both live in one data folder,
//! which a [`FolderLock`] reserves for one daemon. [`batches`] writes the results of jobs beside
//! them. This crate does not know what a record means.

pub mod batches;
mod folder_lock;
pub mod index;
pub mod journal;
mod log_file;
mod reserve;

pub use folder_lock::{FolderLock, LockError};
pub use index::Index;
pub use journal::Journal;
pub use log_file::LogFile;
pub use reserve::{Capacity, Reserve, is_disk_full};
