//! `bootstrap`: edits the list of bootstrap addresses.
//!
//! A running daemon makes the change itself, so that it takes effect at once. Otherwise the
//! configuration file is edited.

use crate::cli::Bootstrap;
use pocketmesh_api::peer::{ADD_BOOTSTRAP, LIST_BOOTSTRAP, REMOVE_BOOTSTRAP};
use pocketmesh_api::{self as api, ClientError, Connect};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::address;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Bootstrap) -> Outcome {
    let _lock = context.lock_settings();
    let client = context.client();
    let answer = match &command {
        Bootstrap::List => client.call(LIST_BOOTSTRAP, ()).await,
        Bootstrap::Add { address } => {
            address::check(address)?;
            client.call(ADD_BOOTSTRAP, &Connect::to(address)).await
        }
        Bootstrap::Rm { address } => client.call(REMOVE_BOOTSTRAP, &Connect::to(address)).await,
    };
    let list = match answer {
        Err(ClientError::NoDaemon(_)) => edit(context, &command)?,
        answer => answer?,
    };
    if context.json {
        output::json(&list)?;
    } else {
        let shown: Vec<_> = list
            .addresses
            .iter()
            .map(|address| pocketmesh_cli::format::terminal::one_line(address))
            .collect();
        output::text(shown.join("\n"))?;
    }
    Ok(Exit::Complete)
}

fn edit(context: &Context, command: &Bootstrap) -> Result<api::Bootstrap, Error> {
    let mut home = context.home()?;
    match command {
        Bootstrap::List => {}
        Bootstrap::Add { address } => drop(home.bootstrap_add(address)?),
        Bootstrap::Rm { address } => home.bootstrap_rm(address)?,
    }
    Ok(api::Bootstrap {
        addresses: home.config().bootstrap.clone(),
    })
}
