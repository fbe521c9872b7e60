//! Copies a data folder while its daemon may be writing to it. specs/protocol/housekeeping.md §5.
//!
//! The copy has the state of the moment at which its journal was read. It takes no lock, and changes
//! nothing in the data folder.

mod check;
mod error;

use super::entry_of;
use crate::compute::results::{NOTES, Results};
use check::Promised;
pub use error::BackupError;
use error::at;
use pocketmesh_home::services::Change;
use pocketmesh_home::{
    Home, journal_context,
    layout::{self, Backup, Pattern},
    services,
};
use pocketmesh_io::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use pocketmesh_store::journal;
use serde::Serialize;
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Read},
    ops::ControlFlow,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::Path,
};

/// Before this version of the folder, only the index said which results were fetched.
const INDEX_NEEDLESS_SINCE: u32 = 3;
/// Progress is reported after at most this many bytes.
const PIECE_BYTES: u64 = 8 << 20;

/// How much is in the copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Copied {
    pub files: u64,
    pub bytes: u64,
}

/// An entry that is in no backup, and that its owner would miss.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Omission {
    pub name: &'static str,
    pub contents: &'static str,
    /// How the owner gets it back if it is lost.
    pub remedy: &'static str,
}

impl Omission {
    /// Whether the data folder `dir` has any file of it.
    pub fn is_in(&self, dir: &Path) -> bool {
        Pattern(self.name)
            .find(dir)
            .iter()
            .any(|path| has_files(path))
    }
}

/// What every backup leaves out.
pub fn omissions() -> impl Iterator<Item = Omission> {
    layout::all().iter().filter_map(|entry| match entry.backup {
        Backup::LeftOut { remedy } => Some(Omission {
            name: entry.name,
            contents: entry.contents,
            remedy,
        }),
        Backup::Copied | Backup::CopiedInTurn | Backup::Needless => None,
    })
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
        // An index that is being written has no consistent copy.
        takes_index: home.layout() < INDEX_NEEDLESS_SINCE && !Home::is_in_use(home.dir()),
        copied: Copied::default(),
        progress,
    };
    let context = journal_context(home.first_network(), &home.seed()?.peer());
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
        for job in results.jobs().filter(|job| !promised.ended.contains(job)) {
            copier.some_files(&results.folder_of(&job), &NOTES)?;
        }
    }
    copier.tree(&home.blobs())?;
    let mut faults = promised.faults(home, to, || (copier.progress)(copier.copied))?;
    let copied = layout::all()
        .iter()
        .filter(|entry| entry.backup == Backup::Copied);
    let damage = copied.flat_map(|entry| entry.check(home.dir()));
    faults.extend(damage.map(|damage| damage.to_string()));
    Ok((copier.copied, faults))
}

/// Makes a data folder of the copy at `dir`. Call this when all of it is on disk.
pub fn complete(home: &Home, dir: &Path) -> Result<(), BackupError> {
    services::announce(dir, Change::Copied).map_err(at(dir))?;
    let path = layout::VERSION.path(dir);
    let version = format!("{}\n", home.layout());
    atomic_file::replace(&path, version.as_bytes(), Access::Owner).map_err(at(&path))
}

struct Copier<'a, P> {
    from: &'a Path,
    to: &'a Path,
    takes_index: bool,
    copied: Copied,
    progress: P,
}

impl<P: FnMut(Copied) -> ControlFlow<()>> Copier<'_, P> {
    /// Copies the files with these names, if the folder has any.
    fn some_files(&mut self, folder: &Path, names: &[&str]) -> Result<(), BackupError> {
        let paths = names.iter().map(|name| folder.join(name));
        for path in paths.filter(|path| path.exists()) {
            self.make_folder(folder)?;
            self.tree(&path)?;
        }
        Ok(())
    }

    fn make_folder(&self, path: &Path) -> Result<(), BackupError> {
        let mut folder = DirBuilder::new();
        let folder = folder.recursive(true).mode(0o700);
        folder
            .create(self.to.join(self.name_of(path)))
            .map_err(at(path))
    }

    /// Copies a file or a folder, as far as it still exists. Follows links.
    fn tree(&mut self, path: &Path) -> Result<(), BackupError> {
        let name = self.name_of(path);
        if !self.takes(name) {
            return Ok(());
        }
        let Some(about) = unless_absent(fs::metadata(path)).map_err(at(path))? else {
            return Ok(());
        };
        if about.is_dir() {
            self.make_folder(path)?;
            let entries = unless_absent(fs::read_dir(path)).map_err(at(path))?;
            for entry in entries.into_iter().flatten() {
                self.tree(&entry.map_err(at(path))?.path())?;
            }
        } else if about.is_file()
            && let Some(file) = unless_absent(File::open(path)).map_err(at(path))?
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

    /// Whether the walk over the folder copies this relative path.
    fn takes(&self, name: &Path) -> bool {
        entry_of(name).is_none_or(|entry| entry.backup == Backup::Copied)
            || self.takes_index && name.starts_with(layout::INDEX.name)
    }

    fn name_of<'p>(&self, path: &'p Path) -> &'p Path {
        path.strip_prefix(self.from)
            .expect("it is in the data folder")
    }
}

fn has_files(path: &Path) -> bool {
    let mut inside = fs::read_dir(path).into_iter().flatten().flatten();
    path.is_file() || inside.any(|file| file.path().is_symlink() || has_files(&file.path()))
}
