//! Where a chain plugs into the daemon. specs/settlement.md §6.
//!
//! This crate knows nothing about any chain. So the heavy libraries for one stay out of the default
//! build, and turning them on recompiles only the command line.

use super::StreamHandler;
use crate::control::ask;
use crate::driver::{Driver, Request};
use futures::{AsyncReadExt, AsyncWriteExt};
use pocketmesh_api::{Answer, chain::ChainStatus};
use pocketmesh_ledger::driver::{Backing, Dealings};
use pocketmesh_network::{Handle, Stream};
use pocketmesh_types::PeerId;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};

/// The name of the streams. Each carries one message, in one direction.
const PROTOCOL: &str = "chain/1";
/// The longest message. A voucher takes some 500 bytes.
const MESSAGE_BYTES_MAX: u64 = 2 << 10;
/// The time for sending or receiving one.
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// The most messages that are being received, from all peers and from one.
const RECEIVING_MAX: usize = 256;
const RECEIVING_PER_PEER_MAX: usize = 16;

/// Settles a daemon's debts on a chain.
pub trait Plugin: Send + Sync {
    /// The daemon has started. This must not block.
    fn start(&self, daemon: Daemon);
    /// Takes the message of a peer, or drops it. This must not block.
    fn on_message(&self, from: PeerId, bytes: Vec<u8>);
    /// `None` if this peer has joined no chain. This must not block.
    fn status(&self) -> Option<ChainStatus>;
    /// Answers [`GET_CHAIN_VIEW`](pocketmesh_api::chain::GET_CHAIN_VIEW). It may block.
    fn view(&self, name: &str) -> Answer<Option<Value>>;
    /// Answers [`ACT_ON_CHAIN`](pocketmesh_api::chain::ACT_ON_CHAIN). It may block.
    fn act(&self, action: Value) -> Answer<Value>;
}

/// The daemon, as its plugin sees it. Each call returns `None` once the daemon has stopped.
pub struct Daemon {
    pub(crate) requests: mpsc::Sender<Request>,
    pub(crate) network: Handle,
}

impl Daemon {
    /// The peers that are connected.
    pub async fn connected(&self) -> Option<BTreeSet<PeerId>> {
        ask(&self.requests, |driver| {
            driver.peer().peers().copied().collect()
        })
        .await
    }

    /// The accounts with these peers. They include only payments that are on disk.
    pub async fn dealings(&self, peers: Vec<PeerId>) -> Option<BTreeMap<PeerId, Dealings>> {
        let question = move |driver: &Driver| {
            let accounts = driver.peer().settlement().accounts();
            peers
                .into_iter()
                .map(|peer| (peer, accounts.dealings(&peer)))
                .collect()
        };
        ask(&self.requests, question).await
    }

    /// Tells the protocol what the chain says.
    pub async fn report(&self, backings: BTreeMap<PeerId, Backing>) -> Option<()> {
        self.requests.send(Request::Backings(backings)).await.ok()
    }

    /// Sends a message in the background. Nobody learns whether it arrives.
    pub fn send(&self, to: PeerId, bytes: Vec<u8>) {
        let network = self.network.clone();
        tokio::spawn(timeout(MESSAGE_WITHIN, async move {
            let mut stream = network.open(to, PROTOCOL).await.ok()?;
            stream.write_all(&bytes).await.ok()?;
            stream.close().await.ok()
        }));
    }
}

/// Reads messages from streams, and passes them to the plugin.
pub(crate) struct Inbox {
    plugin: Arc<dyn Plugin>,
    receiving: Vec<(PeerId, JoinHandle<()>)>,
}

impl Inbox {
    pub(crate) fn new(plugin: Arc<dyn Plugin>) -> Self {
        let receiving = Vec::new();
        Self { plugin, receiving }
    }
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        PROTOCOL
    }

    /// Drops the stream if too many are open. Whatever matters is sent again.
    fn accept(&mut self, from: PeerId, stream: Stream) {
        self.receiving.retain(|(_, task)| !task.is_finished());
        let of_peer = self.receiving.iter().filter(|(peer, _)| *peer == from);
        if of_peer.count() == RECEIVING_PER_PEER_MAX || self.receiving.len() == RECEIVING_MAX {
            return;
        }
        let plugin = Arc::clone(&self.plugin);
        let task = tokio::spawn(async move {
            let mut stream = stream.take(MESSAGE_BYTES_MAX);
            let mut bytes = Vec::new();
            if let Ok(Ok(_)) = timeout(MESSAGE_WITHIN, stream.read_to_end(&mut bytes)).await {
                plugin.on_message(from, bytes);
            }
        });
        self.receiving.push((from, task));
    }
}
