//! Storage: the owner's encrypted files at other peers, and theirs here. specs/protocol/storage.md.
//!
//! `pocketmesh-storage` moves the bytes, and a machine in `pocketmesh-protocol` decides and pays.
//! The commands write the `schedules` and the marks of `unfinished` runs, and the daemon reads them.

mod args;
mod commands;
mod daemon;
mod entries;
mod reasons;
mod schedules;
mod settings;
mod unfinished;

pub use unfinished::BackupMark;

use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Storage::declaration;
pub const COMMANDS: &dyn Commands = &commands::StorageCommands;
