//! Bounds the streams that each peer has open with a service.

use pocketmesh_types::PeerId;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// Dropping it ends all its tasks.
pub struct Slots {
    per_peer: usize,
    tasks: BTreeMap<PeerId, JoinSet<()>>,
}

impl Slots {
    pub fn new(per_peer: usize) -> Self {
        Self {
            per_peer,
            tasks: BTreeMap::new(),
        }
    }

    /// Serves a stream, or drops it if its peer has too many.
    pub fn spawn(&mut self, peer: PeerId, serve: impl Future<Output = ()> + Send + 'static) {
        self.tasks.retain(|_, tasks| {
            while tasks.try_join_next().is_some() {}
            !tasks.is_empty()
        });
        let tasks = self.tasks.entry(peer).or_default();
        if tasks.len() < self.per_peer {
            tasks.spawn(serve);
        }
    }
}
