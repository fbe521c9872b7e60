//! Streams to providers, a few of which stay open between fetches.

use futures::io::AsyncWriteExt;
use parking_lot::Mutex;
use pocketmesh_blobs::{Connect, Liveness};
use pocketmesh_network::{Handle, Stream};
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

/// The bulk protocol's name and version.
pub const PROTOCOL: &str = "blobs/2";
/// The time within which a peer has to deliver 64 KiB.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// Idle streams kept for each peer. Opening a new one costs a round trip and 100 µs.
const IDLE_STREAMS_MAX: usize = 4;

/// Opens streams to providers, and keeps idle ones for the next fetch.
#[derive(Clone)]
pub struct Streams {
    network: Handle,
    idle: Arc<Mutex<BTreeMap<PeerId, Vec<Stream>>>>,
    liveness: Arc<Mutex<BTreeMap<PeerId, Liveness>>>,
}

impl Streams {
    /// Creates streams over `network`.
    pub fn new(network: Handle) -> Self {
        Self {
            network,
            idle: Arc::default(),
            liveness: Arc::default(),
        }
    }

    /// Drops the streams of a peer that has disconnected.
    pub fn forget(&self, peer: &PeerId) {
        self.idle.lock().remove(peer);
        self.liveness.lock().remove(peer);
    }
}

impl Connect for Streams {
    type Stream = Stream;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Stream> {
        let idle = self.idle.lock().get_mut(&peer).and_then(Vec::pop);
        match idle {
            Some(stream) if !fresh => Ok(stream),
            _ => self
                .network
                .open(peer, PROTOCOL)
                .await
                .map_err(io::Error::other),
        }
    }

    fn liveness(&self, peer: PeerId) -> Liveness {
        self.liveness.lock().entry(peer).or_default().clone()
    }

    fn keep(&self, peer: PeerId, mut stream: Stream) {
        let mut idle = self.idle.lock();
        let streams = idle.entry(peer).or_default();
        if streams.len() < IDLE_STREAMS_MAX {
            streams.push(stream);
        } else {
            tokio::spawn(async move { stream.close().await });
        }
    }
}
