//! Runs the chain's driver beside the daemon, and answers the dashboard.
//! specs/protocol/chain.md §7, §9.

use super::host::Host;
use crate::entries;
use crate::{
    api::ChainStatus,
    wallet::{EVENTS_WITHIN, open_in},
};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_chain::driver::Driver;
use pocketmesh_chain::events::Events;
use pocketmesh_chain::folder::{Folder, FolderError};
use pocketmesh_chain::unix_seconds;
use pocketmesh_chain::wallet::{Wallet, WalletError, history::Movement};
use pocketmesh_host::Context;
use pocketmesh_io::{spawn, spawn_blocking};
use pocketmesh_types::PeerId;
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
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

/// A sender, and its bytes.
type Message = (PeerId, Vec<u8>);

/// Settles a daemon's debts. It notices when the owner joins a chain.
pub struct Settlement {
    folder: Folder,
    waiting: Mutex<Vec<Message>>,
    status: Mutex<Option<ChainStatus>>,
}

impl Settlement {
    pub fn start(context: Context) -> Arc<Self> {
        let settlement = Arc::new(Self {
            folder: Folder::around(&context.path(entries::FILES)),
            waiting: Mutex::default(),
            status: Mutex::default(),
        });
        let this = Arc::clone(&settlement);
        let runtime = Handle::current();
        // Its own thread, because an endpoint may take many seconds.
        spawn_blocking(move || runtime.block_on(this.run(Host(context))));
        settlement
    }

    /// Takes the message of a peer, or drops it.
    pub fn on_message(&self, from: PeerId, bytes: Vec<u8>) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let of_peer = waiting.iter().filter(|(peer, _)| *peer == from).count();
        if waiting.len() < WAITING_MAX && of_peer < WAITING_PER_PEER_MAX {
            waiting.push((from, bytes));
        }
    }

    /// `None` if this peer has joined no chain.
    pub fn status(&self) -> Option<ChainStatus> {
        let status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        status.clone()
    }

    /// The peers whose vouchers this one cashes as their tower. It blocks.
    pub fn watched(&self) -> Vec<PeerId> {
        let settings = self.folder.settings();
        settings.map(|it| it.watch_for).unwrap_or_default()
    }

    /// It blocks, like [`act`](Self::act).
    pub fn view(&self, name: &str) -> Answer<Option<Value>> {
        let settings = match self.folder.settings() {
            Err(FolderError::NotJoined) => return Ok(None),
            settings => settings.map_err(failure)?,
        };
        let wallet = || open_in(&self.folder).map_err(failure);
        let view = match name {
            "about" => Ok(json!({
                "chain_id": settings.chain_id,
                "vault": settings.contracts.vault,
                "explorer": settings.explorer(),
            })),
            "funds" => to_json(wallet()?.funds()),
            "history" => with_events(&wallet()?, history),
            "packages" => with_events(&wallet()?, Wallet::packages),
            "referral" => with_events(&wallet()?, Wallet::referral),
            "auctions" => with_events(&wallet()?, Wallet::auctions),
            "report" => with_events(&wallet()?, Wallet::report),
            _ => Err(Failure::new(Code::NotFound, "the chain has no such view")),
        };
        view.map(Some)
    }

    pub fn act(&self, action: Value) -> Answer<Value> {
        let invalid = |error: serde_json::Error| Failure::new(Code::Invalid, error.to_string());
        let action = serde_json::from_value(action).map_err(invalid)?;
        to_json(open_in(&self.folder).map_err(failure)?.act(action))
    }

    /// Runs rounds until the daemon stops.
    async fn run(&self, daemon: Host) -> Option<()> {
        let mut driver = None;
        let mut warned = String::new();
        loop {
            // This thread outlives the runtime, whose end cancels a task but makes a timer panic.
            spawn(tokio::time::sleep(ROUND)).await.ok()?;
            let status = match self.driver(&mut driver) {
                Ok(driver) => {
                    // The first round may wait long for an endpoint.
                    self.publish(Some(status_of(driver)));
                    self.round(driver, &daemon).await?;
                    Some(status_of(driver))
                }
                Err(WalletError::Folder(FolderError::NotJoined)) => None,
                Err(error) => {
                    daemon.report(BTreeMap::new()).await?;
                    Some(ChainStatus {
                        problem: Some(error.to_string()),
                        ..ChainStatus::default()
                    })
                }
            };
            let problem = status.as_ref().and_then(|status| status.problem.clone());
            self.publish(status);
            if let Some(problem) = problem.filter(|problem| *problem != warned) {
                tracing::warn!("settlement on the chain is held up: {problem}");
                warned = problem;
            }
        }
    }

    fn publish(&self, status: Option<ChainStatus>) {
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) = status;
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

    /// Returns `None` once the daemon has stopped.
    async fn round(&self, driver: &mut Driver, daemon: &Host) -> Option<()> {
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
        daemon.report(round.backings).await
    }
}

fn status_of(driver: &Driver) -> ChainStatus {
    let summary = driver.summary();
    ChainStatus {
        chain_id: Some(driver.settings().chain_id),
        vault: Some(driver.settings().contracts.vault.to_string()),
        block: summary.block,
        deposited: summary.block.map(|_| summary.deposited.to_string()),
        vouchers: summary.vouchers as u64,
        problem: summary.problem,
    }
}

fn with_events<T: Serialize, E: Into<WalletError>>(
    wallet: &Wallet,
    view: impl FnOnce(&Wallet, &Events) -> Result<T, E>,
) -> Answer<Value> {
    to_json(view(wallet, &wallet.events(EVENTS_WITHIN, drop)))
}

/// The newest movements first. A list could not say that it is incomplete, so then this fails.
fn history(wallet: &Wallet, events: &Events) -> Result<Vec<Movement>, WalletError> {
    if let Some(missing) = events.missing() {
        return Err(WalletError::MissingEvents(missing));
    }
    let movements = wallet.history(events).into_iter();
    Ok(movements.rev().take(HISTORY_MAX).collect())
}

fn to_json(view: Result<impl Serialize, impl Into<WalletError>>) -> Answer<Value> {
    serde_json::to_value(view.map_err(failure)?).map_err(Failure::internal)
}

fn failure(error: impl Into<WalletError>) -> Failure {
    use pocketmesh_chain::chain::ChainError::{Disagree, Endpoint, NotFinal, TooSlow};
    let error = error.into();
    let code = match error {
        WalletError::Chain(Endpoint(..) | Disagree(_) | NotFinal(_) | TooSlow)
        | WalletError::MissingEvents(_) => Code::Unreachable,
        WalletError::Folder(FolderError::Io { .. } | FolderError::Damaged(_)) => Code::Internal,
        _ => Code::Invalid,
    };
    Failure::new(code, error.to_string())
}
