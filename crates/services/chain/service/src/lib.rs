//! Settlement in tokens on a chain. specs/protocol/settlement.md §6.
//!
//! Every build has this service, so that a backup copies the wallet. Only one with the feature `evm`
//! settles debts, has commands, and compiles `pocketmesh-chain` with its heavy libraries.

mod api;
#[cfg(feature = "evm")]
pub mod args;
mod commands;
mod daemon;
mod entries;
mod reasons;
pub mod test_tokens;
#[cfg(feature = "evm")]
mod wallet;

#[cfg(feature = "evm")]
pub use commands::evm::wallet as wallet_commands;
use pocketmesh_cli::context::Commands;
use pocketmesh_host::{Declaration, Service};

pub const DECLARATION: fn() -> Declaration = daemon::Chain::declaration;
pub const COMMANDS: &dyn Commands = &commands::ChainCommands;
