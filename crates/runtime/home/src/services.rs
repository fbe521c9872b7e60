//! What the services of this build keep in a data folder.
//!
//! The list is the same for the whole life of a process, and every reader of a folder needs it. So
//! the binary [registers](register) it once, before it opens a folder.

use crate::{layout::entry::Entry, settings::Table};
use pocketmesh_api::Answer;
use pocketmesh_io::Words;
use pocketmesh_types::BlobId;
use std::{io, path::Path, sync::OnceLock};
use walkdir::WalkDir;

/// The files and the settings of one service.
#[derive(Clone, Copy)]
pub struct ServiceData {
    /// In `status` and `doctor`.
    pub name: &'static str,
    /// Quota, backup, restore and `doctor` go by them.
    pub entries: &'static [Entry],
    pub documents: Option<Documents>,
    pub tables: &'static [Table],
    /// The commented defaults of the tables. They are part of a new `config.toml`, and its manual.
    pub manual: &'static str,
    /// Adapts the service's files in a data folder. No daemon serves that folder meanwhile.
    pub on_change: fn(&Path, Change<'_>) -> io::Result<()>,
    /// Reads which blobs the owner has named through the service. A daemon pins them before it may
    /// evict any.
    pub named_blobs: fn(&Path) -> Answer<NamedBlobs>,
    /// Reads the recovery phrase that the service has in a data folder.
    pub saved_words: fn(&Path) -> io::Result<Option<Words>>,
    /// If the text is an invitation of the service, names the command whose `join` takes it.
    pub invitation: fn(&str) -> Option<&'static str>,
}

/// Each blob, with its description in `blob list`.
pub type NamedBlobs = Vec<(BlobId, String)>;

impl ServiceData {
    /// For a service that has only these entries.
    pub const fn new(name: &'static str, entries: &'static [Entry]) -> Self {
        Self {
            name,
            entries,
            documents: None,
            tables: &[],
            manual: "",
            on_change: |_, _| Ok(()),
            named_blobs: |_| Ok(Vec::new()),
            saved_words: |_| Ok(None),
            invitation: |_| None,
        }
    }
}

/// Files that the daemon removes at the age `storage.keep_results`.
#[derive(Clone, Copy)]
pub struct Documents {
    pub folder: Entry,
    /// Whether the service gives its files such a name.
    pub is_own: fn(&str) -> bool,
}

/// What happens to a data folder as a whole.
#[derive(Debug, Clone, Copy)]
pub enum Change<'a> {
    /// It is about to get this version. A crash may repeat the step.
    Upgrade { to: u32 },
    /// Its journal is gone, with the limits of all consents that were in it.
    JournalLost,
    /// It is a new backup. On the day on which it is used, its journal will be outdated.
    Copied,
    /// The `copy` of a backup is about to enter it. If it `had_journal`, the copy has learned what
    /// it knows.
    Restoring { copy: &'a Path, had_journal: bool },
}

/// A service that this build lacks.
#[derive(Debug, Clone, Copy)]
pub struct Missing {
    /// The feature of cargo that builds it.
    pub feature: &'static str,
    /// All its entries are in these.
    pub folders: &'static [&'static str],
    pub tables: &'static [&'static str],
}

impl Missing {
    /// How a person gets the service.
    pub fn remedy(&self) -> String {
        format!(
            "this build lacks the service `{0}`: use a default build, or build with `--features {0}`",
            self.feature
        )
    }
}

static SERVICES: OnceLock<(Vec<ServiceData>, Vec<Missing>)> = OnceLock::new();

/// Only the first call counts. Until then, a process knows no service.
pub fn register(built: Vec<ServiceData>, missing: Vec<Missing>) {
    SERVICES.get_or_init(|| (built, missing));
}

/// The services of this build.
pub fn all() -> &'static [ServiceData] {
    SERVICES.get().map_or(&[], |(built, _)| built)
}

/// The documents of all services.
pub fn documents() -> impl Iterator<Item = Documents> {
    all().iter().filter_map(|service| service.documents)
}

pub(crate) fn missing() -> &'static [Missing] {
    SERVICES.get().map_or(&[], |(_, missing)| missing)
}

/// A missing service that has files in the data folder `dir`.
///
/// This build must leave such a folder alone. Its backups would lack these files, and its daemon
/// would neither pay the rent for stored files nor keep what it has promised to others.
pub fn missing_in(dir: &Path) -> Option<Missing> {
    missing().iter().copied().find(|service| {
        let mut inside = service
            .folders
            .iter()
            .flat_map(|name| WalkDir::new(dir.join(name)))
            .flatten();
        inside.any(|found| !found.file_type().is_dir())
    })
}

/// Tells every service what happens to the data folder `dir`.
pub fn announce(dir: &Path, change: Change<'_>) -> io::Result<()> {
    all()
        .iter()
        .try_for_each(|service| (service.on_change)(dir, change))
}

/// The recovery phrase for a service that has none yet, so that the owner needs only one. If
/// several services have one, it is that of the last in the list.
pub fn saved_words(dir: &Path) -> io::Result<Option<Words>> {
    let mut saved = all().iter().rev().map(|service| (service.saved_words)(dir));
    saved.find_map(Result::transpose).transpose()
}
