//! Streams to providers, a few of which stay open between fetches.

use futures::io::AsyncWriteExt;
use hashlink::LruCache;
use parking_lot::Mutex;
use pocketmesh_blobs::{Connect, Line};
use pocketmesh_host::{
    admission::{Admitted, Gate},
    search::{record_key, search, topic_of},
};
use pocketmesh_io::{Pool, spawn};
use pocketmesh_network::Handle;
use pocketmesh_types::PeerId;
use std::{io, sync::Arc, time::Duration};
use tokio::{sync::OnceCell, time::Instant};

/// The bulk protocol's name and version.
pub const PROTOCOL: &str = "blobs";
/// All fetches that miss a peer share one dial in this time.
const REDIAL_EVERY: Duration = Duration::from_secs(3);
/// Providers whose line and last dial are remembered.
const PEERS_MAX: usize = 4096;
/// Idle streams kept for each peer. Opening a new one costs a round trip and 100 µs.
const IDLE_STREAMS_MAX: usize = 8;

/// Opens streams to providers, and keeps idle ones for the next fetch.
#[derive(Clone)]
pub struct Streams {
    network: Handle,
    gate: Gate,
    idle: Arc<Pool<PeerId, Admitted>>,
    lines: Arc<Mutex<LruCache<PeerId, Line>>>,
    dialled: Arc<Mutex<LruCache<PeerId, Instant>>>,
    announced: Arc<OnceCell<()>>,
}

impl Streams {
    /// Creates streams over `network`.
    pub fn new(network: Handle, gate: Gate) -> Self {
        Self {
            network,
            gate,
            idle: Arc::new(Pool::new(IDLE_STREAMS_MAX, None)),
            lines: Arc::new(Mutex::new(LruCache::new(PEERS_MAX))),
            dialled: Arc::new(Mutex::new(LruCache::new(PEERS_MAX))),
            announced: Arc::default(),
        }
    }

    /// Drops the streams of a peer that has disconnected.
    pub fn forget(&self, peer: &PeerId) {
        self.idle.forget(peer);
        if let Some(line) = self.lines.lock().get_mut(peer) {
            *line = Line::default();
        }
    }

    /// Lets the fetchers that are referred to this peer find it.
    pub async fn announce(&self) {
        let key = record_key(topic_of(self.network.peer_id()));
        // This fails only when the network has stopped.
        let _ = self
            .announced
            .get_or_try_init(|| self.network.provide(key))
            .await;
    }

    /// Opens a new stream, and dials the peer if that fails.
    pub async fn open_with(&self, peer: PeerId, protocol: &'static str) -> io::Result<Admitted> {
        let opened = self.gate.open(&self.network, peer, protocol).await;
        if opened.is_err() {
            self.dial(peer).await;
        }
        opened
    }

    /// Begins to dial a peer. The next attempt of the fetch finds the connection.
    async fn dial(&self, peer: PeerId) {
        {
            let mut dialled = self.dialled.lock();
            if dialled
                .get(&peer)
                .is_some_and(|at| at.elapsed() < REDIAL_EVERY)
            {
                return;
            }
            dialled.insert(peer, Instant::now());
        }
        if self.network.reach(peer, Vec::new()).await.is_ok() {
            // The search dials whom it finds.
            search(&self.network, topic_of(peer)).await;
        }
    }
}

impl Connect for Streams {
    type Stream = Admitted;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Admitted> {
        self.gate.check(peer)?;
        if let Some(stream) = self.idle.take(&peer).filter(|_| !fresh) {
            return Ok(stream);
        }
        self.open_with(peer, PROTOCOL).await
    }

    fn line(&self, peer: PeerId) -> Line {
        let mut lines = self.lines.lock();
        let line = lines.get(&peer).cloned().unwrap_or_default();
        lines.insert(peer, line.clone());
        line
    }

    fn keep(&self, peer: PeerId, stream: Admitted) {
        if let Some(mut surplus) = self.idle.put(peer, stream) {
            spawn(async move { surplus.close().await });
        }
    }
}
