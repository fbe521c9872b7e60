//! What storage needs of the daemon: peers, streams, and the event loop.

use super::s3::Door;
use crate::{
    blobs::{record_key, search::search},
    control::ask,
    driver::{Driver, Request},
};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_network::Handle;
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Event, Offer, Pipe, Result, Storage};
use pocketmesh_types::{
    BlobId, Hash, LockerId, PeerId, Service,
    rental::{HOUR, Refusal},
};
use pocketmesh_wire::Key;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    sync::{SetOnce, mpsc, watch},
    time::{Instant, sleep, timeout, timeout_at},
};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// Time for a peer to be found and dialled. A later connection brings a visit by itself.
const DIAL_WITHIN: Duration = Duration::from_secs(3);
const REDIAL_AFTER: Duration = Duration::from_secs(10);
const SEARCH_WITHIN: Duration = Duration::from_secs(5);
const LOOPBACK_BYTES: usize = 256 << 10;

pub struct Host {
    folder: PathBuf,
    network: Handle,
    key: Arc<Key>,
    requests: mpsc::Sender<Request>,
    storage: SetOnce<Result<Arc<Storage>>>,
    pub door: Door,
    /// The connected peers that know the service.
    connected: watch::Sender<BTreeSet<PeerId>>,
    dials: Mutex<BTreeMap<PeerId, Dial>>,
    announced: Mutex<BTreeSet<BlobId>>,
    /// When each keeper was last found to have lost data.
    losses: Mutex<BTreeMap<PeerId, Instant>>,
    is_disk_full: AtomicBool,
}

/// The attempts to reach a peer. Only the first is waited for, so a dead keeper delays nothing.
struct Dial {
    first: Instant,
    next: Instant,
}

/// Keepers announce themselves under the key of each locker, and under their own.
fn topic(key: &[u8; 32]) -> BlobId {
    BlobId(Hash::of_parts("pocketmesh keeper 1", &[key]))
}

impl Host {
    pub(super) fn new(
        folder: PathBuf,
        network: Handle,
        key: Arc<Key>,
        requests: mpsc::Sender<Request>,
    ) -> Arc<Self> {
        Arc::new(Self {
            door: Door::new(folder.join("s3.json")),
            folder,
            network,
            key,
            requests,
            storage: SetOnce::new(),
            connected: watch::Sender::default(),
            dials: Mutex::default(),
            announced: Mutex::default(),
            losses: Mutex::default(),
            is_disk_full: false.into(),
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

    pub(super) fn on_network(&self, event: &pocketmesh_network::Event) {
        use pocketmesh_network::Event::{Connected, Disconnected};
        match event {
            Connected {
                peer, protocols, ..
            } if protocols.contains(&Service::Storage.name()) => {
                self.dials.lock().remove(peer);
                self.connected.send_if_modified(|peers| peers.insert(*peer));
            }
            Disconnected { peer } => {
                self.connected.send_if_modified(|peers| peers.remove(peer));
            }
            _ => {}
        }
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

    pub(super) async fn announce_self(&self) {
        self.announce(topic(&self.network.peer_id().0)).await;
    }

    async fn announce(&self, topic: BlobId) {
        if self.announced.lock().insert(topic) {
            let _ = self.network.provide(record_key(topic)).await;
        }
    }

    /// Tries to connect to a peer, unless it is connected.
    pub async fn reach(&self, peer: PeerId) {
        let mut connected = self.connected.subscribe();
        if connected.borrow().contains(&peer) {
            return;
        }
        let now = Instant::now();
        let (first, is_due) = {
            let mut dials = self.dials.lock();
            dials.retain(|_, dial| now < dial.first + HOUR);
            let dial = dials.entry(peer).or_insert(Dial {
                first: now,
                next: now,
            });
            let is_due = dial.next <= now;
            if is_due {
                dial.next = now + REDIAL_AFTER;
            }
            (dial.first, is_due)
        };
        if is_due {
            let _ = self.network.reach(peer, Vec::new()).await;
            // The search dials whom it finds.
            search(&self.network, topic(&peer.0)).await;
        }
        drop(
            timeout_at(
                first + DIAL_WITHIN,
                connected.wait_for(|peers| peers.contains(&peer)),
            )
            .await,
        );
    }
}

#[async_trait::async_trait]
impl pocketmesh_storage::Host for Host {
    fn key(&self) -> &Key {
        &self.key
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        peer == self.network.peer_id() || self.connected.borrow().contains(&peer)
    }

    async fn open(&self, peer: PeerId) -> io::Result<Box<dyn Pipe>> {
        // A custodian may be a keeper too.
        if peer == self.network.peer_id() {
            let storage = self.storage().await.map_err(io::Error::other)?;
            let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
            tokio::spawn(async move { storage.serve(peer, Box::new(theirs.compat())).await });
            return Ok(Box::new(ours.compat()));
        }
        self.reach(peer).await;
        let stream = self.network.open(peer, Service::Storage.name()).await;
        Ok(Box::new(stream.map_err(io::Error::other)?))
    }

    async fn search(&self, locker: LockerId) -> Vec<PeerId> {
        // The daemon may have started just now.
        drop(
            timeout(
                SEARCH_WITHIN,
                self.connected
                    .subscribe()
                    .wait_for(|peers| !peers.is_empty()),
            )
            .await,
        );
        let mut peers = Vec::new();
        if let Some(mut found) = search(&self.network, topic(locker.as_bytes())).await {
            let found = stream::poll_fn(|context| found.poll_recv(context));
            peers = found.take_until(sleep(SEARCH_WITHIN)).collect().await;
        }
        peers.extend(self.connected.borrow().iter());
        peers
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
                self.announce_self().await;
                self.announce(topic(locker.as_bytes())).await;
                Input::Held(locker, holding)
            }
            Event::Dropped(locker) => {
                let topic = topic(locker.as_bytes());
                self.announced.lock().remove(&topic);
                let _ = self.network.withdraw(record_key(topic)).await;
                Input::Dropped(locker)
            }
            Event::Asked(locker, from) => Input::Asked(locker, from),
            Event::Outlined(locker, outline) => Input::Outlined(locker, outline),
        };
        self.tell(input).await;
    }
}
