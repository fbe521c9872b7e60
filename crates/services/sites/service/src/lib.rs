//! Sites, and the edges that serve them. specs/protocol/sites.md.
//!
//! `pocketmesh-sites` moves the bytes, and a machine in `pocketmesh-protocol` hires and pays edges.

mod api;
mod args;
mod commands;
mod daemon;
mod entries;
mod reasons;
mod settings;

use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Sites::declaration;
pub const COMMANDS: &dyn Commands = &commands::SiteCommands;
