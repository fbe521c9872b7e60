//! The journal on disk. Appending never waits; records are acknowledged in batches once they are
//! synced.
//!
//! The format is that of `pocketmesh_ledger::journal`, the rules are those of
//! specs/protocol/journal.md. A separate thread writes. While it syncs one batch, the next one
//! fills up. So a single record is synced at once, and under load many records share a sync.
//!
//! After a failed write or sync the journal never acknowledges anything again, and never retries.
//! Only a restart can find out what is on the disk.

mod checkpoint;
mod log;
mod mark;
mod replay;
mod scan;
mod segments;
#[cfg(test)]
mod tests;
mod writer;

pub use checkpoint::{Condense, REPLACED_MAX, Records, Visitor};
pub use mark::{BehindMark, Mark};
pub use scan::{Scanned, scan};
pub use segments::{Segment, archive, segments};

use crate::{
    FolderLock,
    reserve::{Reserve, WithReserve},
};
use checkpoint::{Checkpoints, Growth, RotateWithReserve, TailCounter};
use log::Log;
use pocketmesh_io::{
    atomic_file,
    files::{Disk, Files, System},
};
use pocketmesh_ledger::journal::{Chain, Header, PAYLOAD_BYTES_MAX, ReadError};
use pocketmesh_types::Hash;
use std::{
    error::Error,
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::mpsc;
use writer::{Item, Rotation, Writer};

/// The error of a caller that cannot use a record.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// The journal's file name in the data folder.
pub const FILE_NAME: &str = "journal";
/// Records that may wait to be written. This is ten times what arrives during one sync of a slow
/// phone's flash at 10,000 records per second.
pub const QUEUE_RECORDS_MAX: usize = 4096;
/// Bytes that may wait to be written: one record of the largest size, and some small ones.
pub const QUEUE_BYTES_MAX: usize = PAYLOAD_BYTES_MAX + (16 << 20);
/// Events that may wait for the caller. When the channel is full, the writer waits and the queue
/// fills up.
const EVENTS_MAX: usize = 64;

/// The appending end of an open journal.
///
/// [`append`](Self::append) queues a record, and [`Events`] reports when it is stored. Nothing may
/// depend on a record before that. Dropping the journal, or calling [`close`](Self::close), writes
/// what is queued.
///
/// ```
/// use pocketmesh_store::{FolderLock, Journal, journal::Event};
/// use pocketmesh_types::Hash;
///
/// let folder = tempfile::tempdir()?;
/// let lock = FolderLock::acquire(folder.path())?;
/// let mut opened = Journal::open(&lock, Hash::of(b"example"), |_number, _record| Ok(()))?;
///
/// opened.journal.append(b"a result".to_vec(), 7)?;
/// // From here on the record survives a power cut.
/// assert_eq!(opened.events.blocking_recv(), Some(Event::Stored(vec![7])));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Journal {
    queue: mpsc::Sender<Item>,
    shared: Arc<Shared>,
}

/// State shared by the appending end and the writer.
#[derive(Debug, Default)]
struct Shared {
    queued_bytes: AtomicUsize,
    failure: OnceLock<Failure>,
    /// Held while a caller appends records that are to share a sync.
    appending: Mutex<()>,
}

impl Shared {
    fn appending(&self) -> MutexGuard<'_, ()> {
        (self.appending.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

/// Receives the acknowledgements.
#[derive(Debug)]
pub struct Events(mpsc::Receiver<Event>);

/// An event of the writer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The records with these tokens are on disk, in the order in which they were appended.
    Stored(Vec<u64>),
    /// A checkpoint was taken. The next record has this number.
    Checkpoint(u64),
    /// Nothing will be acknowledged any more. This is the last event.
    Failed(Failure),
}

/// Why the journal has stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the journal could not be {step}: {reason}; the latest records may be lost, so it accepts no \
     more; {}",
    if *.disk_full {
        "free some disk space, and the daemon starts again by itself"
    } else {
        "check the disk and start it again"
    }
)]
pub struct Failure {
    pub step: &'static str,
    /// The error of the operating system.
    pub reason: String,
    /// Whether the disk or the user's quota was full.
    pub disk_full: bool,
}

