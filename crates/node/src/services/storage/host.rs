//! What storage needs of the daemon: peers, streams, and the event loop.

use super::s3::Door;
use crate::{
    control::ask,
    driver::{Driver, Request},
    services::directory::{Directory, LOOPBACK_BYTES},
};
use futures::future::join_all;
use parking_lot::Mutex;
use pocketmesh_network::Handle;
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Event, Offer, Pipe, Result, Storage};
use pocketmesh_types::{LockerId, PeerId, Service, rental::Refusal};
use pocketmesh_wire::Key;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use tokio::{
    sync::{SetOnce, mpsc},
    time::Instant,
};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// Keepers announce themselves under this key while they have room.
const FREE_SPACE: &[u8; 32] = b"pocketmesh keepers with room 1  ";

pub struct Host {
    folder: PathBuf,
    network: Handle,
    key: Arc<Key>,
    requests: mpsc::Sender<Request>,
    storage: SetOnce<Result<Arc<Storage>>>,
    pub door: Door,
    pub directory: Directory,
    /// When each keeper was last found to have lost data.
    losses: Mutex<BTreeMap<PeerId, Instant>>,
    is_disk_full: AtomicBool,
    has_room: AtomicBool,
}

impl Host {
    pub(super) fn new(
        folder: PathBuf,
        network: Handle,
        key: Arc<Key>,
        requests: mpsc::Sender<Request>,
    ) -> Arc<Self> {
        Arc::new(Self {
            directory: Directory::new(Service::Storage, network.clone()),
            door: Door::new(folder.join("s3.json")),
            folder,
            network,
            key,
            requests,
            storage: SetOnce::new(),
            losses: Mutex::default(),
            is_disk_full: false.into(),
            has_room: false.into(),
        })
    }

    pub(super) async fn start(self: Arc<Self>) {
        // Clients that come meanwhile wait in the queue of the port.
        let port = self.door.bind_saved();
        let opened = Storage::open(self.clone(), self.folder.clone())
            .await
            .map(Arc::new);
        match (&opened, port) {
            (Err(error), _) => tracing::warn!(%error, "failed to open the storage"),
            (Ok(storage), Some(port)) => self.door.serve(storage, port),
            (Ok(_), None) => {}
        }
        // Nothing else sets it.
        let _ = self.storage.set(opened);
    }

    pub(super) fn stop(&self) {
        self.door.stop();
        if let Some(Ok(storage)) = self.storage.get() {
            storage.stop();
        }
    }

    /// Waits until the folder is read.
    pub async fn storage(&self) -> Result<Arc<Storage>> {
        self.storage.wait().await.clone()
    }

    pub async fn tell(&self, input: Input) {
        // This fails only while the daemon stops.
        let _ = self.requests.send(Request::Storage(Box::new(input))).await;
    }

    pub(super) fn set_disk_full(&self, is_full: bool) {
        self.is_disk_full.store(is_full, Relaxed);
    }

    pub(super) fn note_loss(&self, keeper: PeerId) {
        self.losses.lock().insert(keeper, Instant::now());
    }

    /// The keepers that were found to have lost data since then.
    pub fn losses(&self, since: Instant) -> Vec<PeerId> {
        self.losses
            .lock()
            .iter()
            .filter(|(_, at)| **at >= since)
            .map(|(&peer, _)| peer)
            .collect()
    }

    pub(super) async fn relayed_peers(&self) -> BTreeSet<PeerId> {
        let peers = self.network.peers().await.unwrap_or_default().into_iter();
        let relayed = peers.filter(|it| {
            it.address
                .protocol_stack()
                .any(|name| name == "p2p-circuit")
        });
        relayed.map(|it| it.peer).collect()
    }

    /// Returns whether that is a change.
    pub(super) fn set_room(&self, has_room: bool) -> bool {
        self.has_room.swap(has_room, Relaxed) != has_room
    }

    pub(super) async fn announce_room(&self) {
        if self.has_room.load(Relaxed) {
            self.directory.announce(FREE_SPACE).await;
        } else {
            self.directory.withdraw(FREE_SPACE).await;
        }
    }

    pub(super) async fn announce_self(&self) {
        self.directory.announce(&self.network.peer_id().0).await;
    }
}

#[async_trait::async_trait]
impl pocketmesh_storage::Host for Host {
    fn key(&self) -> &Key {
        &self.key
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        peer == self.network.peer_id() || self.directory.is_connected(peer)
    }

    async fn open(&self, peer: PeerId) -> io::Result<Box<dyn Pipe>> {
        // A custodian may be a keeper too.
        if peer == self.network.peer_id() {
            let storage = self.storage().await.map_err(io::Error::other)?;
            let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
            tokio::spawn(async move { storage.serve(peer, Box::new(theirs.compat())).await });
            return Ok(Box::new(ours.compat()));
        }
        Ok(Box::new(self.directory.open(peer).await?))
    }

    async fn search(&self, locker: LockerId) -> Vec<PeerId> {
        let keys = [locker.as_bytes(), FREE_SPACE];
        join_all(keys.map(|key| self.directory.search(key)))
            .await
            .concat()
    }

    async fn quote(&self, locker: LockerId, client: PeerId) -> Result<Offer, Refusal> {
        let offer = move |driver: &Driver| {
            let keeper = driver.peer().services().storage.keeper();
            Ok(Offer {
                quote: driver.peer().quote_rental(locker, client)?,
                is_welcome: keeper
                    .rentals()
                    .get(&locker)
                    .is_some_and(|it| keeper.is_welcome(it)),
            })
        };
        ask(&self.requests, offer)
            .await
            .unwrap_or(Err(Refusal::Paused))
    }

    async fn is_member(&self, peer: PeerId) -> bool {
        ask(&self.requests, move |driver| driver.peer().is_member(&peer)).await == Some(true)
    }

    fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }

    async fn notify(&self, event: Event) {
        let input = match event {
            Event::Held(locker, holding) => {
                self.directory.announce(locker.as_bytes()).await;
                Input::Held(locker, holding)
            }
            Event::Dropped(locker) => {
                self.directory.withdraw(locker.as_bytes()).await;
                Input::Dropped(locker)
            }
            Event::Asked(locker, from) => Input::Asked(locker, from),
            Event::Outlined(locker, outline) => Input::Outlined(locker, outline),
        };
        self.tell(input).await;
    }
}
