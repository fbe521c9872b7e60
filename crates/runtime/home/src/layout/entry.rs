//! What has to be declared about each file or folder in the data folder.

use super::pattern::Pattern;
use serde::de::DeserializeOwned;
use std::{
    fmt, fs, io,
    path::{Path, PathBuf},
};

/// A file or folder in the data folder, or a family of them.
///
/// The quota, `data-dir backup`, `data-dir restore`, `doctor` and the table in specs/protocol/housekeeping.md all
/// follow from these values. An entry inside another one overrides it.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// A [`Pattern`], relative to the data folder.
    pub name: &'static str,
    /// What is in it, as commands and the manual say it.
    pub contents: &'static str,
    /// What keeps it from growing, in Markdown. Empty for a small file.
    pub bound: &'static str,
    pub quota: Quota,
    pub backup: Backup,
    pub restore: Restore,
    /// How its state files are checked without a daemon.
    pub checks: &'static [Check],
}

/// Which limit the space of an entry counts against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quota {
    /// `storage.quota`. If that is used up, jobs stop.
    Shared,
    /// The rest of `storage.quota`. The blob store counts this space itself.
    Rest,
    /// Only its own [bound](Entry::bound), so that a busy service stops no job.
    Own,
}

/// What `data-dir backup` does with an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backup {
    Copied,
    /// It is copied in a step of its own, because the moment matters.
    CopiedInTurn,
    /// It belongs to a running daemon, or can be rebuilt. Nobody misses it.
    Needless,
    /// An old copy would do harm. Both `data-dir backup` and `data-dir restore` name the entry.
    LeftOut {
        /// How the owner gets it back if it is lost.
        remedy: &'static str,
    },
}

/// What `data-dir restore` does with an entry that the data folder has. Whatever the folder lacks comes from
/// the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restore {
    /// It has to agree with the journal. So it is set aside, even if the backup has none.
    Replaced,
    /// It stays, unless it fails a check and the backup has a copy.
    Repaired,
    /// It stays even if it is damaged, because an older copy could allow more.
    Kept,
}

/// A test of some state files that changes nothing, and is safe while a daemon writes them.
#[derive(Debug, Clone, Copy)]
pub struct Check {
    /// A [`Pattern`], relative to the data folder.
    pub files: &'static str,
    /// Reads one match as the daemon would.
    pub read: fn(&Path) -> io::Result<()>,
    /// What the owner should do if that fails.
    pub remedy: &'static str,
}

/// A file that has failed its [`Check`].
#[derive(Debug)]
pub struct Damage {
    pub path: PathBuf,
    pub error: io::Error,
    pub remedy: &'static str,
}

impl Entry {
    /// Its path in the data folder `dir`. For a family, use [`member`](Self::member).
    pub fn path(&self, dir: &Path) -> PathBuf {
        dir.join(self.name.trim_end_matches('/'))
    }

    /// The path of the member of a family that has `id` in the place of the wildcard.
    pub fn member(&self, dir: &Path, id: impl fmt::Display) -> PathBuf {
        dir.join(Pattern(self.name).with(&id.to_string()))
    }

    /// Its paths that exist in the data folder `dir`.
    pub fn find(&self, dir: &Path) -> Vec<PathBuf> {
        Pattern(self.name).find(dir)
    }

    /// Runs its checks in the data folder `dir`.
    pub fn check(&self, dir: &Path) -> Vec<Damage> {
        self.checks
            .iter()
            .flat_map(|check| check.run(dir))
            .collect()
    }

    /// The innermost of `entries` that is, or contains, the relative path `name`.
    pub fn of<'e>(entries: &'e [Self], name: &Path) -> Option<&'e Self> {
        name.ancestors().find_map(|name| {
            entries
                .iter()
                .find(|entry| Pattern(entry.name).matches(name))
        })
    }
}

impl Check {
    fn run(&self, dir: &Path) -> Vec<Damage> {
        let paths = Pattern(self.files).find(dir).into_iter();
        paths
            .filter_map(|path| {
                let error = (self.read)(&path).err()?;
                // A running daemon may have removed the file meanwhile.
                path.symlink_metadata().is_ok().then_some(Damage {
                    path,
                    error,
                    remedy: self.remedy,
                })
            })
            .collect()
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        match self.error.raw_os_error() {
            Some(_) => write!(f, "{path} cannot be read ({})", self.error),
            // A parser's message may quote the file, and some files are secret.
            None => write!(f, "{path} is damaged"),
        }
    }
}

/// The [`Check::read`] of a file that holds a `T` as JSON.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<()> {
    serde_json::from_slice::<T>(&fs::read(path)?)?;
    Ok(())
}
