//! Admits and bounds the streams that other peers open with one service.

use pocketmesh_host::{Service, StreamLimits, directory::Directory};
use pocketmesh_network::{Event, Stream};
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, sync::Arc};
use tokio::task::JoinSet;
use tracing::Instrument;

/// Dropping it ends all the streams that it serves.
pub struct Inbox {
    directory: Arc<Directory>,
    limits: StreamLimits,
    tasks: BTreeMap<PeerId, JoinSet<()>>,
}

impl Inbox {
    pub fn new(directory: Arc<Directory>, limits: StreamLimits) -> Self {
        Self {
            directory,
            limits,
            tasks: BTreeMap::new(),
        }
    }

    pub fn on_network(&self, event: &Event) {
        self.directory.on_network(event);
    }

    /// Has a stream served, or drops it if its peer is denied or too many are open.
    pub fn accept(&mut self, service: &dyn Service, peer: PeerId, stream: Stream) {
        let Ok(stream) = self.directory.admit(peer, stream) else {
            return tracing::debug!(%peer, "refused a stream of a denied peer");
        };
        self.tasks.retain(|_, tasks| {
            while tasks.try_join_next().is_some() {}
            !tasks.is_empty()
        });
        let total: usize = self.tasks.values().map(JoinSet::len).sum();
        let of_peer = self.tasks.entry(peer).or_default();
        if of_peer.len() < self.limits.per_peer && total < self.limits.total {
            of_peer.spawn(service.accept(stream).in_current_span());
        } else {
            tracing::debug!(%peer, "refused a stream: too many are being served");
        }
    }
}
