//! Moves the folders of a machine into a storage and back. specs/protocol/backups.md.
//!
//! | module | subject | runs in |
//! | --- | --- | --- |
//! | [`put`] | walks a folder, sends what is new, and records a snapshot | a command |
//! | [`listing`], [`latest`], [`get`] | find stored files, and write them | a command |
//! | [`series`] | decides which snapshots belong to a folder | a command |
//! | [`serve`] | answers their requests from a locker | the daemon |
//!
//! A [`Store`] lies between the two sides. So the daemon never opens a path that a request names,
//! and neither a large tree nor a hanging mount stays with it. Nothing here prints or asks.

mod attributes;
mod contents;
pub mod download;
mod error;
pub mod get;
pub mod latest;
pub mod listing;
pub mod paths;
pub mod put;
mod report;
mod schedule;
pub mod series;
pub mod serve;
mod settings;
mod store;

pub use error::{Error, FileError, Result, Usage};
pub use pocketmesh_storage::{is_block_file, snapshots::Keep};
pub use report::{Ending, Report};
pub use schedule::Schedule;
pub use settings::Settings;
pub use store::Store;
