//! Fetches a blob from several providers at once. Trusts nothing but the hash.
//!
//! A worker talks to each provider, and a shared picker decides which part each worker requests
//! next. Every group is verified and stored as it arrives, so an interrupted fetch continues where
//! it stopped.

mod all;
mod client;
mod fault;
mod length;
mod picker;
mod provider;
mod read;
mod share;
mod supervisor;
mod target;
mod worker;

use crate::{
    Durability, Line, Store,
    buffers::Buffers,
    offload::blocking,
    store::PutError,
    tree::{self, GROUP_BYTES, PART_GROUPS},
};
pub use all::{ask_for_small, fetch_all};
use client::Subject;
pub use fault::{Fault, FetchError};
use futures::io::{AsyncRead, AsyncWrite};
use picker::PartPicker;
use pocketmesh_io::{Activity, STALL_TIMEOUT};
use pocketmesh_types::{BlobId, Output, PeerId};
pub use read::read;
pub use share::{Sharing, own_order};
use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, Hasher, RandomState},
    io,
    ops::Range,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use supervisor::Supervisor;
use target::Target;
use tokio::sync::{Notify, RwLock, mpsc};
use tracing::instrument;

/// What to fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    pub id: BlobId,
    /// The length in bytes, if known. An answer with another length is refused before any data is
    /// read.
    pub len: Option<u64>,
    /// The largest length that we accept.
    pub max_bytes: u64,
    /// The range to fetch, to be read with [`Store::read_range`]. `None` for the whole blob.
    pub bytes: Option<Range<u64>>,
    /// Whether the blob must survive a power cut once the fetch has returned.
    pub durability: Durability,
}

impl Wanted {
    /// A whole blob that can be fetched again if it is lost.
    pub fn new(id: BlobId, len: Option<u64>, max_bytes: u64) -> Self {
        Self {
            id,
            len,
            max_bytes,
            bytes: None,
            durability: Durability::Refetchable,
        }
    }
}

/// Opens streams to providers.
pub trait Connect: Clone + Send + Sync + 'static {
    /// A stream that carries the exchange protocol.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Opens a stream to `peer`, and dials it if necessary. May return an idle stream of an earlier
    /// fetch, unless `fresh` is set.
    fn open(
        &self,
        peer: PeerId,
        fresh: bool,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Takes back a stream without pending requests, for reuse.
    fn keep(&self, peer: PeerId, stream: Self::Stream);

    /// The line to `peer`, which all fetches should share.
    fn line(&self, _peer: PeerId) -> Line {
        Line::default()
    }
}

/// The peers that may have the blob.
#[derive(Debug, Default)]
pub struct Providers {
    /// Known providers, in order of preference.
    pub known: Vec<PeerId>,
    /// Yields further providers as they are found. The fetch waits for more only while this is
    /// open.
    pub more: Option<mpsc::Receiver<PeerId>>,
    /// Set if other peers may need the same blob from the same source.
    pub sharing: Option<Sharing>,
}

impl From<Vec<PeerId>> for Providers {
    fn from(known: Vec<PeerId>) -> Self {
        Self {
            known,
            more: None,
            sharing: None,
        }
    }
}

/// Timeouts and intervals of a fetch.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// How long a connected provider may make no progress, on all of its streams together.
    pub patience: Duration,
    /// The same for a provider that has never answered.
    pub silence: Duration,
    /// How long a provider may pause before its parts are requested from a second one.
    pub overdue: Duration,
    /// How long we try to reach a provider.
    pub reach: Duration,
    /// The same for one that has sent us data before.
    pub absence: Duration,
    /// How often we ask a provider that has only some parts which ones it has now.
    pub refresh: Duration,
    /// The fetch fails after this time without progress, unless it waits for an absent provider.
    pub give_up: Duration,
}

impl Default for Options {
    fn default() -> Self {
        // Guesses.
        Self {
            patience: STALL_TIMEOUT,
            // The network finds a dead connection before that.
            silence: Duration::from_secs(15),
            overdue: Duration::from_secs(3),
            reach: Duration::from_secs(3),
            absence: Duration::from_secs(300),
            refresh: Duration::from_millis(200),
            give_up: STALL_TIMEOUT,
        }
    }
}

