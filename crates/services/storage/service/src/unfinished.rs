//! The backups that have begun and not ended. specs/protocol/backups.md.
//!
//! A run is another process, and may be killed at any time. So it leaves a mark until it has its
//! snapshot, and locks the mark while it lives.

use crate::{entries::BEGUN_BACKUPS, reasons, schedules::Schedules};
use parking_lot::Mutex;
use pocketmesh_api::Finding;
use pocketmesh_io::atomic_file;
use pocketmesh_storage::{Index, Locker};
use pocketmesh_storage_api::snapshot::Snapshot;
use pocketmesh_types::{
    Hash,
    text::{count, quoted},
};
use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

/// Two readers would take each other's lock for that of a run.
static READING: Mutex<()> = Mutex::new(());

/// The mark of a run. If it is dropped without [`finish`](Self::finish), the backup is unfinished.
pub struct BackupMark {
    place: PathBuf,
    file: File,
}

impl BackupMark {
    /// `path` is the stored path of the source.
    pub fn set(data_folder: &Path, path: &str) -> io::Result<Self> {
        let place = place_of(data_folder, path);
        atomic_file::create_folder(&BEGUN_BACKUPS.path(data_folder))?;
        let mut file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&place)?;
        // An empty mark does not count, so nobody sees this one before it is locked. A file system
        // without locks only makes the run look interrupted until it ends.
        let _ = file.lock_shared();
        write!(file, "/{path}")?;
        Ok(Self { place, file })
    }

    pub fn finish(self) -> io::Result<()> {
        // The daemon may have opened it already.
        self.file.set_len(0)?;
        atomic_file::remove(&self.place)
    }
}

fn place_of(data_folder: &Path, path: &str) -> PathBuf {
    let name = Hash::of(path.as_bytes()).to_string();
    BEGUN_BACKUPS.path(data_folder).join(&name[..16])
}

struct Begun {
    path: String,
    is_running: bool,
}

fn read(place: &Path) -> Option<Begun> {
    let mut file = File::open(place).ok()?;
    let is_running = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    let path = text.strip_prefix('/')?.into();
    Some(Begun { path, is_running })
}

fn all(data_folder: &Path) -> Vec<Begun> {
    let _turn = READING.lock();
    let entries = fs::read_dir(BEGUN_BACKUPS.path(data_folder));
    let entries = entries.into_iter().flatten().flatten();
    entries.filter_map(|entry| read(&entry.path())).collect()
}

pub fn is_any_running(data_folder: &Path) -> bool {
    all(data_folder).iter().any(|run| run.is_running)
}

/// The owner no longer wants the interrupted backups.
pub fn give_up(data_folder: &Path) -> io::Result<()> {
    for run in all(data_folder).iter().filter(|run| !run.is_running) {
        atomic_file::remove(&place_of(data_folder, &run.path))?;
    }
    Ok(())
}

/// A finding for each backup that lacks files. It blocks.
pub fn findings(data_folder: &Path, locker: &Locker, snapshots: &[Snapshot]) -> Vec<Finding> {
    let begun = all(data_folder);
    let mut findings = Vec::new();
    for Begun { path, .. } in begun.iter().filter(|run| !run.is_running) {
        let text = format!("the last backup of /{path} has not finished");
        findings.push(reasons::BACKUP_UNFINISHED.saying(text));
    }
    // Marks stay on their device, but a restored storage has the files of such a run.
    for path in locker.view(Index::awaiting_snapshot).unwrap_or_default() {
        if begun.iter().all(|run| run.path != path) && snapshots.iter().all(|it| it.path != path) {
            let text = format!("no backup of /{path} has finished, so it has only some files");
            let remedy = format!(
                "run it again, or remove them with `pocketmesh storage rm -r {}`",
                quoted(&format!("/{path}"))
            );
            findings.push(Finding::new(reasons::BACKUP_UNFINISHED, text, &remedy));
        }
    }
    findings.extend(incomplete(data_folder, locker, snapshots));
    findings
}

/// The last runs by hand that could not read everything. A schedule reports on its own runs.
fn incomplete(data_folder: &Path, locker: &Locker, snapshots: &[Snapshot]) -> Vec<Finding> {
    let mut newest = BTreeMap::<&str, &Snapshot>::new();
    for snapshot in snapshots {
        let known = newest.entry(&snapshot.path).or_insert(snapshot);
        if known.order < snapshot.order {
            *known = snapshot;
        }
    }
    let writer = locker.tenancy().outline().writer;
    newest.retain(|_, snapshot| snapshot.unread > 0 && snapshot.device == writer);
    if !newest.is_empty() {
        for schedule in Schedules::read(data_folder).valid {
            newest.remove(schedule.path.as_str());
        }
    }
    let finding = |snapshot: &Snapshot| {
        let paths = count(snapshot.unread, "path");
        let text = format!("the last backup of {} lacks {paths}", snapshot.source);
        reasons::BACKUP_INCOMPLETE.saying(text)
    };
    newest.into_values().map(finding).collect()
}
