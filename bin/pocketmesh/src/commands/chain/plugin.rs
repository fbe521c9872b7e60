//! Runs the chain's driver beside the daemon, and answers the dashboard. specs/chain.md §7, §9.

use super::open_in;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_chain::driver::Driver;
use pocketmesh_chain::folder::{Folder, FolderError};
use pocketmesh_chain::unix_seconds;
use pocketmesh_chain::wallet::WalletError;
use pocketmesh_node::chain::{Daemon, Plugin};
use pocketmesh_types::PeerId;
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::runtime::Handle;

/// The time between two rounds.
const ROUND: Duration = Duration::from_secs(1);
/// The most messages that wait for a round, from all peers and from one.
const WAITING_MAX: usize = 1_024;
const WAITING_PER_PEER_MAX: usize = 64;
/// The newest movements that the dashboard gets.
const HISTORY_MAX: usize = 200;

/// The plugin for the peer in this data folder. It notices when the owner joins a chain.
pub fn new(data_dir: &Path) -> Arc<dyn Plugin> {
    Arc::new(Settlement {
        folder: Folder::of(data_dir),
        waiting: Arc::default(),
    })
}

/// A sender, and its bytes.
type Message = (PeerId, Vec<u8>);

#[derive(Clone)]
struct Settlement {
    folder: Folder,
    waiting: Arc<Mutex<Vec<Message>>>,
}

impl Plugin for Settlement {
    fn start(&self, daemon: Daemon) {
        let this = self.clone();
        let runtime = Handle::current();
        // Its own thread, because an endpoint may take many seconds.
        tokio::task::spawn_blocking(move || runtime.block_on(this.run(daemon)));
    }

    fn on_message(&self, from: PeerId, bytes: Vec<u8>) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let of_peer = waiting.iter().filter(|(peer, _)| *peer == from).count();
        if waiting.len() < WAITING_MAX && of_peer < WAITING_PER_PEER_MAX {
            waiting.push((from, bytes));
        }
    }

    fn view(&self, name: &str) -> Answer<Option<Value>> {
        let settings = match self.folder.settings() {
            Err(FolderError::NotJoined) => return Ok(None),
            settings => settings.map_err(failure)?,
        };
        let wallet = || open_in(&self.folder, drop).map_err(failure);
        let view = match name {
            "about" => Ok(json!({
                "chain_id": settings.chain_id,
                "vault": settings.contracts.vault,
                "explorer": settings.explorer(),
            })),
            "funds" => to_json(wallet()?.funds()),
            "history" => Ok(json!(
                wallet()?
                    .history()
                    .iter()
                    .rev()
                    .take(HISTORY_MAX)
                    .collect::<Vec<_>>()
            )),
            "packages" => to_json(wallet()?.packages()),
            "referral" => to_json(wallet()?.referral()),
            "auctions" => to_json(wallet()?.auctions()),
            "report" => to_json(wallet()?.report()),
            _ => Err(Failure::new(Code::NotFound, "the chain has no such view")),
        };
        view.map(Some)
    }

    fn act(&self, action: Value) -> Answer<Value> {
        let invalid = |error: serde_json::Error| Failure::new(Code::Invalid, error.to_string());
        let action = serde_json::from_value(action).map_err(invalid)?;
        to_json(open_in(&self.folder, drop).map_err(failure)?.act(action))
    }
}

impl Settlement {
    /// Runs rounds until the daemon stops.
    async fn run(self, daemon: Daemon) -> Option<()> {
        let mut driver = None;
        let mut warned = String::new();
        loop {
            tokio::time::sleep(ROUND).await;
            let problem = match self.driver(&mut driver) {
                Ok(driver) => self.round(driver, &daemon).await?,
                Err(WalletError::Folder(FolderError::NotJoined)) => None,
                Err(error) => {
                    daemon.report(BTreeMap::new()).await?;
                    Some(error.to_string())
                }
            };
            if let Some(problem) = problem.filter(|problem| *problem != warned) {
                tracing::warn!("settlement on the chain is held up: {problem}");
                warned = problem;
            }
        }
    }

    /// The driver for the settings as they are now.
    fn driver<'a>(&self, open: &'a mut Option<Driver>) -> Result<&'a mut Driver, WalletError> {
        let settings = self.folder.settings()?;
        let driver = match open.take().filter(|driver| *driver.settings() == settings) {
            Some(driver) => driver,
            None => Driver::open(self.folder.clone(), settings.clone(), settings.chain()?)?,
        };
        Ok(open.insert(driver))
    }

    /// Returns what has gone wrong, if anything. The outer `None` says that the daemon has stopped.
    async fn round(&self, driver: &mut Driver, daemon: &Daemon) -> Option<Option<String>> {
        let now = unix_seconds();
        let waiting =
            std::mem::take(&mut *self.waiting.lock().unwrap_or_else(PoisonError::into_inner));
        for (from, bytes) in waiting {
            driver.on_message(from, &bytes, now);
        }
        let connected = daemon.connected().await?;
        let dealings = daemon.dealings(driver.peers()).await?;
        let round = driver.round(connected, &dealings, now);
        for (to, bytes) in round.messages {
            daemon.send(to, bytes);
        }
        daemon.report(round.backings).await?;
        Some(round.problem.map(|problem| problem.to_string()))
    }
}

fn to_json(view: Result<impl Serialize, impl Into<WalletError>>) -> Answer<Value> {
    serde_json::to_value(view.map_err(failure)?).map_err(Failure::internal)
}

fn failure(error: impl Into<WalletError>) -> Failure {
    use pocketmesh_chain::chain::ChainError::{Disagree, Endpoint, NotFinal};
    let error = error.into();
    let code = match error {
        WalletError::Chain(Endpoint(..) | Disagree(_) | NotFinal(_)) => Code::Unreachable,
        WalletError::Folder(FolderError::Io { .. }) => Code::Internal,
        _ => Code::Invalid,
    };
    Failure::new(code, error.to_string())
}
