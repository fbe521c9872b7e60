//! What a run is asked to store, and where.

use super::item::Root;
use crate::{
    Error, Result, Settings, Store, Usage,
    listing::{self, Cursor, View},
    paths,
};
use std::{
    fs::{self, File},
    io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    time::Duration,
};

#[derive(Debug, Clone)]
pub struct Options {
    /// A [normal](paths::normal) path.
    pub source: PathBuf,
    /// Its path in the storage, as a person has typed it. The default is its name.
    pub path: Option<String>,
    pub mode: Mode,
    pub settings: Settings,
    /// The seconds by which local time is ahead of UTC. Retention counts local days.
    pub utc_offset: i32,
    /// [`REST`](super::REST), unless time is simulated.
    pub rest: Duration,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// It changes the stored folder as a person has asked, and records no snapshot.
    #[default]
    Put,
    /// It only records a snapshot.
    Backup,
    /// It does both, and removes nothing where `Put` would ask.
    Unattended,
}

/// The folders of the daemon on this machine.
#[derive(Debug, Clone)]
pub struct Folders {
    /// For the caches of compared files, and the copies of databases.
    pub seen: PathBuf,
    /// Releases without snapshots have a file here for each backup that holds removals back.
    pub held: PathBuf,
    /// Where it keeps the files of others, without links in its path.
    pub kept: Option<PathBuf>,
    pub is_data_folder: fn(&Path) -> bool,
}

impl Folders {
    pub(super) fn is_of_peer(&self, folder: &Path) -> bool {
        self.kept.as_deref() == Some(folder) || (self.is_data_folder)(folder)
    }

    /// The file that a backup of a source locks. A snapshot ends the wait of all files that were
    /// sent for its folder, also of those of a second run.
    pub fn lock_of(&self, source: &Path) -> io::Result<File> {
        let place = source.canonicalize().unwrap_or_else(|_| source.into());
        let name = blake3::hash(place.as_os_str().as_bytes());
        fs::create_dir_all(&self.seen)?;
        File::create(self.seen.join(format!("{name}.lock")))
    }

    pub(super) fn held_file(&self, top: &str) -> PathBuf {
        self.held.join(blake3::hash(top.as_bytes()).to_string())
    }
}

impl Options {
    pub(super) async fn root(&self, store: &dyn Store, folders: &Folders) -> Result<Root> {
        let place = self.source.canonicalize().map_err(|cause| Error::Source {
            place: self.source.clone(),
            cause,
        })?;
        let name = self.source.file_name().or(place.file_name());
        let name = paths::stored(name.unwrap_or_default());
        let path = self.path.as_deref().map_or(&*name, paths::typed);
        if paths::local(path).is_none() {
            return Err(Usage::InvalidPath(path.into()).into());
        }
        if place.ancestors().any(|it| folders.is_of_peer(it))
            || !(place.is_dir() || place.is_file())
        {
            return Err(Usage::InvalidSource(self.source.clone()).into());
        }
        // A pattern such as `*.txt` may have become two names.
        let second = self
            .path
            .as_ref()
            .and_then(|it| Path::new(it).canonicalize().ok());
        if second.is_some_and(|it| it.is_file() && it != place) {
            return Err(Usage::SecondFile(path.into()).into());
        }
        let present = &View::default();
        let folder = paths::folder(path);
        let mut inside = Cursor::under(store, &folder, present);
        let top = match place.is_dir() {
            true => folder,
            false if path == folder || inside.next().await?.is_some() => folder + &name,
            false => path.into(),
        };
        for (end, _) in top.match_indices('/') {
            if let Some(file) = listing::file(store, &top[..end], present).await? {
                return Err(Usage::StoredFile(file.path).into());
            }
        }
        Ok(Root { place, top })
    }
}
