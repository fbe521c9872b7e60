//! The index: a sled database for data that can be rebuilt, such as lookups over the journal, known
//! peers and notes on blobs.
//!
//! Only small signed claims have no other copy, and their loss costs only proofs of fraud.
//!
//! sled 0.34 reacts to damage with a panic as often as with an error. So we open it on a separate
//! thread and guard every later call. A damaged index is moved aside and replaced by an empty one,
//! which the caller fills again. It never stops the daemon.

mod flusher;
mod tree;

use crate::{FolderLock, reserve::is_disk_full};
use flusher::Flusher;
use pocketmesh_io::atomic_file;
use std::{
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
pub use tree::{Tree, UseError};

/// The cache size for a phone. sled's own default is 1 GiB.
pub const CACHE_BYTES_DEFAULT: u64 = 16 << 20;
/// How often sled's own thread reclaims space, in milliseconds. Writes reclaim some too. *Guess*.
const RECLAIM_EVERY_MS: u64 = 15_000;
/// The name of the thread that opens sled. A damaged index may make it panic. We handle that, but
/// Rust prints the panic first. To silence it, the binary's panic hook can check for this name.
pub const OPENER_THREAD: &str = "index-open";
/// Damaged indexes kept for inspection. Older ones are removed.
const DAMAGED_KEPT: u32 = 3;
const FOLDER_NAME: &str = "index";
/// How long an opening waits for sled's lock. A dropped index keeps it until sled's background
/// threads let go of the file, and so does a child process between fork and exec. *Guess*.
const LOCK_WAIT: Duration = Duration::from_secs(10);
const LOCK_RETRY_EVERY: Duration = Duration::from_millis(10);

/// An open index. Get the maps in it with [`tree`](Self::tree).
#[derive(Debug)]
pub struct Index {
    sled: Guarded,
}

/// The state of the index when it was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// It is readable. A crash may have cost the changes since the last flush. sled also drops a
    /// torn end of its log silently, so more may be missing (measured: 12 % of the pairs after the
    /// last megabyte of the file was cut off). Callers that need complete data must compare it with
    /// the journal.
    Kept,
    /// There was none. The new one is empty.
    Created,
    /// It was damaged and has been moved aside. The new one is empty and must be filled from the
    /// journal.
    Rebuilt { reason: String },
}

/// Why no index could be opened.
#[derive(Debug, thiserror::Error)]
#[error("failed to open the index {}: {source}", .path.display())]
pub struct OpenError {
    path: PathBuf,
    source: io::Error,
}

impl OpenError {
    /// Whether the disk or the user's quota was full.
    pub fn is_disk_full(&self) -> bool {
        is_disk_full(&self.source)
    }
}

/// A sled database whose panics are caught.
#[derive(Debug, Clone, Default)]
struct Guarded {
    /// `None` while it is being dropped, and if there is no index.
    db: Option<sled::Db>,
    /// Set after the first panic. sled's state may be inconsistent then, so we never call it again.
    broken: Arc<AtomicBool>,
    flusher: Arc<Flusher>,
}

/// Why an attempt to open sled failed.
enum OpenFailure {
    /// The environment is at fault: no space, no permission, or the database is still open.
    Environment(io::Error),
    Damaged(String),
}

impl Index {
    /// Opens the index of a folder. `cache_bytes` is the approximate size of its cache. Blocks.
    pub fn open(folder: &FolderLock, cache_bytes: u64) -> Result<(Self, Condition), OpenError> {
        let path = folder.path().join(FOLDER_NAME);
        let error = |source| OpenError {
            path: path.clone(),
            source,
        };
        let existed = path.try_exists().map_err(error)?;
        match try_open(&path, cache_bytes) {
            Ok(sled) => Ok((
                Self { sled },
                if existed {
                    Condition::Kept
                } else {
                    Condition::Created
                },
            )),
            Err(OpenFailure::Environment(source)) => Err(error(source)),
            Err(OpenFailure::Damaged(reason)) => {
                let aside = move_aside(&path).map_err(error)?;
                tracing::warn!(
                    aside = %aside.display(),
                    reason,
                    "the index was damaged and starts empty"
                );
                match try_open(&path, cache_bytes) {
                    Ok(sled) => Ok((Self { sled }, Condition::Rebuilt { reason })),
                    Err(OpenFailure::Environment(source)) => Err(error(source)),
                    Err(OpenFailure::Damaged(again)) => Err(error(io::Error::other(again))),
                }
            }
        }
    }

    /// A placeholder for when the disk has no room for an index. Reads fail with
    /// [`UseError::Absent`], and writes are ignored. Everything can be rebuilt when there is room.
    pub fn absent() -> Self {
        Self {
            sled: Guarded::default(),
        }
    }

    pub fn is_absent(&self) -> bool {
        self.sled.db.is_none()
    }

    /// The tree `name`, created if necessary.
    pub fn tree(&self, name: &str) -> Result<Tree, UseError> {
        if self.is_absent() {
            return Ok(Tree {
                tree: None,
                sled: self.sled.clone(),
            });
        }
        let tree = self.sled.run(|db| db.open_tree(name))?;
        Ok(Tree {
            tree: Some(tree),
            sled: self.sled.clone(),
        })
    }

    /// Removes the tree `name` with everything in it.
    pub fn drop_tree(&self, name: &str) -> Result<(), UseError> {
        self.sled.run(|db| db.drop_tree(name))?;
        self.sled.flusher.on_change();
        Ok(())
    }

    /// Returns once all changes are on disk. Without this call they wait for the next flush.
    /// Blocks.
    pub fn flush(&self) -> Result<(), UseError> {
        self.sled.run(|db| db.flush()).map(drop)
    }
}

