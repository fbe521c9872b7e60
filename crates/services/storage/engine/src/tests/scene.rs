//! A writer behind a slow line, and its keepers. Tests decide in the place of the protocol.

use crate::{Entry, Error, Event, Host, Locker, Offer, Result, Storage};
use futures::{TryStreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Words};
use pocketmesh_types::{
    Hash, LockerId, PeerId,
    rental::{Challenge, Depth, HOUR, Place, Quote, Refusal, Report, Set, Visit},
};
use pocketmesh_wire::{Key, Signer};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split},
    time::{Instant, sleep, sleep_until},
};

/// 256 kbit/s in each direction.
pub const BYTES_PER_S: u64 = 32_000;
const BUFFER_BYTES: usize = 16 << 10;
pub const SECOND: Duration = Duration::from_secs(1);

/// How a keeper behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Current,
    /// Only the writer reaches it.
    Secluded,
    Away,
    /// Its streams stay open, and carry nothing.
    Frozen,
}

/// One direction of a line.
#[derive(Default)]
pub struct Lane {
    bytes: Mutex<u64>,
    /// `None` for [`BYTES_PER_S`].
    bytes_per_s: Mutex<Option<u64>>,
    busy_until: Mutex<Option<Instant>>,
}

impl Lane {
    /// The bytes since the last call.
    pub fn take(&self) -> u64 {
        std::mem::take(&mut *self.bytes.lock())
    }

    /// The same, but it counts on.
    pub fn bytes(&self) -> u64 {
        *self.bytes.lock()
    }

    pub fn set_rate(&self, bytes_per_s: u64) {
        *self.bytes_per_s.lock() = Some(bytes_per_s);
    }

    /// Delays all bytes until this time has passed.
    pub fn stall(&self, span: Duration) {
        *self.busy_until.lock() = Some(Instant::now() + span);
    }

    async fn carry(&self, bytes: u64) {
        let now = Instant::now();
        let start = self.busy_until.lock().unwrap_or(now).max(now);
        let rate = self.bytes_per_s.lock().unwrap_or(BYTES_PER_S);
        let end = start + Duration::from_micros(bytes * 1_000_000 / rate);
        *self.busy_until.lock() = Some(end);
        sleep_until(end).await;
        *self.bytes.lock() += bytes;
    }
}

#[derive(Default)]
pub struct Network {
    /// The writer's line.
    pub up: Lane,
    pub down: Lane,
    /// The keepers that are no strangers to the writer.
    pub known: Mutex<BTreeSet<PeerId>>,
    devices: Mutex<BTreeMap<PeerId, Arc<Device>>>,
    storages: Mutex<BTreeMap<PeerId, Arc<Storage>>>,
}

pub struct Device {
    key: Key,
    folder: PathBuf,
    network: Arc<Network>,
    is_writer: bool,
    /// Carries what a keeper sends to other keepers.
    pub uplink: Lane,
    pub mode: Mutex<Mode>,
    pub space: Mutex<u64>,
    pub used: Mutex<u64>,
}

impl Device {
    pub fn peer(&self) -> PeerId {
        self.key.peer()
    }

    /// Starts or restarts its daemon.
    pub async fn start(self: &Arc<Self>) -> Arc<Storage> {
        let storage = Arc::new(
            Storage::open(self.clone(), self.folder.clone())
                .await
                .unwrap(),
        );
        self.network
            .devices
            .lock()
            .insert(self.peer(), Arc::clone(self));
        self.network
            .storages
            .lock()
            .insert(self.peer(), Arc::clone(&storage));
        storage
    }

    fn path(&self, locker: LockerId, block: Hash) -> PathBuf {
        self.folder.join(format!("kept/{locker}/{block}"))
    }

    /// Carries one direction of a stream to this keeper, until it breaks.
    async fn pump(
        &self,
        lane: &Lane,
        mut from: ReadHalf<DuplexStream>,
        mut to: WriteHalf<DuplexStream>,
    ) {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            lane.carry(len as u64).await;
            let mode = *self.mode.lock();
            match mode {
                Mode::Away => return,
                Mode::Frozen => std::future::pending().await,
                Mode::Secluded | Mode::Current => {}
            }
            // The other direction may still have a last answer.
            let _ = to.write_all(&buffer[..len]).await;
        }
    }
}

#[async_trait::async_trait]
impl Host for Device {
    fn key(&self) -> &Key {
        &self.key
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        let mode = *self.network.devices.lock()[&peer].mode.lock();
        mode != Mode::Away && (mode != Mode::Secluded || self.is_writer)
    }

    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        if !self.is_connected(peer) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let keeper = self.network.devices.lock()[&peer].clone();
        let storage = self.network.storages.lock()[&peer].clone();
        let from = self.peer();
        let client = self.network.devices.lock()[&from].clone();
        let (ours, near) = duplex(BUFFER_BYTES);
        let (far, theirs) = duplex(BUFFER_BYTES);
        tokio::spawn(async move { storage.serve(from, Box::new(theirs)).await });
        tokio::spawn(async move {
            let (from_client, to_client) = split(near);
            let (from_keeper, to_keeper) = split(far);
            let (up, down) = if client.is_writer {
                (&client.network.up, &client.network.down)
            } else {
                (&client.uplink, &keeper.uplink)
            };
            tokio::select! {
                () = keeper.pump(up, from_client, to_keeper) => {}
                () = keeper.pump(down, from_keeper, to_client) => {}
            }
        });
        Ok(Box::new(ours))
    }

    async fn search(&self, _: LockerId) -> Vec<PeerId> {
        Vec::new()
    }

    async fn quote(&self, _: LockerId, _: PeerId) -> Result<Offer, Refusal> {
        let quote = Quote {
            room: self.space.lock().saturating_sub(*self.used.lock()),
            ..Quote::default()
        };
        Ok(Offer {
            quote,
            is_welcome: true,
        })
    }

    async fn is_member(&self, _: PeerId) -> bool {
        false
    }

    async fn is_known(&self, peer: PeerId) -> bool {
        self.network.known.lock().contains(&peer)
    }

    fn is_disk_full(&self) -> bool {
        false
    }

    async fn notify(&self, event: Event) {
        if let Event::Held(_, holding) = event {
            *self.used.lock() = holding.used;
        }
    }
}

