//! Exits and proxies: the internet through another peer. specs/protocol/exit.md.
//!
//! `pocketmesh-exit` moves the bytes, and a machine in `pocketmesh-protocol` bills them.

mod api;
mod args;
mod commands;
mod consent;
mod daemon;
mod entries;
mod plan;
mod reasons;
mod settings;

use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Exits::declaration;
pub const COMMANDS: &dyn Commands = &commands::ExitCommands;
