//! Puts a backup in the place of what a data folder has. specs/protocol/housekeeping.md §5.
//!
//! [`Prepared::new`] copies the backup into the data folder, where it has no effect yet.
//! [`Prepared::commit`] then exchanges the entries by renaming them. What stays is never moved or
//! copied, and what is replaced is never deleted.

mod exchange;
mod records;

use super::{
    backup::{self, BackupError, Copied},
    entry_of,
};
use exchange::Exchange;
use pocketmesh_device::State;
use pocketmesh_home::services::Change;
use pocketmesh_home::{
    Home, KeyError, OpenError, is_foreign_journal, journal_context,
    layout::{self, Restore},
    services,
};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_store::{FolderLock, LockError, journal};
use pocketmesh_types::mode::Mode;
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, Permissions},
    io,
    ops::ControlFlow,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

/// The file with the [`Report`], beside the replaced entries.
const REPORT: &str = "restore.json";

/// Why a backup was not restored. Only [`Unfinished`](Self::Unfinished) leaves the folder changed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Refused(#[from] Mismatch),
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Copy(#[from] BackupError),
    #[error("failed to bring the copied journal up to date: {0}")]
    Journal(#[source] journal::BoxError),
    #[error(
        "failed to use {path}: {error}; check the permissions and the free space",
        path = .0.display(),
        error = .1
    )]
    Io(PathBuf, #[source] io::Error),
    #[error(
        "the restore is unfinished, and nothing is lost: {0}; mend that, and repeat the command"
    )]
    Unfinished(#[source] io::Error),
}

/// Why a backup and a data folder do not go together.
#[derive(Debug, thiserror::Error)]
pub enum Mismatch {
    #[error(
        "{} is not a complete backup: name a folder that `pocketmesh data-dir backup` has made",
        .0.display()
    )]
    NoBackup(PathBuf),
    #[error(
        "a daemon is using the backup {}: stop it, because both would be the same peer",
        .0.display()
    )]
    BackupInUse(PathBuf),
    #[error(
        "the data folder {} is a part of that backup: choose another with --data-dir",
        .0.display()
    )]
    InsideBackup(PathBuf),
    #[error("{} is neither empty nor a data folder: choose another with --data-dir", .0.display())]
    NoDataFolder(PathBuf),
    #[error(
        "{} belongs to another peer or network than the backup: move it away, or choose a new \
         folder with --data-dir",
        .0.display()
    )]
    OtherPeer(PathBuf),
    #[error("{} belongs to another user: run the command as that user", .0.display())]
    OtherUser(PathBuf),
    #[error(
        "{} is on another file system than the data folder, and cannot be set aside: unmount it \
         or move it first",
        .0.display()
    )]
    OtherFileSystem(PathBuf),
}

/// What the owner has to know about a restore. It is saved, so that it outlasts a kill.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The absolute path of the backup.
    pub backup: String,
    pub files: u64,
    pub bytes: u64,
    /// What is damaged or missing in the backup.
    pub faults: Vec<String>,
    /// The keys of the settings that have stayed, and have another value in the backup.
    pub differing_settings: Vec<String>,
    /// Whether the device was set to `provide never`, because its settings were unreadable.
    pub is_paused: bool,
    /// Whether the folder had a sound journal. If not, the fleet and the spent privacy budgets may
    /// be as old as the backup.
    pub had_journal: bool,
}

/// A finished restore.
#[derive(Debug)]
pub struct Restored {
    pub report: Report,
    /// The folder with what was replaced. `None` if nothing was.
    pub replaced: Option<PathBuf>,
}

/// A backup that is copied into a locked data folder. Dropping this removes the copy.
#[derive(Debug)]
pub struct Prepared {
    lock: FolderLock,
    report: Report,
}

impl Prepared {
    /// Copies the backup `from` into the data folder `dir`, which may be damaged or missing.
    /// Blocks, and syncs nothing. Call [`resume`] first.
    pub fn new(
        from: &Path,
        dir: &Path,
        progress: impl FnMut(Copied) -> ControlFlow<()>,
    ) -> Result<Self, RestoreError> {
        let backup = open_backup(from)?;
        // Locking creates a file, which a folder of something else must not get.
        require_match(&backup, dir)?;
        let mut prepared = Self {
            lock: FolderLock::acquire(dir)?,
            report: Report::default(),
        };
        // Another process may have created a peer just before the folder was locked.
        require_match(&backup, dir)?;
        let copy = Exchange(dir).begin().map_err(at(dir))?;
        require_movable(dir, &copy)?;
        let (copied, faults) = backup::copy(&backup, &copy, progress)?;
        backup::complete(&backup, &copy)?;
        let context = journal_context(backup.first_network(), &backup.seed()?.peer());
        prepared.report = Report {
            backup: from.to_string_lossy().into(),
            files: copied.files,
            bytes: copied.bytes,
            faults,
            differing_settings: backup.settings_that_differ_in(dir),
            is_paused: has_peer(dir) && Home::config_in(dir).is_err(),
            had_journal: records::carry_over(dir, &copy, context).map_err(RestoreError::Journal)?,
        };
        let change = Change::Restoring {
            copy: &copy,
            had_journal: prepared.report.had_journal,
        };
        services::announce(dir, change).map_err(at(dir))?;
        prepared.save().map_err(at(dir))?;
        Ok(prepared)
    }

    /// Exchanges the entries. Call this when all of the copy is on disk.
    pub fn commit(self) -> Result<Restored, RestoreError> {
        let dir = self.lock.path();
        // The backup's settings may lack a denial that the unreadable ones had.
        if self.report.is_paused {
            pause(dir).map_err(at(dir))?;
        }
        // The top of a mounted disk may not be ours to change. Each restored file is private too.
        let _ = fs::set_permissions(dir, Permissions::from_mode(0o700));
        Exchange(dir).commit().map_err(at(dir))?;
        finish(dir, self.report.clone())
    }