/// Why a record was not accepted. Nothing of it has been written.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// Too many records are waiting. Append again after the next acknowledgement.
    #[error("the journal's queue is full; wait for an acknowledgement")]
    Full {
        /// The rejected record.
        payload: Vec<u8>,
    },
    #[error("a record of {0} bytes exceeds the limit of {PAYLOAD_BYTES_MAX} bytes; split it")]
    TooLong(usize),
    /// The writer has stopped.
    #[error(transparent)]
    Failed(Failure),
}

/// Why a journal could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: ReadError },
    #[error("failed to open the journal {}: {source}", .path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(
        "record {sequence} of the journal {} cannot be used ({source}): another version of the \
         program may have written it; start that one, or use another data folder",
        .path.display()
    )]
    Rejected {
        path: PathBuf,
        sequence: u64,
        /// The error of the caller.
        source: BoxError,
    },
}

/// What was found when the journal was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recovered {
    /// Records passed to the caller.
    pub records: u64,
    /// Length of a torn last batch that was cut off. It was never acknowledged, unless the disk
    /// damaged exactly that batch.
    pub truncated_bytes: u64,
    /// The number of the next record. If it is smaller than the index remembers, the journal was
    /// truncated or replaced by an older copy.
    pub next_sequence: u64,
    /// The chain value after the last record. Equal values mean equal histories.
    pub chain: Hash,
    /// Whether the journal is new.
    pub created: bool,
}

/// An open journal with its events.
#[derive(Debug)]
pub struct Opened {
    pub journal: Journal,
    pub events: Events,
    pub recovered: Recovered,
}

/// A journal that has been read, and that writes nothing yet.
pub struct Replayed {
    folder: FolderLock,
    file: File,
    recovered: Recovered,
    chain: Chain,
    rotation: Option<Rotation<File>>,
}

impl Replayed {
    /// Starts its thread. That may take a checkpoint at once, so whatever the caller has to save of
    /// the records must be on disk by now.
    pub fn start(self) -> Result<Opened, OpenError> {
        let reserve = Reserve::of(self.folder.path());
        let rotation = self.rotation.map(|Rotation { growth, rotator }| {
            let rotator = RotateWithReserve {
                rotator,
                reserve: reserve.clone(),
            };
            Rotation {
                growth,
                rotator: Box::new(rotator),
            }
        });
        let disk = WithReserve {
            disk: self.file,
            reserve,
        };
        let path = self.folder.path().join(FILE_NAME);
        let (journal, events) = Journal::start(disk, self.chain, Some(self.folder), rotation)
            .map_err(|source| OpenError::Io { path, source })?;
        Ok(Opened {
            journal,
            events,
            recovered: self.recovered,
        })
    }
}

impl Journal {
    /// Opens the journal of a folder, or creates one. Passes every record to `replay`, in order,
    /// with its number. If an error is returned, the caller must discard what it has built from
    /// them: damage may become visible only after the last good record.
    ///
    /// The folder stays locked until the last queued record is written. Blocks, so do not call it
    /// from an async task.
    pub fn open(
        folder: &FolderLock,
        context: Hash,
        replay: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
    ) -> Result<Opened, OpenError> {
        let (file, recovered, chain, _) = open_in(&System, folder.path(), context, replay)?;
        let replayed = Replayed {
            folder: folder.clone(),
            file,
            recovered,
            chain,
            rotation: None,
        };
        replayed.start()
    }

    /// Reads the journal like [`open`](Self::open). Once it is started, it takes a checkpoint
    /// whenever it has grown enough since the last one.
    pub fn replay(
        folder: &FolderLock,
        context: Hash,
        mut replay: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
        condense: impl Condense + 'static,
    ) -> Result<Replayed, OpenError> {
        let mut tail = TailCounter::default();
        let (file, recovered, chain, growth) =
            open_in(&System, folder.path(), context, |sequence, payload| {
                tail.count(sequence, condense.obsoletes(payload));
                replay(sequence, payload)
            })?;
        let replaced = tail.replaced();
        let checkpoints = Checkpoints {
            files: System,
            folder: folder.path().to_owned(),
            context,
            condense,
        };
        let rotation = Rotation {
            growth: Growth { replaced, ..growth },
            rotator: Box::new(checkpoints),
        };
        Ok(Replayed {
            folder: folder.clone(),
            file,
            recovered,
            chain,
            rotation: Some(rotation),
        })
    }

