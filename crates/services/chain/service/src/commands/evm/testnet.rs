//! The test chain of a testnet: serving it, and joining it with test tokens.

use super::join::{self, Source};
use crate::{args::Terms, wallet::open_in};
use pocketmesh_chain::chain::{Chain, ChainError, DEVNET};
use pocketmesh_chain::devnet::Devnet;
use pocketmesh_chain::folder::{self, Folder};
use pocketmesh_chain::wallet::{Action, WalletError};
use pocketmesh_chain::{Address, Tokens};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    ui::activity::Activity,
};
use pocketmesh_io::{Spawned, spawn, spawn_blocking};
use std::{net::SocketAddr, path::Path};
use tokio::net::TcpListener;

/// A chain that is served until this is dropped.
pub struct TestChain {
    port: u16,
    vault: Address,
    server: Spawned<()>,
}

impl TestChain {
    /// Serves the chain that is kept in this folder, or a new one.
    pub async fn start(folder: &Path, address: SocketAddr) -> Result<Self, Error> {
        let listener = TcpListener::bind(address).await.map_err(|error| {
            let port = address.port();
            Error::failed(format!(
                "the chain cannot listen on port {port}: {error}; choose others with --port"
            ))
        })?;
        let port = listener.local_addr().map_err(Error::failed)?.port();
        let folder = folder.join("chain");
        let opened = spawn_blocking(move || Devnet::lasting(&folder)).await;
        let (devnet, vault) = opened.map_err(Error::failed)?.map_err(Error::failed)?;
        let server = spawn(async {
            if let Err(error) = devnet.serve(listener).await {
                pocketmesh_cli::output::note(format!("warning: the chain has stopped: {error}"));
            }
        });
        Ok(Self {
            port,
            vault,
            server,
        })
    }

    /// The value of `join --chain` for a device that knows this machine as `host`.
    pub fn url(&self, host: &str) -> String {
        format!("http://{host}:{}/{}", self.port, self.vault)
    }
}

impl Drop for TestChain {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Joins the vault at `url`, draws test tokens, and keeps them and all earnings deposited. It can be
/// repeated.
pub fn enter(context: &Context, url: &str) -> Outcome {
    let parts = url.rsplit_once('/');
    let Some((rpc, Ok(vault))) = parts.map(|(rpc, vault)| (rpc, vault.parse())) else {
        return Err(Error::usage(
            "--chain needs the whole value that `testnet --chain` prints: http://HOST:PORT/VAULT",
        ));
    };
    let rpc = vec![rpc.to_owned()];
    // A pasted line must not put real tokens at stake.
    let chain = Chain::connect(folder::endpoints(&rpc)).map_err(Error::failed)?;
    if chain.id() != DEVNET {
        return Err(Error::usage("that is no test chain: use `chain join`"));
    }
    let terms = Terms {
        rpc,
        // Its coins are free, so any voucher is worth its gas.
        coin_price: Tokens(0),
        accept_unaudited_contracts: false,
        accept_regulated_features: false,
    };
    let mut settings = join::enter(context, Source::Vault(vault), terms)?;
    let folder = Folder::of(&context.dir);
    let activity = Activity::new(context, &[]);
    activity.show("drawing test tokens");
    match open_in(&folder).and_then(|wallet| wallet.act(Action::Faucet)) {
        // The faucet gives once a day.
        Ok(_) | Err(WalletError::Chain(ChainError::Reverted(_))) => {}
        Err(error) => return Err(Error::failed(error)),
    }
    settings.auto_deposit = true;
    folder.save_settings(&settings).map_err(Error::failed)?;
    drop(activity);
    context.note(format!(
        "this device has test tokens, which have no value. They pay for its jobs, as its earnings \
         will: see `{} wallet funds`",
        context.program
    ));
    Ok(Exit::Complete)
}
