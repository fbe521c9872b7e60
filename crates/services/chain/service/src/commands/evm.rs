//! The commands for a chain. They talk to its endpoints themselves, and need no daemon.

mod access;
mod join;
mod roles;
pub mod testnet;
pub mod wallet;

use crate::args::{Chain, Command, Economy};
use pocketmesh_cli::{
    context::{Context, on_disk},
    outcome::Outcome,
};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Command) -> Outcome {
    if let Command::Chain(Chain::Devnet { port, limits }) = command {
        return join::devnet(context, port, limits).await;
    }
    on_disk(context, move |context| match command {
        Command::Chain(command) => join::dispatch(context, command),
        Command::Invest(command) => roles::invest(context, command),
        Command::Refer(command) => roles::refer(context, command),
        Command::Positions(command) => roles::positions(context, command),
        Command::Economy(Economy::Report) => roles::report(context),
    })
    .await
}