/// The progress of a fetch. Can be read while it runs.
#[derive(Debug, Default)]
pub struct Progress {
    len: AtomicU64,
    held: AtomicU64,
    received: AtomicU64,
    /// What earlier fetches had left on disk.
    resumed: AtomicU64,
    activity: Activity,
    asked: Mutex<BTreeSet<PeerId>>,
}

impl Progress {
    /// The progress of a fetch that counts its data into `activity`.
    pub fn with_activity(activity: Activity) -> Self {
        Self {
            activity,
            ..Self::default()
        }
    }

    /// Counts each byte of data as it arrives.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// About how many bytes are here, verified or not. On a slow line, a part takes long.
    pub fn arrived(&self) -> u64 {
        (self.resumed.load(Ordering::Relaxed) + self.activity.bytes()).min(self.len())
    }

    /// The providers that the fetch has reached.
    pub fn asked(&self) -> BTreeSet<PeerId> {
        lock(&self.asked).clone()
    }

    /// The length of the blob, or 0 while it is unknown.
    pub fn len(&self) -> u64 {
        self.len.load(Ordering::Relaxed)
    }

    /// Whether the length is still unknown.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Verified bytes on disk, including those of earlier fetches.
    pub fn held(&self) -> u64 {
        self.held.load(Ordering::Relaxed)
    }

    /// Bytes received from peers in this fetch, hashes included.
    pub fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }
}

/// The result of a fetch.
#[derive(Debug)]
pub struct Fetched {
    pub len: u64,
    /// Bytes received from each peer, hashes included.
    pub from: BTreeMap<PeerId, u64>,
    /// The peers that failed, and how.
    pub faults: BTreeMap<PeerId, Fault>,
}

impl Fetched {
    /// The peers that sent data which no honest peer could have sent.
    pub fn liars(&self) -> Vec<PeerId> {
        fault::liars(&self.faults)
    }
}

/// The state shared by all workers of a fetch.
struct Job {
    subject: Subject,
    options: Options,
    target: Target,
    buffers: Buffers,
    picker: Mutex<PartPicker>,
    /// Each store operation holds a read lock. The fetch takes the write lock to wait for all of
    /// them.
    storing: Arc<RwLock<()>>,
    /// Wakes idle workers when there may be something new to request.
    wake: Notify,
    /// Wakes the supervisor when the source has named a peer.
    referred: Notify,
    progress: Arc<Progress>,
    from: Mutex<BTreeMap<PeerId, u64>>,
}

impl Job {
    fn picker(&self) -> MutexGuard<'_, PartPicker> {
        lock(&self.picker)
    }

    fn part_done(&self, part: u32) {
        self.picker().done(part);
        self.progress
            .held
            .store(self.target.held_bytes(), Ordering::Relaxed);
        self.wake.notify_waiters();
    }

    /// Stores the part that has proven the length. If that fails, so will the next part, or this one
    /// is fetched again. Blocks.
    fn keep(&self, proof: &length::Proof) {
        let part = tree::parts_of(proof.len) - 1;
        let groups = tree::groups_of_part(proof.len, part);
        self.received(proof.from, proof.encoded.len(), Duration::ZERO);
        if self.target.accept(&groups, &proof.encoded).is_ok() {
            self.part_done(part);
            self.progress
                .resumed
                .store(self.progress.held(), Ordering::Relaxed);
        }
    }

    fn received(&self, peer: PeerId, bytes: usize, span: Duration) {
        self.picker().record_rate(peer, bytes, span);
        self.progress
            .received
            .fetch_add(bytes as u64, Ordering::Relaxed);
        *lock(&self.from).entry(peer).or_default() += bytes as u64;
    }
}

