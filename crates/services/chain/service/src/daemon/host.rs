//! What the chain's driver needs of the daemon.

use super::messages::MESSAGE_WITHIN;
use futures::AsyncWriteExt;
use pocketmesh_host::{Context, Request, View};
use pocketmesh_io::spawn;
use pocketmesh_ledger::driver::{Backing, Dealings};
use pocketmesh_protocol::Input;
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::time::timeout;

/// Each call returns `None` once the daemon has stopped.
pub struct Host(pub Context);

impl Host {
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