pub struct Scene {
    pub network: Arc<Network>,
    /// Those of the set, in the order of their places.
    pub keepers: Vec<Arc<Device>>,
    pub spare: Arc<Device>,
    pub locker: Arc<Locker>,
    _dir: tempfile::TempDir,
}

impl Scene {
    /// Any `needed` of its keepers give the data.
    pub async fn new(needed: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let network = Arc::new(Network::default());
        let device = |number: usize| {
            Arc::new(Device {
                key: Key::from_seed(&[number as u8; 32]),
                folder: dir.path().join(number.to_string()),
                network: Arc::clone(&network),
                is_writer: number == 0,
                uplink: Lane::default(),
                mode: Mutex::new(Mode::Current),
                space: Mutex::new(1 << 30),
                used: Mutex::new(0),
            })
        };
        let writer = device(0).start().await;
        let spare = device(1);
        let keepers = Vec::from_iter((2..).take(3 * needed).map(device));
        for keeper in keepers.iter().chain([&spare]) {
            keeper.start().await;
        }
        let words: Words = ("abandon ".repeat(11) + "about").parse().unwrap();
        writer.init(words, Vec::new()).await.unwrap();
        let locker = writer.locker().unwrap();
        let places = keepers.iter().map(|it| Place {
            keeper: it.peer(),
            before: None,
        });
        let set = Set {
            needed,
            places: places.collect(),
        };
        locker.tenancy().enrol(Vec::new(), vec![set]).await.unwrap();
        Self {
            network,
            keepers,
            spare,
            locker,
            _dir: dir,
        }
    }

    pub fn set_all(&self, mode: Mode) {
        for keeper in &self.keepers {
            *keeper.mode.lock() = mode;
        }
    }

    /// Puts a file into the spool, and returns its bytes. They follow from its path and length.
    pub async fn spool(&self, path: &str, len: u64) -> Vec<u8> {
        let mut bytes = vec![0; len as usize];
        let seed = format!("{path}{len}");
        blake3::Hasher::new()
            .update(seed.as_bytes())
            .finalize_xof()
            .fill(&mut bytes);
        let body = stream::iter([Ok(bytes.clone().into())]);
        self.locker
            .put(path.into(), Entry::default(), (0..len).into(), body)
            .await
            .unwrap();
        bytes
    }

    pub async fn store(&self, path: &str, len: u64) -> Vec<u8> {
        let bytes = self.spool(path, len).await;
        self.settle().await;
        bytes
    }

    pub async fn remove(&self, path: &'static str) {
        let removal = self.locker.change(None, move |index| {
            Ok::<_, Error>(vec![index.change(path.into(), None)])
        });
        removal.await.unwrap();
    }

    pub fn obstacle(&self) -> Option<Error> {
        self.locker.backlog().borrow().obstacle.clone()
    }

    /// Waits until the spool is empty. It calls every head safe, and leaves the doubt to the flush.
    pub async fn settle(&self) {
        let began = Instant::now();
        while !self.locker.backlog().borrow().batches.is_empty() {
            assert!(began.elapsed() < HOUR, "{:?}", self.obstacle());
            if let Some(head) = self.locker.tenancy().outline().head {
                self.locker.on_safe(head);
            }
            sleep(SECOND).await;
        }
    }

    pub fn entry(&self, path: &str) -> Entry {
        self.locker
            .view(|index| index.get(path, None))
            .unwrap()
            .unwrap()
            .entry
    }

    pub async fn read(&self, entry: Entry) -> Result<Vec<u8>> {
        let pieces: Vec<_> = self.locker.read(entry.extents).try_collect().await?;
        Ok(pieces.concat())
    }

    pub async fn assert_has(&self, path: &str, bytes: &[u8]) {
        assert!(
            self.read(self.entry(path)).await.unwrap() == bytes,
            "{path}"
        );
    }

    pub async fn visit(&self, keeper: &Device, depth: Option<Depth>) -> Report {
        let seed = Hash::default();
        let visit = Visit {
            keeper: keeper.peer(),
            whole_at: 0,
            challenge: depth.map(|depth| Challenge { seed, depth }),
            supplies: true,
        };
        self.locker.tenancy().visit(visit).await.unwrap()
    }

    /// The name of the shard at a place, of the first pack of a file.
    pub fn shard(&self, path: &str, place: usize) -> Hash {
        let pack = self.entry(path).extents[0].0;
        self.locker.tenancy().state().packs[&pack].shards[place]
    }

    pub fn shard_file(&self, path: &str, place: usize) -> PathBuf {
        self.keepers[place].path(self.locker.tenancy().id(), self.shard(path, place))
    }
}