    /// Writes what joins the replaced entries. With the settings, they are a backup themselves.
    fn save(&self) -> io::Result<()> {
        let dir = self.lock.path();
        let aside = layout::PARTIAL_RESTORE.path(dir);
        if has_peer(dir) && !self.report.is_paused {
            fs::copy(layout::CONFIG.path(dir), layout::CONFIG.path(&aside))?;
        }
        atomic_file::replace(
            &aside.join(REPORT),
            &serde_json::to_vec(&self.report)?,
            Access::Owner,
        )
    }
}

impl Drop for Prepared {
    fn drop(&mut self) {
        // If this fails, the next restore removes the copy.
        let _ = Exchange(self.lock.path()).discard();
    }
}

/// Finishes a restore of the data folder `dir` that was interrupted after its commit, if there is
/// one. That needs no backup.
pub fn resume(dir: &Path) -> Result<Option<Restored>, RestoreError> {
    let restoring = layout::RESTORING.path(dir);
    if !restoring.exists() {
        return Ok(None);
    }
    let _lock = FolderLock::acquire(dir)?;
    let saved = fs::read(restoring.join(REPORT));
    // Without a report, this is somebody else's folder of that name.
    let saved = saved.map_err(|_| Mismatch::NoDataFolder(dir.into()))?;
    finish(dir, serde_json::from_slice(&saved).unwrap_or_default()).map(Some)
}

fn finish(dir: &Path, report: Report) -> Result<Restored, RestoreError> {
    let aside = Exchange(dir).finish().map_err(RestoreError::Unfinished)?;
    // The restore is done, so a leftover is no failure.
    let _ = fs::remove_file(aside.join(REPORT));
    let was_empty = fs::remove_dir(&aside).is_ok();
    Ok(Restored {
        report,
        replaced: (!was_empty).then_some(aside),
    })
}

fn open_backup(from: &Path) -> Result<Home, RestoreError> {
    if Home::is_in_use(from) {
        return Err(Mismatch::BackupInUse(from.into()).into());
    }
    Home::open(from).map_err(|error| match error {
        OpenError::NotInitialised(_) | OpenError::Damaged { .. } => {
            Mismatch::NoBackup(from.into()).into()
        }
        error => error.into(),
    })
}

/// Whether `dir` is a peer's folder, however damaged.
fn has_peer(dir: &Path) -> bool {
    let marks = [
        layout::KEY,
        layout::NETWORK,
        layout::VERSION,
        layout::JOURNAL,
    ];
    // A single name could belong to anybody's folder.
    marks
        .iter()
        .filter(|entry| entry.path(dir).is_file())
        .count()
        > 1
        || Home::peer_in(dir).is_some()
}

/// Fails unless `dir` is the folder of the backup's peer, or nobody's.
fn require_match(backup: &Home, dir: &Path) -> Result<(), RestoreError> {
    if backup::is_inside(backup, dir) {
        return Err(Mismatch::InsideBackup(dir.into()).into());
    }
    if let Err(error @ OpenError::OtherVersion { .. }) = Home::open(dir) {
        return Err(error.into());
    }
    if let Some(service) = services::missing_in(dir) {
        return Err(OpenError::MissingService(dir.into(), service).into());
    }
    let stays = |file: fs::DirEntry| {
        entry_of(Path::new(&file.file_name()))
            .is_some_and(|entry| entry.restore != Restore::Replaced)
    };
    if !has_peer(dir) && !fs::read_dir(dir).into_iter().flatten().flatten().all(stays) {
        return Err(Mismatch::NoDataFolder(dir.into()).into());
    }
    let peer = backup.seed()?.peer();
    let network = backup.first_network();
    // Any 32 bytes are a key, so a damaged one looks like another peer's. The journal tells.
    let is_same_peer = match Home::peer_in(dir) {
        Some(present) if present == peer => true,
        Some(_) => {
            journal::Segment::open(layout::JOURNAL.path(dir), journal_context(network, &peer))
                .is_ok()
        }
        None => !is_foreign_journal(dir, network, &peer),
    };
    let is_other_network =
        Home::config_in(dir).is_ok_and(|config| config.network != backup.config().network);
    if !is_same_peer || is_other_network {
        return Err(Mismatch::OtherPeer(dir.into()).into());
    }
    Ok(())
}

/// Fails if the new folder `copy` shows that the exchange would get stuck, or leave files that the
/// daemon cannot read.
fn require_movable(dir: &Path, copy: &Path) -> Result<(), RestoreError> {
    let ours = fs::metadata(copy).map_err(at(copy))?;
    if fs::metadata(layout::KEY.path(dir)).is_ok_and(|key| key.uid() != ours.uid()) {
        return Err(Mismatch::OtherUser(dir.into()).into());
    }
    let is_elsewhere = |path: &PathBuf| {
        path.symlink_metadata()
            .is_ok_and(|about| about.is_dir() && about.dev() != ours.dev())
    };
    match Exchange(dir).outgoing(copy).into_iter().find(is_elsewhere) {
        Some(path) => Err(Mismatch::OtherFileSystem(path).into()),
        None => Ok(()),
    }
}

/// Does what `provide never` does.
fn pause(dir: &Path) -> io::Result<()> {
    let path = layout::DEVICE.path(dir);
    let saved = serde_json::from_slice(&fs::read(&path).unwrap_or_default());
    let mut state = State::new(saved.unwrap_or_default());
    state.set_mode(Mode::Never, None);
    atomic_file::replace(&path, &serde_json::to_vec(&state.saved())?, Access::Owner)
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> RestoreError {
    move |error| RestoreError::Io(path.into(), error)
}
