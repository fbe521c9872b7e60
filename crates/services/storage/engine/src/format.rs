//! The bytes that every later release must read. specs/protocol/storage.md §1 and §2, and
//! for snapshots specs/protocol/backups.md §3.

pub mod block;
pub mod commit;
pub mod frames;
pub mod keep;
pub mod keys;
pub mod pack;
pub mod page;
pub mod papers;
pub mod record;

/// The version of all that keepers read. Deeds and commits state it. The encrypted part of a commit
/// has a version of its own.
pub const VERSION: u8 = 1;
