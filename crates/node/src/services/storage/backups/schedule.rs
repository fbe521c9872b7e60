//! What the owner wants stored, and how often.
//!
//! A schedule reads files and runs a command, so it is a consent: only the command line writes it,
//! and no copy of its file counts.

use crate::services::storage::entries::SCHEDULES;
use pocketmesh_io::consent;
use pocketmesh_types::{Hash, UnixTime};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// One `storage backup` that the daemon repeats. Each stored path has at most one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// An absolute path of this machine.
    pub source: String,
    /// Its path in the storage.
    pub path: String,
    /// Further arguments of `storage backup`.
    pub options: Vec<String>,
    /// From the end of one run to the start of the next.
    pub every: Duration,
    /// For `sh -c`.
    pub on_alert: Option<String>,
    pub created: UnixTime,
}

impl Schedule {
    /// Which snapshots stay. A schedule of a release without snapshots names none, and keeps each
    /// state for as long as it did then.
    pub fn keep(&self) -> &str {
        let chosen = self
            .options
            .iter()
            .find_map(|it| it.strip_prefix("--keep="));
        chosen.unwrap_or("retention")
    }

    /// Records it durably, in place of one with the same stored path.
    pub fn save(&self, data_folder: &Path) -> io::Result<()> {
        consent::write(&self.file(data_folder), &serde_json::to_string(self)?)
    }

    /// Removes it durably.
    pub fn withdraw(&self, data_folder: &Path) -> io::Result<()> {
        consent::withdraw(&self.file(data_folder))
    }

    fn file(&self, data_folder: &Path) -> PathBuf {
        let name = Hash::of(self.path.as_bytes()).to_string();
        SCHEDULES.path(data_folder).join(&name[..16])
    }

    fn read(file: &Path) -> io::Result<Self> {
        let text = consent::check(file)?.ok_or(io::ErrorKind::NotFound)?;
        Ok(serde_json::from_str(&text)?)
    }

    pub(crate) fn check_file(file: &Path) -> io::Result<()> {
        Self::read(file).map(drop)
    }
}

/// The schedules in a data folder.
#[derive(Debug, Default)]
pub struct Schedules {
    /// Sorted by source.
    pub valid: Vec<Schedule>,
    /// Copied and damaged files.
    pub void: Vec<PathBuf>,
}

impl Schedules {
    /// Needs no daemon.
    pub fn read(data_folder: &Path) -> Self {
        let mut found = Self::default();
        for file in consent::list(&SCHEDULES.path(data_folder)) {
            match Schedule::read(&file) {
                Ok(schedule) => found.valid.push(schedule),
                Err(_) => found.void.push(file),
            }
        }
        found.valid.sort();
        found
    }
}