impl Guarded {
    /// Guards the database in the folder `path`, and starts its flusher.
    fn new(db: sled::Db, path: &Path) -> io::Result<Self> {
        let mut guarded = Self {
            db: Some(db),
            broken: Arc::default(),
            flusher: Arc::default(),
        };
        let sled = guarded.clone();
        // On Linux, sled's `flush` syncs neither the length of its file nor the drive's cache.
        let file = fs::File::open(path.join("db"))?;
        guarded.flusher = Arc::new(Flusher::start(move || {
            if let Err(error) = sled.run(|db| db.flush().and_then(|_| Ok(file.sync_all()?))) {
                tracing::warn!(%error, "failed to flush the index");
            }
        })?);
        Ok(guarded)
    }

    fn run<T>(&self, call: impl FnOnce(&sled::Db) -> sled::Result<T>) -> Result<T, UseError> {
        let db = self.db.as_ref().ok_or(UseError::Absent)?;
        self.guard(|| call(db))
    }

    fn guard<T>(&self, call: impl FnOnce() -> sled::Result<T>) -> Result<T, UseError> {
        if self.broken.load(Ordering::Relaxed) {
            return Err(UseError::Broken);
        }
        match catch_unwind(AssertUnwindSafe(call)) {
            Ok(result) => Ok(result?),
            Err(_) => {
                self.broken.store(true, Ordering::Relaxed);
                Err(UseError::Broken)
            }
        }
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        drop_guarded(self.db.take());
    }
}

/// Drops `value`. The last handle flushes the database, which can panic on a damaged file.
fn drop_guarded<T>(value: T) {
    let _ = catch_unwind(AssertUnwindSafe(|| drop(value)));
}

fn try_open(path: &Path, cache_bytes: u64) -> Result<Guarded, OpenFailure> {
    let config = sled::Config::new()
        .path(path)
        .cache_capacity(cache_bytes)
        .flush_every_ms(Some(RECLAIM_EVERY_MS));
    let opener = thread::Builder::new().name(OPENER_THREAD.into());
    let opener = opener
        .spawn(move || open_when_unlocked(&config).and_then(read_all))
        .map_err(OpenFailure::Environment)?;
    match opener.join() {
        Ok(Ok(db)) => Guarded::new(db, path).map_err(OpenFailure::Environment),
        Ok(Err(error)) => Err(classify(error)),
        Err(panic) => Err(OpenFailure::Damaged(panic_text(&*panic))),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "flock cannot wait with a time limit"
)]
fn open_when_unlocked(config: &sled::Config) -> sled::Result<sled::Db> {
    let deadline = Instant::now() + LOCK_WAIT;
    loop {
        match config.open() {
            Err(sled::Error::Io(error)) if is_locked(&error) && Instant::now() < deadline => {
                thread::sleep(LOCK_RETRY_EVERY);
            }
            opened => return opened,
        }
    }
}

/// sled's lock error can be recognised only by its text.
fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("could not acquire lock")
}

/// Reads every page. sled verifies a page only when it is first read, so this finds damage now,
/// while starting over is cheap.
fn read_all(db: sled::Db) -> sled::Result<sled::Db> {
    for name in db.tree_names() {
        for entry in &db.open_tree(name)? {
            entry?;
        }
    }
    Ok(db)
}

/// Decides whether to move the index aside. We do so for every error that a new index would not run
/// into as well.
fn classify(error: sled::Error) -> OpenFailure {
    use io::ErrorKind;
    match error {
        sled::Error::Io(error) => {
            let environment = matches!(
                error.kind(),
                ErrorKind::PermissionDenied
                    | ErrorKind::StorageFull
                    | ErrorKind::QuotaExceeded
                    | ErrorKind::ReadOnlyFilesystem
                    | ErrorKind::OutOfMemory
            );
            // EMFILE and ENFILE have no `ErrorKind`.
            let no_files = matches!(error.raw_os_error(), Some(23 | 24));
            if environment || no_files || is_locked(&error) {
                OpenFailure::Environment(error)
            } else {
                OpenFailure::Damaged(error.to_string())
            }
        }
        other => OpenFailure::Damaged(other.to_string()),
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("sled panicked")
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Renames the folder to the first free name of `index.damaged-1`, `-2`, and so on. If all are
/// taken, the oldest is removed.
fn move_aside(path: &Path) -> io::Result<PathBuf> {
    let name = |number: u32| path.with_extension(format!("damaged-{number}"));
    if name(DAMAGED_KEPT).try_exists()? {
        fs::remove_dir_all(name(1))?;
        for number in 2..=DAMAGED_KEPT {
            fs::rename(name(number), name(number - 1))?;
        }
    }
    let free = (1..=DAMAGED_KEPT)
        .map(name)
        .find(|name| !name.exists())
        .unwrap_or_else(|| name(DAMAGED_KEPT));
    fs::rename(path, &free)?;
    atomic_file::sync_folder(path.parent().unwrap_or(Path::new(".")))?;
    Ok(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sled_is_not_called_again_after_a_panic() {
        let home = tempfile::tempdir().unwrap();
        let lock = FolderLock::acquire(home.path()).unwrap();
        let (index, _) = Index::open(&lock, CACHE_BYTES_DEFAULT).unwrap();
        let tree = index.tree("peers").unwrap();
        tree.put(b"key", b"value").unwrap();
        let broken = index
            .sled
            .guard(|| -> sled::Result<()> { panic!("sled found damage") });
        assert!(matches!(broken, Err(UseError::Broken)));
        assert!(matches!(tree.get(b"key"), Err(UseError::Broken)));
        assert_eq!(tree.scan_prefix(b"").filter(Result::is_err).count(), 1);
        assert!(matches!(index.flush(), Err(UseError::Broken)));
    }
}