/// Fetches a blob from `providers` into `store`. Returns when the blob is in the store, or, for a
/// range, when the range can be read.
///
/// If the fetch fails or is cancelled, the verified parts of a blob of more than 256 KiB stay on
/// disk, and the next fetch continues from there. If nothing was verified, nothing stays. Meanwhile
/// we serve what we have to other peers. Uses memory for two parts per provider.
#[instrument(level = "debug", skip_all, fields(blob = ?wanted.id.0), err(level = "debug"))]
pub async fn fetch<C: Connect>(
    store: &Store,
    connect: &C,
    wanted: Wanted,
    providers: impl Into<Providers>,
    options: Options,
    progress: Arc<Progress>,
) -> Result<Fetched, FetchError> {
    if let Some(len) = store.reuse(wanted.id) {
        progress.len.store(len, Ordering::Relaxed);
        progress.held.store(len, Ordering::Relaxed);
        return Ok(Fetched {
            len,
            from: BTreeMap::new(),
            faults: BTreeMap::new(),
        });
    }
    let mut providers = providers.into();
    let mut faults = BTreeMap::new();
    let mut proof = None;
    let len = match wanted.len {
        Some(len) => len,
        None => {
            let proving = length::prove(connect, &wanted, &mut providers, &options, &mut faults);
            proof.insert(proving.await?).len
        }
    };
    if len > wanted.max_bytes {
        return Err(FetchError::TooLong {
            len,
            max_bytes: wanted.max_bytes,
        });
    }
    let _expected = store.await_blob(Output { id: wanted.id, len });
    let sharing = providers.sharing.take();
    let job = Arc::new(prepare(store, &wanted, len, options, progress, sharing).await?);
    if let Some(proof) = proof {
        let job = Arc::clone(&job);
        blocking(move || job.keep(&proof))
            .await
            .map_err(PutError::from)?;
    }
    let ended = Supervisor::new(Arc::clone(&job), connect.clone(), providers, faults)
        .run(store)
        .await;
    // Store operations cannot be cancelled. Wait for those still running, because the files are
    // renamed or removed next.
    drop(job.storing.write().await);
    let finisher = store.clone();
    let finished = Arc::clone(&job);
    let faults = match ended {
        Ok(faults) => faults,
        Err(error) => {
            // The error of the fetch matters more than a failed cleanup.
            let _ = blocking(move || finished.target.give_up(&finisher)).await;
            return Err(error);
        }
    };
    let durability = wanted.durability;
    blocking(move || finished.target.finish(&finisher, durability))
        .await
        .map_err(PutError::from)??;
    let from = std::mem::take(&mut *lock(&job.from));
    tracing::debug!(len, ?from, "fetched");
    Ok(Fetched { len, from, faults })
}

async fn prepare(
    store: &Store,
    wanted: &Wanted,
    len: u64,
    options: Options,
    progress: Arc<Progress>,
    sharing: Option<Sharing>,
) -> Result<Job, FetchError> {
    let opener = store.clone();
    let id = wanted.id;
    let target = blocking(move || Target::open(&opener, id, len))
        .await
        .map_err(PutError::from)??;
    let parts = match &wanted.bytes {
        Some(bytes) => {
            part_at(bytes.start.min(len), len)
                ..part_at(bytes.end.saturating_sub(1).min(len), len) + 1
        }
        None => 0..tree::parts_of(len),
    };
    let missing = parts.filter(|&part| target.missing(part).is_some());
    let picker = PartPicker::new(
        missing,
        RandomState::new().build_hasher().finish(),
        options.overdue,
    )
    .with_sharing(sharing);
    progress.len.store(len, Ordering::Relaxed);
    progress.held.store(target.held_bytes(), Ordering::Relaxed);
    progress.resumed.store(progress.held(), Ordering::Relaxed);
    Ok(Job {
        subject: Subject {
            id,
            len: Some(len),
            max_bytes: wanted.max_bytes,
            activity: progress.activity.clone(),
        },
        options,
        target,
        buffers: store.buffers().clone(),
        picker: Mutex::new(picker),
        storing: Arc::default(),
        wake: Notify::new(),
        referred: Notify::new(),
        progress,
        from: Mutex::default(),
    })
}

fn part_at(byte: u64, len: u64) -> u32 {
    let part = byte / (GROUP_BYTES * u64::from(PART_GROUPS));
    u32::try_from(part)
        .unwrap_or(u32::MAX)
        .min(tree::parts_of(len) - 1)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
