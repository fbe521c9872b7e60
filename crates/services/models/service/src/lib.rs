//! Named and shared models, and the OpenAI-compatible API. specs/protocol/models.md.
//!
//! `pocketmesh-models-api` has the requests. `pocketmesh-sharing` talks to other peers, and
//! `pocketmesh-openai` to the clients of other vendors.

mod args;
mod commands;
mod daemon;
mod entries;
mod port;
mod shares;

use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Models::declaration;
pub const COMMANDS: &dyn Commands = &commands::ModelCommands;
