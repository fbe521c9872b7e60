//! Counts the space that the data folder takes of its quota. specs/protocol/housekeeping.md §3.
//!
//! `results/` may have thousands of folders, of which few change. So the count remembers the size
//! of each, and measures again only those that the daemon has written. A walk over all of them
//! finds what others have changed. The more there are, the rarer it is.

use pocketmesh_home::layout::{Entry, Quota, RESULTS};
use std::{
    collections::BTreeMap,
    fs::{self, Metadata},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The folders of results that a count may walk on average. Each takes some ten system calls.
/// *Guess*.
const FOLDERS_PER_COUNT: usize = 32;
/// The same while the quota is nearly used up: the owner may be removing files to let work go on.
const FOLDERS_PER_COUNT_CROWDED: usize = 1_024;

/// The space of all that has no limit of its own. That includes files which no entry declares.
#[derive(Debug)]
pub struct Usage {
    entries: &'static [Entry],
    /// The bytes of each file or folder in `results/`.
    results: BTreeMap<PathBuf, u64>,
    /// Their sum.
    results_bytes: u64,
    /// How many of them the counts since the last walk could have walked.
    allowance: usize,
    was_crowded: bool,
}

impl Usage {
    /// `entries` are all that the data folder may have. The first count walks everything.
    pub fn new(entries: &'static [Entry]) -> Self {
        Self {
            entries,
            results: BTreeMap::new(),
            results_bytes: 0,
            allowance: usize::MAX,
            was_crowded: false,
        }
    }

    /// Returns the bytes in the data folder `dir`. Since the last count, the daemon has changed
    /// the folders of results that are `written`. Blocks on the disk.
    pub fn count(&mut self, dir: &Path, written: Vec<PathBuf>, is_crowded: bool) -> u64 {
        let results = RESULTS.path(dir);
        // A link counts as itself, like any other.
        let Some(folder) = results.symlink_metadata().ok().filter(Metadata::is_dir) else {
            *self = Self::new(self.entries);
            return space_in(dir, &self.exempt(dir));
        };
        if self.is_walk_due(is_crowded) {
            self.results.clear();
            self.results_bytes = 0;
            self.allowance = 0;
            paths_in(&results).for_each(|path| self.measure(path));
        } else {
            written.into_iter().for_each(|path| self.measure(path));
        }
        let mut except = self.exempt(dir);
        except.push(results);
        space_in(dir, &except) + bytes_of(&folder) + self.results_bytes
    }

    fn is_walk_due(&mut self, is_crowded: bool) -> bool {
        // Fetched jobs go if the next count finds the folder crowded too, so it has to be exact.
        let has_filled = is_crowded && !self.was_crowded;
        self.was_crowded = is_crowded;
        self.allowance = self.allowance.saturating_add(if is_crowded {
            FOLDERS_PER_COUNT_CROWDED
        } else {
            FOLDERS_PER_COUNT
        });
        has_filled || self.allowance >= self.results.len()
    }

    fn measure(&mut self, path: PathBuf) {
        self.results_bytes -= self.results.remove(&path).unwrap_or(0);
        if let Some(bytes) = space_of(&path, &[]) {
            self.results_bytes += bytes;
            self.results.insert(path, bytes);
        }
    }

    fn exempt(&self, dir: &Path) -> Vec<PathBuf> {
        let entries = self.entries.iter();
        let exempt = entries.filter(|entry| entry.quota != Quota::Shared);
        exempt.flat_map(|entry| entry.find(dir)).collect()
    }
}

/// The bytes that a file or a folder takes on the disk, as `du` counts them. `None` if it is gone.
fn space_of(path: &Path, except: &[PathBuf]) -> Option<u64> {
    let metadata = path.symlink_metadata().ok()?;
    let inside = metadata.is_dir().then(|| space_in(path, except));
    Some(bytes_of(&metadata) + inside.unwrap_or(0))
}

fn space_in(folder: &Path, except: &[PathBuf]) -> u64 {
    let paths = paths_in(folder).filter(|path| !except.contains(path));
    paths.filter_map(|path| space_of(&path, except)).sum()
}

fn paths_in(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

fn bytes_of(metadata: &Metadata) -> u64 {
    metadata.blocks() * 512
}
