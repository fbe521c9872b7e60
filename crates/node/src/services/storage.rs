//! Storage: carries values between the protocol, which decides, and `pocketmesh-storage`, which
//! moves the bytes. specs/storage.md.

mod host;
pub mod s3;

pub use host::Host;

use super::{StreamHandler, slots::Slots};
use crate::{
    driver::Request,
    home::{Config, Home},
};
use pocketmesh_network::{Event, Handle, Stream};
use pocketmesh_protocol::{
    Peer,
    services::storage::{Effect, Input, KeepTerms, RentTerms},
};
use pocketmesh_storage::{Error, Result};
use pocketmesh_types::{PeerId, Service, limits::SHARD_BYTES_MAX, rental::Candidate};
use pocketmesh_wire::Key;
use std::sync::Arc;
use tokio::{sync::mpsc, task::JoinSet};

/// A peer may act for a few lockers, each with its own calls.
const STREAMS_PER_PEER_MAX: usize = 32;

/// This device as a keeper, and as the client of keepers.
pub struct Storage {
    pub host: Arc<Host>,
    /// What the protocol was told last.
    terms: Option<(KeepTerms, RentTerms)>,
    tasks: JoinSet<()>,
}

impl Storage {
    /// Begins to read the folder. Nothing else waits for that.
    pub fn new(
        home: &Home,
        network: Handle,
        key: Arc<Key>,
        requests: mpsc::Sender<Request>,
    ) -> Self {
        let host = Host::new(
            home.dir().join(pocketmesh_storage::FOLDER),
            network,
            key,
            requests,
        );
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&host).start());
        Self {
            host,
            terms: None,
            tasks,
        }
    }

    pub fn perform(&mut self, effect: Effect) {
        while self.tasks.try_join_next().is_some() {}
        let host = Arc::clone(&self.host);
        self.tasks.spawn(async move {
            if let Err(error) = perform(&host, effect).await {
                tracing::warn!("storage: {error}");
            }
        });
    }

    pub fn on_network(&self, event: &Event) {
        self.host.directory.on_network(event);
    }

    /// Returns the terms, if the owner's settings or rules have changed them.
    pub fn enforce(&mut self, peer: &Peer, config: &Config, is_paused: bool) -> Option<Input> {
        self.host.set_disk_full(peer.capacity().is_disk_full());
        let (keep, rent) = (config.keep.terms(is_paused), config.rent.terms());
        if self
            .host
            .set_room(has_room(peer, &keep) && !config.provide.private)
        {
            let host = Arc::clone(&self.host);
            self.tasks.spawn(async move { host.announce_room().await });
        }
        if self
            .terms
            .as_ref()
            .is_some_and(|old| old.0 == keep && old.1 == rent)
        {
            return None;
        }
        if keep.space > 0 {
            let host = Arc::clone(&self.host);
            self.tasks.spawn(async move { host.announce_self().await });
        }
        self.terms = Some((keep.clone(), rent));
        Some(Input::Terms(keep, rent))
    }

    pub fn inbox(&self) -> Inbox {
        Inbox {
            host: Arc::clone(&self.host),
            slots: Slots::new(STREAMS_PER_PEER_MAX),
        }
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.host.stop();
    }
}

fn has_room(peer: &Peer, terms: &KeepTerms) -> bool {
    let rentals = peer.services().storage.keeper().rentals().values();
    let used: u64 = rentals.map(|rental| rental.used).sum();
    // Clients choose no keeper with room for fewer than two shards.
    terms.space.saturating_sub(used) >= 2 * SHARD_BYTES_MAX
        && !terms.is_leaving
        && !peer.capacity().is_disk_full()
}

async fn perform(host: &Host, effect: Effect) -> Result<()> {
    let storage = host.storage().await?;
    let tenancy = |locker| storage.tenancy(locker).ok_or(Error::NoLocker);
    match effect {
        Effect::Drop(locker) => {
            tracing::warn!(%locker, "deleting a kept locker: its rental has ended");
            storage.keeper().drop_locker(locker).await?;
        }
        Effect::Sweep { age } => storage.keeper().sweep(age).await,
        Effect::Canvass(locker) => {
            let quotes = tenancy(locker)?.canvass().await;
            let relayed = host.relayed_peers().await;
            let candidate = |(peer, quote)| Candidate {
                peer,
                quote,
                is_relayed: relayed.contains(&peer),
            };
            host.tell(Input::Canvassed(
                locker,
                quotes.into_iter().map(candidate).collect(),
            ))
            .await;
        }
        Effect::Enrol(locker, before, sets) => tenancy(locker)?.enrol(before, sets).await?,
        Effect::Visit(locker, visit) => {
            let visited = tenancy(locker)?.visit(visit).await;
            if visited
                .as_ref()
                .is_ok_and(|it| it.has_passed == Some(false) || it.lost > 0)
            {
                tracing::warn!(keeper = %visit.keeper, "a keeper has lost data, and is not paid for it");
                host.note_loss(visit.keeper);
            }
            host.tell(Input::Visited(locker, visit, visited)).await;
        }
        Effect::Safe(id, head) => {
            if let Some(locker) = storage.locker().ok().filter(|it| it.tenancy().id() == id) {
                locker.on_safe(head);
            }
        }
    }
    Ok(())
}

/// Takes the streams of clients.
pub struct Inbox {
    host: Arc<Host>,
    slots: Slots,
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        Service::Storage.name()
    }

    fn accept(&mut self, peer: PeerId, stream: Stream) {
        let host = Arc::clone(&self.host);
        self.slots.spawn(peer, async move {
            if let Ok(storage) = host.storage().await {
                // Every stream ends with an error: that of the request which does not come.
                let _ = storage.serve(peer, Box::new(stream)).await;
            }
        });
    }
}
