//! The files of a locker, at a device that has its words.

pub mod bulk;
mod cancel;
mod chunks;
mod compact;
pub mod draft;
mod evidence;
mod flush;
pub mod index;
mod plan;
pub mod progress;
mod read;
pub mod retention;
mod shipment;
pub mod snapshots;
mod spool;
pub mod uploads;
pub mod usage;
pub mod view;
pub mod waiting;

use crate::{
    Error, Result, Tenancy,
    format::{commit::Change, keys::Keys, pack::PackId},
};
use draft::Draft;
use index::{HIDDEN, Index};
use parking_lot::Mutex;
use pocketmesh_io::blocking;
use pocketmesh_types::{limits, rental::Head, size::Size};
use spool::Spool;
use std::{
    collections::HashSet,
    fs::File,
    ops::Range,
    sync::{Arc, OnceLock, atomic::AtomicU64},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

/// With this much on their way to the keepers, writers wait.
const SPOOL_BYTES_MAX: u64 = 256 << 20;
/// A waiting writer gives up if the keepers still fail after this time.
const ROOM_TIMEOUT: Duration = Duration::from_secs(60);
/// Keepers that are only away get longer.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// The most extents of one file. More would not fit into a commit.
const EXTENTS_MAX: usize = 1_400_000;

/// A change is durable on this device when [`change`](Self::change) returns, and visible at once.
/// [`run`](Self::run) brings changes to the keepers in their order.
pub struct Locker {
    tenancy: Arc<Tenancy>,
    pub(crate) keys: Keys,
    /// Whether it shows an earlier time, and follows no newer papers.
    is_frozen: bool,
    /// Always locked before the state of the tenancy.
    spool: Mutex<Spool>,
    backlog: watch::Sender<Backlog>,
    progress: progress::Progress,
    /// The packs in the spool whose changes the owner has taken back.
    cancelled: watch::Sender<HashSet<PackId>>,
    cancellations: AtomicU64,
    pins: snapshots::Pins,
    hurry: Notify,
    safe: watch::Sender<Option<Head>>,
    /// After a failed sync, the system may have thrown away what it reports as written.
    broken: OnceLock<Error>,
}

/// The data that is on this disk, but not safe at the keepers yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Backlog {
    pub bytes: u64,
    /// The numbers of the waiting batches. Everything stored so far is safe once a later range
    /// starts at this one's end.
    pub batches: Range<u64>,
    has_closed: bool,
    /// Somebody waits for the batches below this number.
    awaited_end: u64,
    /// Why the last attempt has failed.
    pub obstacle: Option<Error>,
}

/// Fails for what cannot be the path of a file.
pub fn check_path(path: &str) -> Result<()> {
    let max = limits::STORED_PATH_BYTES_MAX;
    if (1..=max).contains(&path.len()) && !path.contains(HIDDEN) {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "a path has 1 to {max} bytes, and none is zero: choose another"
    )))
}

/// The same for a file of this machine, which may be meant for a snapshot only.
fn check_upload_path(path: &str) -> Result<()> {
    match snapshots::staging::split(path) {
        Some((top, rest)) => check_path(&[top, rest].concat()),
        None => check_path(path.trim_prefix(snapshots::ASIDE)),
    }
}

fn too_large() -> Error {
    let max = Size(limits::STORED_FILE_BYTES_MAX);
    Error::Invalid(format!("a stored file has at most {max}: split it"))
}

impl Locker {
    pub(crate) async fn open(tenancy: Arc<Tenancy>, keys: Keys, is_frozen: bool) -> Result<Self> {
        let folder = tenancy.folder.child("spool");
        let (spool, pending) = blocking(move || Spool::open(folder)).await?;
        {
            let index = &mut tenancy.state().index;
            index.pending = pending.into();
            index.apply_pending();
            let retained = retention::retained_packs(index, index.clock.confirmed());
            index.retained = retained.unwrap_or_default();
        }
        let locker = Self {
            tenancy,
            keys,
            is_frozen,
            spool: Mutex::new(spool),
            backlog: watch::Sender::default(),
            progress: progress::Progress::default(),
            cancelled: watch::Sender::default(),
            cancellations: AtomicU64::new(0),
            pins: snapshots::Pins::default(),
            hurry: Notify::new(),
            safe: watch::Sender::default(),
            broken: OnceLock::new(),
        };
        locker.on_spooled(&locker.spool.lock());
        Ok(locker)
    }

