//! How a command reads the chain, acts on it, and prints the result.

use crate::wallet::open_in;
use pocketmesh_chain::events::Events;
use pocketmesh_chain::folder::Folder;
use pocketmesh_chain::wallet::{Action, Wallet};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_types::UnixTime;
use serde::Serialize;
use std::time::Duration;

pub fn open(context: &Context) -> Result<Wallet, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("reading the chain");
    open_in(&Folder::of(&context.dir)).map_err(Error::failed)
}

pub fn events(context: &Context, wallet: &Wallet, within: Duration) -> Events {
    let activity = Activity::new(context, &[]);
    activity.show("reading events");
    wallet.events(within, |block| {
        activity.show(format!("reading events, at block {block}"));
    })
}

/// Carries out an action, and prints its transactions.
pub fn act(context: &Context, wallet: Wallet, action: Action) -> Outcome {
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
pub fn show<T: Serialize>(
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
pub fn utc(seconds: u64) -> String {
    quantity::utc(UnixTime(seconds.saturating_mul(1_000))) + " UTC"
}
