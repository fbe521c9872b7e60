//! Studies: statistics and learning over data that stays with its holders.
//! specs/protocol/studies.md.
//!
//! `pocketmesh-study` computes the answers, and a machine in `pocketmesh-protocol` keeps the privacy
//! budgets. Private data must not reach the blob store, so this crate does not import
//! `pocketmesh-blobs`.

mod api;
mod args;
mod commands;
mod daemon;
mod entries;
mod reasons;
mod sandbox;

use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Studies::declaration;
pub const COMMANDS: &dyn Commands = &commands::StudyCommands;
