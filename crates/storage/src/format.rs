//! The bytes that every later release must read. specs/storage.md §1 and §2.

pub mod block;
pub mod commit;
pub mod keys;
pub mod pack;
pub mod papers;

/// The version of all these formats. Deeds and commits state it.
pub const VERSION: u8 = 1;
