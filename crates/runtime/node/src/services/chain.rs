//! Where a chain plugs into the daemon. specs/protocol/settlement.md §6.
//!
//! This crate knows nothing about any chain. So the heavy libraries for one stay out of the default
//! build, and turning them on recompiles only the command line.

pub(crate) mod entries;
mod handlers;

use futures::{
    AsyncReadExt, AsyncWriteExt, FutureExt,
    future::{self, BoxFuture},
};
use pocketmesh_api::{Answer, Api, Grant, chain::ChainStatus, reason};
use pocketmesh_home::Config;
use pocketmesh_home::services::ServiceData;
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Request, Rules, Service, StreamLimits, View,
    admission::Admitted, answers::on_disk,
};
use pocketmesh_io::spawn;
use pocketmesh_ledger::driver::{Backing, Dealings};
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::PeerId;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// The name of the streams. Each carries one message, in one direction.
const PROTOCOL: &str = "chain/1";
/// The longest message. A voucher takes some 500 bytes.
const MESSAGE_BYTES_MAX: u64 = 2 << 10;
/// The time for sending or receiving one, also behind a full queue that loses packets.
const MESSAGE_WITHIN: Duration = Duration::from_secs(20);
/// The most messages that are being received. One that is dropped is sent again if it matters.
const RECEIVING_MAX: StreamLimits = StreamLimits {
    per_peer: 16,
    total: 256,
};

/// Settles a daemon's debts on a chain.
pub trait Plugin: Send + Sync {
    /// The daemon has started. This must not block.
    fn start(&self, daemon: Daemon);
    /// Takes the message of a peer, or drops it. This must not block.
    fn on_message(&self, from: PeerId, bytes: Vec<u8>);
    /// `None` if this peer has joined no chain. This must not block.
    fn status(&self) -> Option<ChainStatus>;
    /// The peers whose vouchers this one cashes as their tower. It may block.
    fn watched(&self) -> Vec<PeerId>;
    /// Answers [`GET_CHAIN_VIEW`](pocketmesh_api::chain::GET_CHAIN_VIEW). It may block.
    fn view(&self, name: &str) -> Answer<Option<Value>>;
    /// Answers [`ACT_ON_CHAIN`](pocketmesh_api::chain::ACT_ON_CHAIN). It may block.
    fn act(&self, action: Value) -> Answer<Value>;
}

/// The daemon, as its plugin sees it. Each call returns `None` once the daemon has stopped.
pub struct Daemon(Context);

impl Daemon {
    /// The peers that are connected.
    pub async fn connected(&self) -> Option<BTreeSet<PeerId>> {
        self.0
            .event_loop
            .ask(|view| view.peer.peers().copied().collect())
            .await
            .ok()
    }

    /// The accounts with these peers. They include only payments that are on disk.
    pub async fn dealings(&self, peers: Vec<PeerId>) -> Option<BTreeMap<PeerId, Dealings>> {
        let question = move |view: View<'_>| {
            let accounts = view.peer.settlement().accounts();
            peers
                .into_iter()
                .map(|peer| (peer, accounts.dealings(&peer)))
                .collect()
        };
        self.0.event_loop.ask(question).await.ok()
    }

    /// Tells the protocol what the chain says.
    pub async fn report(&self, backings: BTreeMap<PeerId, Backing>) -> Option<()> {
        let request = Request::Input(Box::new(Input::Backings(backings)));
        self.0.event_loop.send(request).await.ok()
    }

    /// Sends a message in the background. Nobody learns whether it arrives.
    pub fn send(&self, to: PeerId, bytes: Vec<u8>) {
        let directory = Arc::clone(&self.0.directory);
        spawn(timeout(MESSAGE_WITHIN, async move {
            let mut stream = directory.open_connected(to).await.ok()?;
            stream.write_all(&bytes).await.ok()?;
            stream.close().await.ok()
        }));
    }
}

/// The plugin as a service. It does nothing in a daemon that has none.
#[derive(Clone)]
pub struct Chain {
    plugin: Option<Arc<dyn Plugin>>,
}

impl Chain {
    pub(super) fn new(context: Context, plugin: Option<Arc<dyn Plugin>>) -> Self {
        if let Some(plugin) = &plugin {
            plugin.start(Daemon(context));
        }
        Self { plugin }
    }

    /// `None` if this peer has joined no chain.
    pub(crate) fn status(&self) -> Option<ChainStatus> {
        self.plugin.as_ref()?.status()
    }
}

impl Service for Chain {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData::new("chain", entries::ALL),
            reasons: reason::chain::ALL,
            protocol: PROTOCOL,
            streams: RECEIVING_MAX,
            start: |context| Box::new(Self::new(context, None)),
        }
    }

    fn register(&self, api: &mut Api) {
        handlers::register(api, &Arc::new(self.clone()));
    }

    fn enforce(&mut self, _: Rules<'_>) -> Option<Input> {
        // Debts are settled whatever the device gives.
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let plugin = self.plugin.clone();
        let from = stream.peer();
        Box::pin(async move {
            let mut stream = stream.take(MESSAGE_BYTES_MAX);
            let mut bytes = Vec::new();
            if let Some(plugin) = plugin
                && let Ok(Ok(_)) = timeout(MESSAGE_WITHIN, stream.read_to_end(&mut bytes)).await
            {
                plugin.on_message(from, bytes);
            }
        })
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let mut health = Health::default();
        if let Some(problem) = self.status().and_then(|status| status.problem) {
            let text = format!("settlement is held up: {problem}");
            health
                .warnings
                .push(reason::chain::SETTLEMENT_HELD.saying(text));
        }
        future::ok(health).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        let plugin = self.plugin.clone();
        let read = move || {
            let peers = plugin.map(|it| it.watched()).unwrap_or_default();
            let may = "have their vouchers cashed at your cost";
            Vec::from_iter(Grant::to_peers(&peers, may, "chain watch-for --none"))
        };
        on_disk(read).boxed()
    }

    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}
}
