//! Copies a data folder while its daemon may be writing to it. specs/housekeeping.md §5.
//!
//! The copy has the state of the moment at which its journal was read. It takes no lock, and changes
//! nothing in the data folder.

mod check;

use super::{Home, KeyError, folder::VERSION};
use crate::{compute::results::Results, disk::journal::context};
use check::Promised;
use pocketmesh_store::{
    atomic_file::{self, Access},
    journal,
};
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, ErrorKind, Read},
    ops::ControlFlow,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// What belongs to a running daemon, or can be rebuilt. The index would also tell a restored daemon
/// that its journal is too short.
const LEFT_OUT: [&str; 17] = [
    "api.path",
    "api.token",
    "api.url",
    "blobs/incoming",
    "blobs/partial",
    "cache",
    "daemon.log",
    "daemon.log.old",
    "index",
    "journal.next",
    "journal.reserve",
    "lock",
    "lost+found",
    // The owner may withdraw a consent after the backup.
    pocketmesh_native::FOLDER,
    pocketmesh_exit::FOLDER,
    // The words bring the own files back, and custodians send those of others again.
    pocketmesh_storage::FOLDER,
    // The same holds for sites, and an old copy would bring an old head back.
    pocketmesh_sites::FOLDER,
];
/// Progress is reported after at most this many bytes.
const PIECE_BYTES: u64 = 8 << 20;

/// How much is in the copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Copied {
    pub files: u64,
    pub bytes: u64,
}

/// Why there is no backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(
        "failed to copy {path}: {error}; check the permissions, and the free space for the backup",
        path = .0.display(),
        error = .1
    )]
    Io(PathBuf, #[source] io::Error),
    #[error("{0}; keep your earlier backups, and see `pocketmesh ledger audit`")]
    Journal(#[from] journal::OpenError),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("the backup was stopped")]
    Stopped,
}

/// Whether a backup at `dir` would be a part of what it copies. Follows links.
pub fn is_inside(home: &Home, dir: &Path) -> bool {
    let Some(dir) = dir.ancestors().find_map(|dir| dir.canonicalize().ok()) else {
        return false;
    };
    let entries = fs::read_dir(home.dir()).into_iter().flatten().flatten();
    let parts = entries.map(|entry| entry.path()).chain([home.dir().into()]);
    parts
        .flat_map(fs::canonicalize)
        .any(|part| dir.starts_with(part))
}

/// Copies a data folder into the empty folder `to`, and syncs nothing. No daemon opens the copy
/// before [`complete`]. Also returns the faults that the copy shares with the original, as in
/// "PATH is damaged".
pub fn copy(
    home: &Home,
    to: &Path,
    progress: impl FnMut(Copied) -> ControlFlow<()>,
) -> Result<(Copied, Vec<String>), BackupError> {
    let mut copier = Copier {
        from: home.dir(),
        to,
        copied: Copied::default(),
        progress,
    };
    let context = context(home.first_network(), &home.seed()?.peer());
    // The daemon may remove a file that the journal names as soon as the journal is read, and add
    // one until then. So these are copied before and after. The first pass takes longest.
    copier.tree(&home.blobs())?;
    copier.tree(home.dir())?;
    let mut promised = Promised::default();
    if home.journal().exists() {
        for segment in journal::segments(home.dir(), context)? {
            let (path, file) = segment.into_file().map_err(at(&home.journal()))?;
            copier.file(&path, file)?;
        }
        // A start writes the results of all other jobs again, from the journal.
        let results = Results::new(home.results());
        promised = Promised::by_journal(to, context).map_err(|error| match error {
            // The owner has to repair the original.
            journal::OpenError::Unreadable { source, .. } => {
                let path = home.journal();
                journal::OpenError::Unreadable { path, source }
            }
            error => error,
        })?;
        for job in &promised.ended {
            copier.tree(&results.folder_of(job))?;
        }
    }
    copier.tree(&home.blobs())?;
    let faults = promised.faults(home, to, || (copier.progress)(copier.copied))?;
    Ok((copier.copied, faults))
}

/// Makes a data folder of the copy at `dir`. Call this when all of it is on disk.
pub fn complete(home: &Home, dir: &Path) -> Result<(), BackupError> {
    let path = dir.join(VERSION);
    let version = format!("{}\n", home.layout());
    atomic_file::replace(&path, version.as_bytes(), Access::Owner).map_err(at(&path))
}

struct Copier<'a, P> {
    from: &'a Path,
    to: &'a Path,
    copied: Copied,
    progress: P,
}

impl<P: FnMut(Copied) -> ControlFlow<()>> Copier<'_, P> {
    /// Copies a file or a folder, as far as it still exists. Follows links.
    fn tree(&mut self, path: &Path) -> Result<(), BackupError> {
        let name = self.name_of(path);
        if name.to_str().is_some_and(is_left_out) {
            return Ok(());
        }
        let Some(about) = unless_gone(fs::metadata(path)).map_err(at(path))? else {
            return Ok(());
        };
        if about.is_dir() {
            let mut folder = DirBuilder::new();
            let made = folder
                .recursive(true)
                .mode(0o700)
                .create(self.to.join(name));
            made.map_err(at(path))?;
            let entries = unless_gone(fs::read_dir(path)).map_err(at(path))?;
            for entry in entries.into_iter().flatten() {
                self.tree(&entry.map_err(at(path))?.path())?;
            }
        } else if about.is_file()
            && let Some(file) = unless_gone(File::open(path)).map_err(at(path))?
        {
            self.file(path, file)?;
        }
        Ok(())
    }

    /// Copies as much of a file as it has now.
    fn file(&mut self, path: &Path, file: File) -> Result<(), BackupError> {
        let about = file.metadata().map_err(at(path))?;
        let target = self.to.join(self.name_of(path));
        match fs::metadata(&target) {
            // Blobs never change, and results only grow.
            Ok(earlier) if earlier.len() == about.len() => return Ok(()),
            Ok(earlier) => self.copied.bytes -= earlier.len(),
            Err(_) => self.copied.files += 1,
        }
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let mut copy = options.open(&target).map_err(at(path))?;
        let mut left = about.len();
        loop {
            let mut piece = (&file).take(left.min(PIECE_BYTES));
            let bytes = io::copy(&mut piece, &mut copy).map_err(at(path))?;
            left -= bytes;
            self.copied.bytes += bytes;
            if (self.progress)(self.copied).is_break() {
                return Err(BackupError::Stopped);
            }
            if left == 0 || bytes == 0 {
                break;
            }
        }
        // The time only orders the eviction of blobs, and some file systems cannot set it.
        let _ = about.modified().and_then(|time| copy.set_modified(time));
        Ok(())
    }

    fn name_of<'p>(&self, path: &'p Path) -> &'p Path {
        path.strip_prefix(self.from)
            .expect("it is in the data folder")
    }
}

/// Whether the walk over the folder skips this name. The journal's segments and the version are
/// written at their own time.
fn is_left_out(name: &str) -> bool {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let is_segment = name == "journal" || name.strip_prefix("journal.").is_some_and(is_number);
    is_segment || name == VERSION || LEFT_OUT.contains(&name)
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> BackupError {
    move |error| BackupError::Io(path.into(), error)
}
