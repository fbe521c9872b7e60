//! The bytes that every later release must read. specs/protocol/storage.md §1 and §2.

pub mod block;
pub mod commit;
pub mod frames;
pub mod keys;
pub mod pack;
pub mod papers;

/// The version of all that keepers read. Deeds and commits state it. The encrypted part of a commit
/// has a version of its own.
pub const VERSION: u8 = 1;
