//! What storage needs of the daemon: peers, streams, and the event loop.

use super::s3;
use crate::entries;
use futures::future::join_all;
use parking_lot::Mutex;
use pocketmesh_home::space::DiskSpace;
use pocketmesh_host::{Context, View, directory::LOOPBACK_BYTES};
use pocketmesh_io::{BoxStream, blocking, spawn};
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Contacts, Event, Offer, Result, Storage};
use pocketmesh_types::{LockerId, PeerId, rental::Refusal};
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
    sync::SetOnce,
    time::{Instant, sleep},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Keepers announce themselves under this key while they have room.
const FREE_SPACE: &[u8; 32] = b"pocketmesh keepers with room 1  ";
/// The time for a relayed connection to become a direct one. *Guess*.
const PUNCH_TIMEOUT: Duration = Duration::from_secs(5);
const PUNCH_RECHECK: Duration = Duration::from_millis(250);

/// Shared by the tasks and the handlers of storage.
pub struct Host {
    pub context: Context,
    storage: SetOnce<Result<Arc<Storage>>>,
    pub s3: s3::Server,
    /// When each keeper was last found to have lost data.
    losses: Mutex<BTreeMap<PeerId, Instant>>,
    is_disk_full: AtomicBool,
    has_room: AtomicBool,
}

impl Host {
    pub(super) fn new(context: Context) -> Arc<Self> {
        Arc::new(Self {
            s3: s3::Server::new(context.path(entries::S3)),
            context,
            storage: SetOnce::new(),
            losses: Mutex::default(),
            is_disk_full: false.into(),
            has_room: false.into(),
        })
    }

    /// Reads the folder, and then serves S3 on `port`.
    pub(super) async fn start(self: Arc<Self>, port: Option<s3::Port>) {
        let opened = Storage::open(self.clone(), self.context.path(entries::FOLDER))
            .await
            .map(Arc::new);
        match (&opened, port) {
            (Err(error), _) => tracing::warn!(%error, "failed to open the storage"),
            (Ok(storage), Some(port)) => self.s3.serve(storage, port),
            (Ok(_), None) => {}
        }
        // Nothing else sets it.
        let _ = self.storage.set(opened);
    }

    pub(super) fn stop(&self) {
        self.s3.stop();
        if let Some(Ok(storage)) = self.storage.get() {
            storage.stop();
        }
    }

    /// Waits until the folder is read.
    pub async fn storage(&self) -> Result<Arc<Storage>> {
        self.storage.wait().await.clone()
    }

    /// `None` while the folder is being read.
    pub fn opened(&self) -> Option<Result<Arc<Storage>>> {
        self.storage.get().cloned()
    }

    /// Reports to the protocol.
    pub async fn tell(&self, input: Input) {
        let input = pocketmesh_protocol::Input::Storage(input);
        self.context.event_loop.tell(input).await;
    }

    pub(super) fn data_folder(&self) -> PathBuf {
        let mut folder = self.context.path(entries::FOLDER);
        folder.pop();
        folder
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
        let peers = self
            .context
            .network
            .peers()
            .await
            .unwrap_or_default()
            .into_iter();
        let relayed = peers.filter(|neighbour| {
            neighbour
                .address
                .protocol_stack()
                .any(|name| name == "p2p-circuit")
        });
        relayed.map(|neighbour| neighbour.peer).collect()
    }

    /// Returns whether that is a change.
    pub(super) fn set_room(&self, has_room: bool) -> bool {
        self.has_room.swap(has_room, Relaxed) != has_room
    }

    pub(super) async fn announce_room(&self) {
        if self.has_room.load(Relaxed) {
            self.context.directory.announce(FREE_SPACE).await;
        } else {
            self.context.directory.withdraw(FREE_SPACE).await;
        }
    }

    pub(super) async fn announce_self(&self) {
        self.context.directory.announce(&self.context.me().0).await;
    }
}

#[async_trait::async_trait]
impl pocketmesh_storage::Host for Host {
    fn key(&self) -> &Key {
        &self.context.key
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        peer == self.context.me() || self.context.directory.is_connected(peer)
    }