    /// Queues a record. Once it is on disk, its `token` is returned in [`Event::Stored`]. Never
    /// waits.
    pub fn append(&self, payload: Vec<u8>, token: u64) -> Result<(), AppendError> {
        let bytes = payload.len();
        if bytes > PAYLOAD_BYTES_MAX {
            return Err(AppendError::TooLong(bytes));
        }
        if self.shared.queued_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > QUEUE_BYTES_MAX {
            self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Err(AppendError::Full { payload });
        }
        self.queue
            .try_send(Item { payload, token })
            .map_err(|error| {
                self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
                match error {
                    mpsc::error::TrySendError::Full(item) => AppendError::Full {
                        payload: item.payload,
                    },
                    mpsc::error::TrySendError::Closed(_) => AppendError::Failed(self.failure()),
                }
            })
    }

    /// Keeps the writer from starting a batch until the guard is dropped. Without it, the first of
    /// several records wakes the writer, and the others wait for a second sync.
    pub fn together(&self) -> impl Drop {
        self.shared.appending()
    }

    /// Accepts no more records. Those queued are still written and acknowledged. [`Events`] ends
    /// after that, when the lock of the folder has been released.
    pub fn close(self) {}

    fn start<D: Disk>(
        disk: D,
        chain: Chain,
        folder: Option<FolderLock>,
        rotation: Option<Rotation<D>>,
    ) -> io::Result<(Self, Events)> {
        let (queue, queued) = mpsc::channel(QUEUE_RECORDS_MAX);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let shared = Arc::new(Shared::default());
        let log = Log::new(disk, chain);
        Writer {
            log,
            rotation,
            queue: queued,
            events: sender,
            shared: shared.clone(),
            folder,
        }
        .spawn()?;
        Ok((Self { queue, shared }, Events(events)))
    }

    fn failure(&self) -> Failure {
        let unknown = || Failure {
            step: "written",
            reason: "its writer has ended".into(),
            disk_full: false,
        };
        self.shared.failure.get().cloned().unwrap_or_else(unknown)
    }
}

impl Events {
    /// The next event. `None` once the journal is closed and everything is written, or after
    /// [`Event::Failed`].
    pub async fn recv(&mut self) -> Option<Event> {
        self.0.recv().await
    }

    /// The same for a thread that is not async.
    pub fn blocking_recv(&mut self) -> Option<Event> {
        self.0.blocking_recv()
    }
}

/// Opens or creates the journal of a folder in any file system.
fn open_in<F: Files>(
    files: &F,
    folder: &Path,
    context: Hash,
    replay: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<(F::File, Recovered, Chain, Growth), OpenError> {
    let path = folder.join(FILE_NAME);
    let io_error = |source| OpenError::Io {
        path: path.clone(),
        source,
    };
    // A crash interrupted a checkpoint before the rename. If this file cannot be removed, that only
    // matters to the next checkpoint.
    if files
        .exists(&folder.join(checkpoint::NEXT_NAME))
        .map_err(io_error)?
    {
        let _ = files.remove(&folder.join(checkpoint::NEXT_NAME));
    }
    let created = !files.exists(&path).map_err(io_error)?;
    if created {
        let header = Header {
            context,
            genesis: Hash(random().map_err(io_error)?),
            first_sequence: 0,
        }
        .encode();
        atomic_file::create_in(files, &path, &header, atomic_file::Access::Owner)
            .map_err(io_error)?;
    }
    let mut file = files.open(&path).map_err(io_error)?;
    let (recovered, chain, growth) =
        replay::replay(&mut file, context, replay).map_err(|error| error.at(&path))?;
    Ok((
        file,
        Recovered {
            created,
            ..recovered
        },
        chain,
        growth,
    ))
}

fn random() -> io::Result<[u8; 32]> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes)
}
