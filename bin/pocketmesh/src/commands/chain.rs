//! The commands for a chain. They talk to its endpoints themselves, and need no daemon.

mod join;
pub mod plugin;
mod price;
mod roles;
pub mod testnet;
pub mod wallet;

use crate::cli::chain::{Chain, Command, Economy, Price};
use pocketmesh_chain::events::Events;
use pocketmesh_chain::folder::Folder;
use pocketmesh_chain::wallet::{Action, Wallet, WalletError};
use pocketmesh_cli::{
    context::{Context, on_disk},
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_types::UnixTime;
use serde::Serialize;
use std::time::Duration;

/// The time for reading events, where they only add a figure to a list or a page waits for them.
const EVENTS_WITHIN: Duration = Duration::from_secs(10);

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
        Command::Price(Price::Index { token_usd }) => price::index(context, token_usd),
    })
    .await
}

fn open_in(folder: &Folder) -> Result<Wallet, WalletError> {
    let settings = folder.settings()?;
    let chain = settings.chain()?;
    Wallet::open(folder, settings, chain)
}

fn open(context: &Context) -> Result<Wallet, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("reading the chain");
    open_in(&Folder::of(&context.dir)).map_err(Error::failed)
}

fn events(context: &Context, wallet: &Wallet, within: Duration) -> Events {
    let activity = Activity::new(context, &[]);
    activity.show("reading events");
    wallet.events(within, |block| {
        activity.show(format!("reading events, at block {block}"));
    })
}

/// Carries out an action, and prints its transactions.
fn act(context: &Context, wallet: Wallet, action: Action) -> Outcome {
    let explorer = wallet.settings().explorer();
    let activity = Activity::new(context, &[]);
    activity.show("waiting until the transactions are final");
    let done = wallet.act(action);
    drop(activity);
    show(context, done, |done| {
        let lines = done.transactions.iter().map(|hash| match explorer {
            Some(site) => format!("\n{site}/tx/{hash}"),
            None => format!("\ntransaction {hash}"),
        });
        done.text.clone() + &lines.collect::<String>()
    })
}

/// Prints a view as JSON, or as its text.
fn show<T: Serialize>(
    context: &Context,
    view: Result<T, impl std::fmt::Display>,
    text: impl FnOnce(&T) -> String,
) -> Outcome {
    let view = view.map_err(Error::failed)?;
    if context.json {
        output::json(&view)?;
    } else {
        output::page(text(&view).trim_end())?;
    }
    Ok(Exit::Complete)
}

/// A time of the chain, for people.
fn utc(seconds: u64) -> String {
    quantity::utc(UnixTime(seconds.saturating_mul(1_000))) + " UTC"
}
