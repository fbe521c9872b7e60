//! `chain`: starts a devnet, deploys contracts, and joins a vault.

use super::access::show;
use crate::args::{self, DevnetLimits, Terms};
use pocketmesh_chain::chain::{Chain, ChainError, DEVNET, MAINNET};
use pocketmesh_chain::contracts::Contracts;
use pocketmesh_chain::devnet::{Devnet, Limits};
use pocketmesh_chain::folder::{self, Folder, FolderError, Settings};
use pocketmesh_chain::key::PaymentKey;
use pocketmesh_chain::{Address, Tokens};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    system::wait,
    ui::activity::Activity,
};
use serde_json::json;
use std::{net::Ipv4Addr, sync::Arc};
use tokio::net::TcpListener;

/// Runs a devnet until it is stopped.
pub async fn devnet(context: &Context, port: u16, limits: DevnetLimits) -> Outcome {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(|error| {
            Error::failed(format!(
                "cannot listen on port {port}: {error}; choose another with --port"
            ))
        })?;
    let url = format!("http://{}", listener.local_addr().map_err(Error::failed)?);
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let devnet = Arc::new(Devnet::new(DEVNET));
    let treasury = PaymentKey::generate().map_err(Error::failed)?;
    let deployed = Chain::new(DEVNET, vec![devnet.clone()]).and_then(|chain| {
        chain.fund(treasury.address())?;
        Contracts::deploy(&chain, &treasury, treasury.address())
    });
    let vault = deployed.map_err(Error::failed)?.vault;
    devnet.limit(Limits {
        history: limits.history,
        range: limits.max_range,
        rate: limits.max_rate,
        no_logs: limits.no_events,
    });
    if context.json {
        pocketmesh_cli::output::json_line(&json!({ "rpc": url, "vault": vault }))?;
    } else {
        pocketmesh_cli::output::text(format!(
            "this devnet is gone when you stop it, and its tokens have no value\n\
             a data folder can join only one vault, ever, so use folders that you can spare:\n\
             pocketmesh chain join {vault} --rpc {url}"
        ))?;
    }
    tokio::select! {
        served = devnet.serve(listener) => served.map_err(Error::failed)?,
        () = interrupted => {}
    }
    Ok(Exit::Complete)
}

/// Runs one of the other commands.
pub fn dispatch(context: &Context, command: args::Chain) -> Outcome {
    let folder = Folder::of(&context.dir);
    let settings = match command {
        args::Chain::Join { vault, terms } => return join(context, Source::Vault(vault), terms),
        args::Chain::Deploy { treasury, terms } => {
            return join(context, Source::New { treasury }, terms);
        }
        args::Chain::Towers(list) => folder.settings().map(|old| Settings {
            towers: list.peers,
            ..old
        }),
        args::Chain::WatchFor(list) => folder.settings().map(|old| Settings {
            watch_for: list.peers,
            ..old
        }),
        args::Chain::Devnet { .. } => unreachable!("the caller runs a devnet"),
    };
    let settings = settings.map_err(Error::failed)?;
    let saved = folder.save_settings(&settings);
    let peers = json!({ "towers": settings.towers, "watch_for": settings.watch_for });
    show(context, saved.map(|()| peers), |_| {
        let towers = settings.towers.len();
        format!(
            "towers: {towers}; peers watched for: {}",
            settings.watch_for.len()
        )
    })
}

/// The contracts to join.
#[derive(Clone, Copy)]
pub enum Source {
    Vault(Address),
    New { treasury: Option<Address> },
}

/// Joins a vault, or changes the terms. Returns the new settings.
pub fn enter(context: &Context, source: Source, terms: Terms) -> Result<Settings, Error> {
    let seed = context.home()?.seed().map_err(Error::failed)?;
    let folder = Folder::of(&context.dir);
    let old = match folder.settings() {
        Err(FolderError::NotJoined) => None,
        settings => Some(settings.map_err(Error::failed)?),
    };
    if let (Some(old), Source::New { .. }) = (&old, source) {
        return Err(Error::failed(FolderError::OtherVault(old.domain())));
    }
    let activity = Activity::new(context, &[]);
    activity.show("asking the chain");
    let chain = Chain::connect(folder::endpoints(&terms.rpc)).map_err(Error::failed)?;
    if chain.id() == MAINNET && !terms.accept_unaudited_contracts {
        return Err(Error::usage(
            "chain 56 holds real funds, and nobody has audited the contracts: use chain 97, or \
             --accept-unaudited-contracts",
        ));
    }
    let key = folder.key().map_err(Error::failed)?;
    let settings = Settings {
        chain_id: chain.id(),
        contracts: contracts(&chain, &key, source).map_err(Error::failed)?,
        endpoints: terms.rpc,
        tokens_per_coin: terms.coin_price.share_of(Tokens::ONE).unwrap_or_default(),
        accept_regulated_features: terms.accept_regulated_features,
        auto_deposit: old.as_ref().is_some_and(|old| old.auto_deposit),
        towers: old.iter().flat_map(|old| old.towers.clone()).collect(),
        watch_for: old.iter().flat_map(|old| old.watch_for.clone()).collect(),
    };
    let checked = match source {
        Source::Vault(_) => settings.contracts.check_code(&chain),
        Source::New { .. } => Ok(()),
    };
    let doubt = match checked {
        // An owner who has joined already needs working endpoints to take the tokens out.
        Err(other @ ChainError::OtherCode(_)) if old.is_some() => Some(other),
        checked => checked.map(|()| None).map_err(Error::failed)?,
    };
    folder
        .join(seed.bytes(), &settings)
        .map_err(Error::failed)?;
    drop(activity);
    if let Some(doubt) = doubt {
        pocketmesh_cli::output::note(doubt.to_string());
    }
    Ok(settings)
}

fn join(context: &Context, source: Source, terms: Terms) -> Outcome {
    let settings = enter(context, source, terms)?;
    let folder = Folder::of(&context.dir);
    let key = folder.key().map_err(Error::failed)?;
    context.note(format!(
        "back up {}: it holds the only key to your tokens\n\
         only a vault's code can be checked: its deployer could have forged balances in it\n\
         after `wallet deposit`, peers can cash what you owe them, even older debts",
        folder.key_file().with_file_name("").display()
    ));
    let vault = settings.contracts.vault;
    let joined = json!({ "chain_id": settings.chain_id, "vault": vault, "address": key.address() });
    show(context, Ok::<_, ChainError>(joined), |_| {
        format!(
            "chain    {}\nvault    {vault}\naddress  {}",
            settings.chain_id,
            key.address()
        )
    })
}

fn contracts(chain: &Chain, key: &PaymentKey, source: Source) -> Result<Contracts, ChainError> {
    if chain.id() == DEVNET {
        chain.fund(key.address())?;
    }
    match source {
        Source::Vault(vault) => Contracts::of_vault(chain, vault),
        Source::New { treasury } => {
            Contracts::deploy(chain, key, treasury.unwrap_or(key.address()))
        }
    }
}