    async fn returned(&self, peer: PeerId) {
        self.context.directory.returned(peer).await;
    }

    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        // A custodian may be a keeper too.
        if peer == self.context.me() {
            let storage = self.storage().await.map_err(io::Error::other)?;
            let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
            spawn(async move { storage.serve(peer, Box::new(theirs)).await });
            return Ok(Box::new(ours));
        }
        Ok(Box::new(self.context.directory.open(peer).await?.compat()))
    }

    async fn search(&self, locker: LockerId) -> Vec<PeerId> {
        let keys = [locker.as_bytes(), FREE_SPACE];
        join_all(keys.map(|key| self.context.directory.search(key)))
            .await
            .concat()
    }

    async fn contacts(&self) -> Contacts {
        let network = &self.context.network;
        let mut own = network.reachability().addresses;
        own.extend(network.listen_addrs());
        let known = network.known_addresses().await.unwrap_or_default();
        let mut contacts = Contacts::default();
        for (peer, addresses) in known.into_iter().chain([(self.context.me(), own)]) {
            let encoded = addresses.iter().map(|address| address.to_vec().into());
            contacts.0.insert(peer, encoded.collect());
        }
        contacts
    }

    async fn dial(&self, contacts: Contacts) {
        for (peer, addresses) in contacts.0 {
            if !self.context.directory.is_denied(peer) {
                let addresses = addresses.into_iter().map(|address| address.0).collect();
                // It fails only while the daemon stops.
                let _ = self.context.network.reach(peer, addresses).await;
            }
        }
    }

    async fn reaches_directly(&self, peer: PeerId) -> bool {
        if !self.is_connected(peer) && self.open(peer).await.is_err() {
            return false;
        }
        let began = Instant::now();
        while self.relayed_peers().await.contains(&peer) {
            if began.elapsed() > PUNCH_TIMEOUT {
                return false;
            }
            sleep(PUNCH_RECHECK).await;
        }
        true
    }

    async fn quote(&self, locker: LockerId, client: PeerId) -> Result<Offer, Refusal> {
        let room_on_disk = free_space(self).await.unwrap_or(u64::MAX);
        let offer = move |view: View<'_>| {
            let keeper = view.peer.services().storage.keeper();
            let mut quote = view.peer.quote_rental(locker, client)?;
            quote.room = quote.room.min(room_on_disk);
            Ok(Offer {
                quote,
                is_welcome: keeper
                    .rentals()
                    .get(&locker)
                    .is_some_and(|rental| keeper.is_welcome(rental)),
            })
        };
        self.context
            .event_loop
            .ask(offer)
            .await
            .unwrap_or(Err(Refusal::Paused))
    }

    async fn is_member(&self, peer: PeerId) -> bool {
        self.context
            .event_loop
            .ask(move |view| view.peer.is_member(&peer))
            .await
            == Ok(true)
    }

    async fn is_known(&self, peer: PeerId) -> bool {
        // In a closed mesh, only members can connect.
        let is_known =
            move |view: View<'_>| view.peer.is_member(&peer) || view.peer.membership().is_some();
        self.context.event_loop.ask(is_known).await == Ok(true)
    }

    fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }

    async fn notify(&self, event: Event) {
        let input = match event {
            Event::Held(locker, holding) => {
                self.context.directory.announce(locker.as_bytes()).await;
                Input::Held(locker, holding)
            }
            Event::Dropped(locker) => {
                self.context.directory.withdraw(locker.as_bytes()).await;
                Input::Dropped(locker)
            }
            Event::Asked(locker, from) => Input::Asked(locker, from),
            Event::Outlined(locker, outline) => Input::Outlined(locker, outline),
        };
        self.tell(input).await;
    }
}

/// The bytes that the disk takes before less than `storage.keep_free` is left.
async fn free_space(host: &Host) -> Option<u64> {
    let mut disk = host.opened()?.ok()?.keeper().disk();
    let own = host.context.path(entries::FOLDER);
    if disk.starts_with(&own) {
        // The first rental creates the folders below it.
        disk = own.parent()?.into();
    }
    let keep_free = host.context.setting(|config| config.storage.keep_free);
    let space = blocking(move || DiskSpace::of(&disk, keep_free))
        .await
        .ok()?;
    Some(space.free.saturating_sub(space.keep_free))
}