    /// Sends batches and compacts packs, without an end.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(flush::run(&self), compact::run(&self));
    }

    pub fn tenancy(&self) -> &Tenancy {
        &self.tenancy
    }

    /// Whether it was restored as of an earlier time, and is read-only.
    pub fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    pub fn backlog(&self) -> watch::Receiver<Backlog> {
        self.backlog.subscribe()
    }

    /// Sends the backlog without the usual pause.
    pub fn hurry(&self) {
        self.hurry.notify_one();
    }

    /// The protocol has found a head safe.
    pub fn on_safe(&self, head: Head) {
        self.safe.send_replace(Some(head));
    }

    fn on_spooled(&self, spool: &Spool) {
        self.backlog.send_modify(|backlog| {
            backlog.bytes = spool.bytes();
            backlog.batches = spool.numbers();
            backlog.has_closed = spool.has_closed();
        });
    }

    /// Fails unless this device is the writer.
    pub fn check_writer(&self) -> Result<()> {
        if self.is_frozen {
            return Err(Error::ReadOnly);
        }
        let writer = self.tenancy.state().papers.deed.body.writer;
        if writer != self.tenancy.me() {
            return Err(Error::OtherWriter(writer));
        }
        self.broken.get().cloned().map_or(Ok(()), Err)
    }

    fn sync_file(&self, file: &File) -> Result<()> {
        let broken =
            |error: std::io::Error| self.broken.get_or_init(|| Error::Disk(error.to_string()));
        file.sync_data().map_err(|error| broken(error).clone())
    }

    async fn wait_for_room(&self) -> Result<()> {
        self.check_writer()?;
        let mut backlog = self.backlog();
        // On a full disk, what waits makes room when it has gone.
        let has_room =
            |it: &Backlog| it.bytes < SPOOL_BYTES_MAX && (it.bytes == 0 || !self.is_disk_full());
        let mut unhindered = Instant::now();
        while timeout(ROOM_TIMEOUT, backlog.wait_for(has_room))
            .await
            .is_err()
        {
            match backlog.borrow().obstacle.clone() {
                None => unhindered = Instant::now(),
                Some(Error::KeepersAway { .. }) if unhindered.elapsed() < OUTAGE_TIMEOUT => {}
                Some(obstacle) => return Err(obstacle),
            }
        }
        Ok(())
    }

    fn is_disk_full(&self) -> bool {
        self.tenancy.links.host.is_disk_full()
    }

    /// Reads the index.
    pub fn view<T>(&self, look: impl FnOnce(&Index) -> T) -> Result<T> {
        let state = self.tenancy.state();
        state.check().map(|()| look(&state.index))
    }

    /// Makes the changes that `decide` derives from the index, all or none, and with no other change
    /// in between. `draft` has the new bytes that they use. Returns the changes.
    pub async fn change<E: From<Error> + Send + 'static>(
        self: &Arc<Self>,
        draft: Option<Draft>,
        decide: impl FnOnce(&Index) -> Result<Vec<Change>, E> + Send + 'static,
    ) -> Result<Vec<Change>, E> {
        let this = Arc::clone(self);
        let change = move || {
            let mut logged = draft.as_ref().map(Draft::lists).unwrap_or_default();
            this.check_writer()?;
            let mut spool = this.spool.lock();
            let changes = this.view(decide)??;
            let mut entries = changes.iter().flat_map(|change| &change.entry);
            if entries.any(|it| {
                it.extents.len() > EXTENTS_MAX || it.size() > limits::STORED_FILE_BYTES_MAX
            }) {
                return Err(too_large().into());
            }
            if changes.is_empty() {
                return Ok(changes);
            }
            logged.extend(this.view(|index| index.with_dates(&changes))?);
            let log = spool.log(&logged).map_err(Error::from)?;
            let mut state = this.tenancy.state();
            for change in logged {
                state.index.apply(change.clone());
                state.index.pending.push_back(change);
            }
            drop(state);
            this.on_spooled(&spool);
            // Writers sync side by side, and the system joins their syncs.
            drop(spool);
            this.sync_file(&log)?;
            Ok(changes)
        };
        blocking(change).await
    }
}
