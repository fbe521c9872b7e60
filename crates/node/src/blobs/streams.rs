//! Streams to providers, a few of which stay open between fetches.

use crate::admission::{Admitted, Gate};
use futures::io::AsyncWriteExt;
use parking_lot::Mutex;
use pocketmesh_blobs::{Connect, Liveness};
use pocketmesh_io::Pool;
use pocketmesh_network::Handle;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

/// The bulk protocol's name and version.
pub const PROTOCOL: &str = "blobs/2";
/// The time within which a peer has to deliver 64 KiB.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Idle streams kept for each peer. Opening a new one costs a round trip and 100 µs.
const IDLE_STREAMS_MAX: usize = 4;

/// Opens streams to providers, and keeps idle ones for the next fetch.
#[derive(Clone)]
pub struct Streams {
    network: Handle,
    gate: Gate,
    idle: Arc<Pool<PeerId, Admitted>>,
    liveness: Arc<Mutex<BTreeMap<PeerId, Liveness>>>,
}

impl Streams {
    /// Creates streams over `network`.
    pub fn new(network: Handle, gate: Gate) -> Self {
        Self {
            network,
            gate,
            idle: Arc::new(Pool::new(IDLE_STREAMS_MAX, None)),
            liveness: Arc::default(),
        }
    }

    /// Drops the streams of a peer that has disconnected.
    pub fn forget(&self, peer: &PeerId) {
        self.idle.forget(peer);
        self.liveness.lock().remove(peer);
    }
}

impl Connect for Streams {
    type Stream = Admitted;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Admitted> {
        match self.idle.take(&peer) {
            Some(stream) if !fresh => Ok(stream),
            _ => self.gate.open(&self.network, peer, PROTOCOL).await,
        }
    }

    fn liveness(&self, peer: PeerId) -> Liveness {
        self.liveness.lock().entry(peer).or_default().clone()
    }

    fn keep(&self, peer: PeerId, stream: Admitted) {
        if let Some(mut surplus) = self.idle.put(peer, stream) {
            tokio::spawn(async move { surplus.close().await });
        }
    }
}
