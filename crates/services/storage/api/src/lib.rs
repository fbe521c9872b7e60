//! The requests of storage and their types. specs/protocol/api.md.
//!
//! They are a crate of their own, because `pocketmesh-backup` and the service both use them.

pub mod backup;
pub mod keeping;
pub mod snapshot;
pub mod storage;
